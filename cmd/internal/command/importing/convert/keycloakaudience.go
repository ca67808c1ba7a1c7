package convert

import (
	"slices"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/command/importing/rules"
	"github.com/cpctl/cpctl/internal/login/loginrules"
	"github.com/cpctl/cpctl/pkg/store"
)

// This file handles the audiences that depended on roles in Keycloak.

// resolvesAudience reports whether the audience of a client's tokens had the APIs at which their subject has roles.
func (o *Object) resolvesAudience() bool {
	return slices.ContainsFunc(o.keycloakMappers(words(o.get("defaultClientScopes"))), func(m mapper) bool {
		return m.kind == audienceResolveMapper && m.get("access.token.claim") != "false"
	})
}

// finishKeycloakAudiences lets the provider derive audiences from roles, and reports those that it cannot derive.
func (o *Object) finishKeycloakAudiences() {
	if !o.options.KeycloakMode || !o.resolvesAudience() || len(o.list("grant_types")) == 0 {
		return
	}
	o.addSetting(loginrules.RoleAudiencesSetting, true)
	listsAPIs := func(m mapper) bool { return m.claim() == "resource_access" }
	hasClaim := slices.ContainsFunc(o.tenant.keycloakRealm().mappersOf(o.list("default_scopes")), listsAPIs)
	if !hasClaim && !o.isOnlyService() { // a service's audience lists them
		o.note("audience", NotImported, rules.Breaking, "tokens lose the clients at which their subject has roles, unless a default scope lists the claim resource_access")
	}
}

// noteKeycloakAudiences reports the audiences that a tenant's people lose without Keycloak mode.
func (o *Object) noteKeycloakAudiences() {
	if o.options.KeycloakMode {
		return
	}
	apis := map[string]bool{"account": true}
	for role := range o.keycloakRealm().composites {
		if role.client != "" && !slices.Contains(rules.KeycloakClients, role.client) {
			apis[role.client] = true
		}
	}
	o.note("audience", NotImported, rules.Breaking, "without `--keycloak-mode`, tokens lose the clients at which a person has roles: %s", strings.Join(sortedKeys(apis), ", "))
}

// noteKeycloakRoleAudiences reports the audiences that a client got from a default scope that required a role.
// They remain in a token that does not get the scope.
func (o *Object) noteKeycloakRoleAudiences() {
	r := o.tenant.keycloakRealm()
	held, _ := r.rolesOf(r.serviceAccounts[o.Ref.Name])
	for _, scope := range objects(o.tenant.get("clientScopes")) {
		name := textOf(scope["name"])
		if len(r.scopeRoles[name]) == 0 || !slices.Contains(words(o.get("defaultClientScopes")), name) {
			continue
		}
		roles, allow := describeRoles(r.scopeRoles[name])
		for _, api := range o.keycloakScopeAudience(scope) {
			if o.hasGrant(store.GrantClientCredentials) && !r.permits(held, name) && slices.Contains(o.list("audience"), api) {
				o.note("audience "+api, Changed, rules.Decision, "the scope %s added it only with the role %s, but the service now gets it without; remove it from `audience` unless the API checks the scope", name, roles)
			}
			if o.actsForOthers() && o.tenant.limitsKeycloakScope(name) {
				o.note("audience "+api, Changed, rules.Decision, "the scope %s added it only for users with the role %s; "+
					"add the client's own ID to `audience`, so that the others can still log in, and %s", name, roles, restrictAdvice("resource", api, allow))
			}
		}
	}
}
