package convert

import (
	"cmp"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/command/importing/rules"
	"github.com/cpctl/cpctl/internal/base/secrethash"
	"github.com/cpctl/cpctl/pkg/store"
)

// converters implements [rules.Convert]. A converter receives the value of its rule's field. The field
// counts as imported unless the converter changes n.
var converters = map[rules.Converter]func(o *Object, n *Note, value any){
	rules.SecretExpiry:          convertSecretExpiry,
	rules.SecretVariable:        convertSecretVariable,
	rules.Auth0Grants:           convertAuth0Grants,
	rules.Auth0Issuer:           convertAuth0Issuer,
	rules.Auth0SubjectDN:        convertAuth0SubjectDN,
	rules.Auth0TokenLifetime:    convertAuth0TokenLifetime,
	rules.AutheliaIssuer:        convertAutheliaIssuer,
	rules.AutheliaPolicy:        convertAutheliaPolicy,
	rules.IdentityServerScopes:  convertIdentityServerScopes,
	rules.IdentityServerSecrets: convertIdentityServerSecrets,
	rules.KeycloakBrowserFlow:   convertKeycloakBrowserFlow,
	rules.KeycloakRoleScopes:    convertKeycloakRoleScopes,
	rules.KeycloakIssuer:        convertKeycloakIssuer,
	rules.KeycloakMappers:       convertKeycloakMappers,
	rules.KeycloakRootURL:       convertKeycloakRootURL,
	rules.KeycloakScopeMappers:  convertKeycloakScopeMappers,
	rules.KeycloakSubjectDN:     convertKeycloakSubjectDN,
	rules.UAAAudience:           convertUAAAudience,
}

// convertIdentityServerScopes imports the scopes that are not disabled.
func convertIdentityServerScopes(o *Object, n *Note, scopes any) {
	var enabled []any
	for _, name := range words(scopes) {
		if o.tenant.rejectedScopes[name] {
			o.note(n.Field, NotImported, rules.Notice, "the scope %s is disabled", name)
		} else {
			enabled = append(enabled, name)
		}
	}
	o.set("scopes", n, enabled)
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
