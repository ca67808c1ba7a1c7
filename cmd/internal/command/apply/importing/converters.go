package importing

import (
	"cmp"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/command/apply/importing/rules"
	"github.com/cpctl/cpctl/internal/secrethash"
	"github.com/cpctl/cpctl/pkg/store"
)

// converters implements [rules.Convert]. A converter receives the value of its rule's field. The field
// counts as imported unless the converter changes n.
var converters = map[rules.Converter]func(o *Object, n *Note, value any){
	rules.SecretExpiry:          convertSecretExpiry,
	rules.SecretVariable:        convertSecretVariable,
	rules.Auth0Issuer:           convertAuth0Issuer,
	rules.Auth0SubjectDN:        convertAuth0SubjectDN,
	rules.Auth0TokenLifetime:    convertAuth0TokenLifetime,
	rules.AutheliaIssuer:        convertAutheliaIssuer,
	rules.IdentityServerSecrets: convertIdentityServerSecrets,
	rules.KeycloakIssuer:        convertKeycloakIssuer,
	rules.KeycloakMappers:       convertKeycloakMappers,
	rules.KeycloakRootURL:       convertKeycloakRootURL,
	rules.KeycloakScopeMappers:  convertKeycloakScopeMappers,
	rules.KeycloakSubjectDN:     convertKeycloakSubjectDN,
}

func convertAutheliaIssuer(o *Object, n *Note, url any) {
	o.target["issuer"] = strings.TrimSuffix(strings.ToLower(textOf(url)), "/")
	if cookies := objects(o.get("session.cookies")); len(cookies) > 1 {
		n.set(Changed, rules.Notice, "each of the %d cookie domains has its own issuer, but a tenant has only one", len(cookies))
	}
}

// convertIdentityServerSecrets imports the first valid entry of ClientSecrets, which can also hold
// certificates and public keys.
func convertIdentityServerSecrets(o *Object, n *Note, secrets any) {
	list, _ := secrets.([]any)
	for _, entry := range list {
		get := func(name string) any { return cmp.Or(valueAt(entry, name), valueAt(entry, strings.ToLower(name))) }
		plain, _ := entry.(string)
		value := cmp.Or(textOf(get("Value")), plain)
		expiry := expiryNote(get("Expiration"), o.options.Now)

		switch kind := textOf(get("Type")); {
		case expiry.Outcome == NotImported:
			n.set(NotImported, rules.Notice, "%s", expiry.Detail)
		case kind == "JWK":
			o.target["token_endpoint_auth_method"] = store.AuthPrivateKeyJWT
			o.setKeys(n, value)
		case kind != "" && kind != "SharedSecret":
			o.reject("has a credential of type %s; configure its public key or certificate subject instead (RFC 8705)", kind)
		default:
			if expiry.Outcome == Changed && !o.hasSecret() {
				o.note("Expiration", Changed, rules.Decision, "%s", expiry.Detail)
			}
			hash, _ := secrethash.ReadDigest(value)
			o.setSecret(n, cmp.Or(hash, value))
		}
	}
}

// convertAuth0TokenLifetime uses the shortest lifetime of all APIs.
func convertAuth0TokenLifetime(o *Object, n *Note, fallback any) {
	const field = "token_policy.access_token_ttl"
	for _, api := range objects(o.get("resourceServers")) {
		o.setLifetime(field, n, cmp.Or(api["token_lifetime"], fallback))
	}
	o.setLifetime(field, n, fallback)
	n.Minor = false // some API gets shorter tokens than before
}

// convertAuth0Issuer uses the default custom domain, or else the first one that is ready.
func convertAuth0Issuer(o *Object, _ *Note, _ any) {
	for _, domain := range objects(o.get("customDomains")) {
		ready := cmp.Or(domain["status"], "ready") == "ready"
		preferred := o.target["issuer"] == nil || isOn(domain["is_default"])
		if ready && preferred {
			o.target["issuer"] = "https://" + textOf(domain["domain"]) + "/"
		}
	}
}

// convertAuth0SubjectDN converts a name with one component per line to the order of RFC 4514.
func convertAuth0SubjectDN(o *Object, _ *Note, name any) {
	components := strings.Split(textOf(name), "\n")
	slices.Reverse(components)
	o.target["tls_client_auth_subject_dn"] = strings.Join(components, ",")
}
