package importing

import (
	"cmp"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/command/apply/importing/rules"
	"github.com/cpctl/cpctl/internal/login/loginrules"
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
	var ownScopes []string
	for _, grant := range grants {
		o.set("audience", n, grant["audience"])
		scopes := words(grant["scope"])
		o.set("scopes", n, grant["scope"])
		if isOn(grant["allow_all_scopes"]) {
			all := o.tenant.auth0Scopes(textOf(grant["audience"]))
			o.set("scopes", n, all)
			scopes = words(all)
		}
		if grant["subject_type"] != "user" {
			ownScopes = append(ownScopes, scopes...)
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
		o.limits.notForItself = loginrules.Without(o.list("scopes"), ownScopes)
		o.note("clientGrants", Changed, rules.Notice, "scopes granted only for users are withheld from the client's own tokens")
	}
}

// findAuth0Limits finds the scopes that users got only with a role, and whether the client admitted the users of
// only some of the connections that are in use.
func (o *Object) findAuth0Limits() {
	for _, api := range objects(o.tenant.get("resourceServers")) {
		if isOn(api["enforce_policies"]) {
			o.limits.userScopes = append(o.limits.userScopes, words(o.tenant.auth0Scopes(textOf(api["identifier"])))...)
		}
	}
	isThisClient := func(item any) bool { return textOf(item) == o.Ref.Name || textOf(item) == textOf(o.get("name")) }
	var excluded []string
	for _, connection := range slices.Concat(objects(o.tenant.get("connections")), objects(o.tenant.get("databases"))) {
		if enabled, _ := connection["enabled_clients"].([]any); len(enabled) > 0 && !slices.ContainsFunc(enabled, isThisClient) {
			excluded = append(excluded, textOf(connection["name"]))
		}
	}
	if len(excluded) > 0 && o.logsInUsers() {
		o.limits.logins = true
		o.note("connections", NotImported, rules.Decision, "the users of %s could not log in; list those who may in `login.restrict`", strings.Join(excluded, ", "))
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
