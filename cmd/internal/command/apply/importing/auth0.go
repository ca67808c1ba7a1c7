package importing

import (
	"cmp"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/command/apply/importing/rules"
	"github.com/cpctl/cpctl/pkg/store"
)

// convertAuth0Grants imports the APIs and scopes of a client's entries in clientGrants.
func convertAuth0Grants(o *Object, n *Note, _ any) {
	// auth0-deploy-cli refers to a client by its name, and the API by its ID.
	byClient := o.tenant.auth0Grants()
	grants := slices.Concat(byClient[textOf(o.get("client_id"))], byClient[textOf(o.get("name"))])
	if len(grants) == 0 {
		n.set(NotImported, rules.Notice, "add the APIs that the client calls to `audience`, and their scopes to `scopes`")
		return
	}

	forClient, forUsers := false, false
	for _, grant := range grants {
		o.set("audience", n, grant["audience"])
		o.set("scopes", n, grant["scope"])
		if isOn(grant["allow_all_scopes"]) {
			o.set("scopes", n, o.tenant.auth0Scopes(textOf(grant["audience"])))
		}
		forUsers = forUsers || grant["subject_type"] == "user"
		forClient = forClient || grant["subject_type"] != "user"
	}

	if len(o.list("audience")) > 1 {
		o.note("clientGrants", Changed, rules.Decision,
			"each token was for one API; now it is valid at all of the client's APIs, with any of its scopes")
	}
	if forClient && o.logsInUsers() {
		o.note("clientGrants", Changed, rules.Decision,
			"scopes granted to the client itself are now available to its users too; consider a separate client for `client_credentials`")
	}
	if forUsers && o.hasGrant(store.GrantClientCredentials) {
		o.note("clientGrants", Changed, rules.Decision,
			"scopes granted for users are now available to the client itself; remove `client_credentials` if it is unused")
	}
}

// auth0Grants returns a tenant's clientGrants by their client_id.
func (o *Object) auth0Grants() map[string][]map[string]any {
	if o.grantsByClient == nil {
		o.grantsByClient = map[string][]map[string]any{}
		for _, grant := range objects(o.get("clientGrants")) {
			if client := textOf(grant["client_id"]); client != "" {
				o.grantsByClient[client] = append(o.grantsByClient[client], grant)
			}
		}
	}
	return o.grantsByClient
}

// auth0Scopes returns the scopes of one of a tenant's APIs.
func (o *Object) auth0Scopes(audience string) (names []any) {
	for _, api := range objects(o.get("resourceServers")) {
		if textOf(api["identifier"]) != audience {
			continue
		}
		for _, scope := range objects(api["scopes"]) {
			names = append(names, scope["value"])
		}
	}
	return names
}

// convertAuth0TokenLifetime uses the shortest lifetime of all APIs.
func convertAuth0TokenLifetime(o *Object, n *Note, fallback any) {
	const field = "token_policy.access_token_ttl"
	for _, api := range objects(o.get("resourceServers")) {
		o.setLifetime(field, n, cmp.Or(api["token_lifetime"], fallback))
	}
	o.setLifetime(field, n, fallback)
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
