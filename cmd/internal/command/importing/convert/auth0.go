package convert

import (
	"cmp"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/command/importing/rules"
	"github.com/cpctl/cpctl/internal/login/loginrules"
	"github.com/cpctl/cpctl/pkg/store"
)

// convertAuth0Grants imports the APIs and scopes of a client's entries in clientGrants.
func convertAuth0Grants(o *Object, n *Note, _ any) {
	grants := o.ownAuth0Grants()
	if len(grants) == 0 {
		n.set(NotImported, rules.Notice, "add the APIs that the client calls to `audience`, and their scopes to `scopes`")
		return
	}
	for _, grant := range grants {
		o.set("audience", n, grant["audience"])
		o.set("scopes", n, grant["scope"])
		if isOn(grant["allow_all_scopes"]) {
			o.set("scopes", n, auth0Scopes(o.tenant.auth0API(grant["audience"])))
		}
	}
	if len(o.list("audience")) > 1 {
		o.note("clientGrants", Changed, rules.Decision,
			"each token was for one API; now it is valid at all of the client's APIs, with any of its scopes")
	}
}

// auth0Access has the scopes that a client got at each API, for one kind of subject.
type auth0Access map[string][]string

// missing returns the APIs and scopes that are in all, but not in a.
func (a auth0Access) missing(all auth0Access) (apis, scopes []string) {
	for _, api := range sortedKeys(all) {
		if _, found := a[api]; !found {
			apis = append(apis, api)
		}
		scopes = append(scopes, loginrules.Without(all[api], a[api])...)
	}
	return apis, scopes
}

// findAuth0GrantLimits finds the parts of a client's grants that its users did not get, and those that it did not get itself.
func (o *Object) findAuth0GrantLimits() {
	all, forUsers, forItself := auth0Access{}, auth0Access{}, auth0Access{}
	var ownScopes []string
	isShared, isWithheld := false, false
	for _, grant := range o.ownAuth0Grants() {
		name, api, scopes := textOf(grant["audience"]), o.tenant.auth0API(grant["audience"]), words(grant["scope"])
		if isOn(grant["allow_all_scopes"]) {
			scopes = words(auth0Scopes(api))
		}
		all[name] = append(all[name], scopes...)

		isUserGrant := grant["subject_type"] == "user"
		userPolicy := cmp.Or(textOf(valueAt(api, "subject_type_authorization.user.policy")), "allow_all")
		if userPolicy == "allow_all" || (userPolicy == "require_client_grant" && isUserGrant) {
			forUsers[name] = append(forUsers[name], scopes...)
			isShared = isShared || !isUserGrant
		}

		deniesClients := valueAt(api, "subject_type_authorization.client.policy") == "deny_all"
		needsOrganization := grant["organization_usage"] == "require" // no token can name one now
		if isUserGrant || deniesClients || needsOrganization {
			isWithheld = true
		} else {
			forItself[name] = append(forItself[name], scopes...)
			ownScopes = append(ownScopes, scopes...)
		}
	}

	apis, scopes := forUsers.missing(all)
	o.limits.userAudience = append(o.limits.userAudience, apis...)
	o.limits.userScopes = append(o.limits.userScopes, scopes...)
	if len(apis)+len(scopes) > 0 && o.logsInUsers() {
		o.note("clientGrants", NotImported, rules.Breaking, "users could not get `%s`; create a separate client for `client_credentials`",
			strings.Join(slices.Concat(apis, scopes), " "))
	}
	if isShared && o.logsInUsers() {
		o.note("clientGrants", Changed, rules.Decision,
			"scopes granted to the client itself are now available to its users too; consider a separate client for `client_credentials`")
	}
	if isWithheld && o.hasGrant(store.GrantClientCredentials) {
		o.limits.notForItself = loginrules.Without(o.list("scopes"), ownScopes)
		o.limits.audienceNotForItself, _ = forItself.missing(all)
		o.note("clientGrants", Changed, rules.Notice, "scopes that the client got only for users or organizations, or not at all, are withheld from its own tokens")
	}
}

// findAuth0Limits finds the scopes that users got only with a role, the APIs that required a second factor, and
// whether the client admitted the users of only some of the connections that are in use.
func (o *Object) findAuth0Limits() {
	o.findAuth0GrantLimits()
	for _, api := range objects(o.tenant.get("resourceServers")) {
		if isOn(api["enforce_policies"]) {
			o.limits.userScopes = append(o.limits.userScopes, words(auth0Scopes(api))...)
		}
		if api["consent_policy"] == "transactional-authorization-with-mfa" || isOn(api["authorization_policy"]) {
			o.limits.userAudience = append(o.limits.userAudience, textOf(api["identifier"]))
		}
	}
	var excluded []string
	for _, connection := range slices.Concat(objects(o.tenant.get("connections")), objects(o.tenant.get("databases"))) {
		if enabled, _ := connection["enabled_clients"].([]any); len(enabled) > 0 && !o.isEnabledForAuth0(connection) {
			excluded = append(excluded, textOf(connection["name"]))
		}
	}
	if len(excluded) > 0 && o.logsInUsers() {
		o.limits.logins = true
		o.note("connections", NotImported, rules.Decision, "the users of %s could not log in; list those who may in `login.restrict`", strings.Join(excluded, ", "))
	}
}

// isEnabledForAuth0 reports whether a connection lists the client, by its ID or its name.
func (o *Object) isEnabledForAuth0(connection map[string]any) bool {
	enabled, _ := connection["enabled_clients"].([]any)
	return slices.ContainsFunc(enabled, func(item any) bool { return textOf(item) == o.Ref.Name || textOf(item) == textOf(o.get("name")) })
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

// ownAuth0Grants returns a client's entries in clientGrants. auth0-deploy-cli refers to a client by its name, and the API by its ID.
func (o *Object) ownAuth0Grants() []map[string]any {
	byClient := o.tenant.auth0Grants()
	return slices.Concat(byClient[textOf(o.get("client_id"))], byClient[textOf(o.get("name"))])
}

// auth0API returns one of a tenant's APIs, or nil.
func (o *Object) auth0API(audience any) map[string]any {
	for _, api := range objects(o.get("resourceServers")) {
		if textOf(api["identifier"]) == textOf(audience) {
			return api
		}
	}
	return nil
}

func auth0Scopes(api map[string]any) (names []any) {
	for _, scope := range objects(api["scopes"]) {
		names = append(names, scope["value"])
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
