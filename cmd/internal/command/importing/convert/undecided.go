package convert

import (
	"slices"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/command/importing/rules"
	"github.com/cpctl/cpctl/pkg/store"
)

// A placeholder can stand for a name, a value, a list or an object, and so for a limit. The code that finds limits
// reads it like any other text. This file lists the positions at which that could leave a client open, and closes
// the client instead. The tests of closures repeat each of their exports with a placeholder at every position.

// closeUndecided closes a client if there are any placeholders, because its limits depend on their values.
func (o *Object) closeUndecided(closure rules.Closure, field string, placeholders []string) {
	if len(placeholders) == 0 || (closure == rules.Logins && !o.logsInUsers()) {
		return
	}
	o.limits.undecided = true
	o.limits.logins = o.limits.logins || closure == rules.Logins
	o.limits.wholeClient = o.limits.wholeClient || closure == rules.WholeClient
	o.note(field, NotImported, rules.Decision, "%.80s is a placeholder, so the import cannot tell who had access; write the actual value", placeholders[0])
}

// findUndecidedLimits completes o.limits with those that a placeholder may hide.
func (o *Object) findUndecidedLimits() {
	for _, r := range o.format.Client {
		if !r.Implicit && (r.Closes == rules.Logins || r.Closes == rules.WholeClient) {
			o.closeUndecided(r.Closes, r.Field, o.placeholdersAt(r.Field))
		}
	}
	o.findUndecidedInAuth0()
	o.findUndecidedInAuthelia()
	o.findUndecidedInDex()
	o.findUndecidedInKeycloak()
	o.findUndecidedInUAA()
}

func (o *Object) findUndecidedInAuth0() {
	for _, field := range []string{"connections", "databases"} {
		o.closeUndecided(rules.Logins, field, o.tenant.placeholdersAt(field))
		for _, connection := range objects(o.tenant.get(field)) {
			if !o.isEnabledForAuth0(connection) {
				o.closeUndecided(rules.Logins, field+".enabled_clients", placeholdersIn(connection, "enabled_clients"))
			}
		}
	}

	var policies []string // the fields with which an API can limit this client
	if o.logsInUsers() {
		policies = []string{"subject_type_authorization.user.policy", "consent_policy", "authorization_policy", "enforce_policies"}
	}
	if o.hasGrant(store.GrantClientCredentials) {
		policies = append(policies, "subject_type_authorization.client.policy")
	}
	for _, grant := range o.ownAuth0Grants() {
		o.closeUndecided(rules.WholeClient, "clientGrants", placeholdersIn(grant, "subject_type", "organization_usage", "allow_all_scopes"))
		if api := o.tenant.auth0API(grant["audience"]); api != nil {
			o.closeUndecided(rules.WholeClient, "resourceServers", placeholdersIn(api, policies...))
			if o.logsInUsers() && isOn(api["enforce_policies"]) {
				o.closeUndecided(rules.WholeClient, "resourceServers.scopes", placeholdersIn(api, "scopes.value"))
			}
			continue
		}

		// The input may have the grant's API under another spelling.
		o.closeUndecided(rules.WholeClient, "resourceServers", o.tenant.placeholdersAt("resourceServers"))
		for _, api := range objects(o.tenant.get("resourceServers")) {
			mayLimit := func(path string) bool {
				return o.format.server.matters("resourceServers."+path, valueAt(api, path)) || placeholdersIn(api, path) != nil
			}
			if mayEqual(textOf(api["identifier"]), textOf(grant["audience"])) && slices.ContainsFunc(policies, mayLimit) {
				o.closeUndecided(rules.WholeClient, "clientGrants.audience", append(placeholdersIn(grant, "audience"), placeholdersIn(api, "identifier")...))
			}
		}
	}
}

func (o *Object) findUndecidedInAuthelia() {
	name := textOf(o.get("authorization_policy"))
	policies, _ := o.tenant.get("identity_providers.oidc.authorization_policies").(map[string]any)
	if found := placeholdersIn(policies[name], "default_policy", "rules.policy"); found != nil {
		o.closeUndecided(rules.Logins, "authorization_policy", found)
		o.limits.secondFactor = "policy " + name
	}
}

// findUndecidedInDex leaves the decision to [findSecondFactorLimits], because a chain that may be empty also affects
// the other clients.
func (o *Object) findUndecidedInDex() {
	found := o.placeholdersAt("mfaChain")
	if o.get("mfaChain") == nil {
		found = o.tenant.placeholdersAt("mfa.defaultMFAChain")
	}
	if found != nil && o.logsInUsers() {
		o.closeUndecided(rules.Affected, "mfaChain", found)
		o.limits.secondFactor = found[0]
	}
}

func (o *Object) findUndecidedInKeycloak() {
	if !o.isKeycloak() {
		return
	}
	r := o.tenant.keycloakRealm()
	o.closeUndecided(rules.Logins, "authenticationFlowBindingOverrides", o.placeholdersAt("authenticationFlowBindingOverrides.browser"))

	scopes := slices.DeleteFunc(slices.Clone(o.list("scopes")), func(scope string) bool { return scope == "openid" })
	mappings := slices.Concat(o.tenant.placeholdersAt("scopeMappings.clientScope"), o.tenant.placeholdersAt("clientScopeMappings.*.clientScope"))
	o.closeUndecided(rules.WholeClient, "scopeMappings", slices.DeleteFunc(mappings, func(mapped string) bool {
		return !slices.ContainsFunc(slices.Concat(scopes, words(o.get("defaultClientScopes"))), func(scope string) bool {
			_, mappedIsDefined := r.mappers[mapped]
			_, scopeIsDefined := r.mappers[scope]
			areDistinct := mappedIsDefined && scopeIsDefined
			return mapped != scope && !areDistinct && mayEqual(mapped, scope)
		})
	}))

	for _, scope := range scopes {
		if everyoneHasRole := len(r.scopeRoles[scope]) > 0 && !o.tenant.limitsKeycloakScope(scope); everyoneHasRole && o.logsInUsers() {
			o.closeUndecided(rules.WholeClient, "scope "+scope, o.tenant.undecidedRoleHolders(scope))
		}
	}

	if o.hasGrant(store.GrantClientCredentials) {
		account := r.serviceAccounts[o.Ref.Name]
		o.closeUndecided(rules.WholeClient, "service account", placeholdersIn(account, "enabled"))
		for _, id := range o.tenant.placeholdersAt("users.serviceAccountClientId") {
			if account == nil && mayEqual(id, o.Ref.Name) && r.serviceAccounts[id]["enabled"] != true {
				o.closeUndecided(rules.WholeClient, "service account", []string{id})
			}
		}
	}

	if o.hidesKeycloakRoles() { // any mapper may add roles to a claim
		found := placeholdersIn(o.get("protocolMappers"), "protocolMapper", "config")
		for _, scope := range objects(o.tenant.get("clientScopes")) {
			if slices.Contains(scopes, textOf(scope["name"])) {
				found = append(found, placeholdersIn(scope["protocolMappers"], "protocolMapper", "config")...)
			}
		}
		for _, m := range o.keycloakMappers(scopes) {
			if m.isRoleMapper() {
				found = append(found, placeholdersIn(strings.ReplaceAll(m.claim(), "${client_id}", ""), "")...)
			}
		}
		o.closeUndecided(rules.WholeClient, "protocolMappers", found)
	}
}

// undecidedRoleHolders returns the placeholders that may hide that some of a tenant's people lack the role for a scope.
func (o *Object) undecidedRoleHolders(scope string) []string {
	key, r := "holders of "+scope, o.keycloakRealm()
	if found, isCached := o.placeholders[key]; isCached {
		return found
	}
	found := slices.Clone(o.placeholdersAt("users"))
	if _, isDefined := r.composites[role{"", textOf(valueAt(o.get("defaultRole"), "name"))}]; !isDefined {
		found = slices.Concat(found, o.placeholdersAt("defaultRole.name"), o.placeholdersAt("roles.realm.name"))
	}
	for _, person := range r.people {
		if held, _ := r.rolesOf(person); found == nil && isOn(person["enabled"]) && !r.permits(held, scope) { // so a group is unknown
			found = append(placeholdersIn(person, "groups"), r.groupPlaceholders...)
		}
	}
	o.placeholders[key] = found
	return found
}

func (o *Object) findUndecidedInUAA() {
	for _, deleted := range o.tenant.placeholdersAt("delete.clients") {
		if isList := strings.ContainsAny(deleted, ", "); isList || mayEqual(deleted, o.Ref.Name) {
			o.closeUndecided(rules.WholeClient, "delete.clients", []string{deleted})
		}
	}
	if o.logsInUsers() {
		o.closeUndecided(rules.WholeClient, "oauth.user", o.tenant.placeholdersAt("oauth.user"))
	}
}

// placeholdersAt is [placeholdersIn] for a source field. It caches the result, because each client asks its tenant.
func (o *Object) placeholdersAt(path string) []string {
	found, isCached := o.placeholders[path]
	if !isCached {
		for end := len(path); end > 0; end = strings.LastIndexByte(path[:end], '.') { // a field's name may have dots
			found = append(found, placeholdersIn(o.get(path[:end]), strings.TrimPrefix(path[end:], "."))...)
		}
		o.placeholders[path] = found
	}
	return found
}

// placeholdersIn returns the strings with placeholders that are at one of the dotted paths, or in place of an object
// on the way there. A path leads through every item of a list, and * through every field of an object.
func placeholdersIn(value any, paths ...string) (found []string) {
	switch v := value.(type) {
	case string:
		if hasPlaceholder(v) {
			return []string{textOf(v)}
		}
	case []any:
		for _, item := range v {
			found = append(found, placeholdersIn(item, paths...)...)
		}
	case map[string]any:
		for _, path := range paths {
			name, rest, _ := strings.Cut(path, ".")
			names := []string{name}
			if name == "*" {
				names = sortedKeys(v)
			}
			for _, name := range names {
				found = append(found, placeholdersIn(v[name], rest)...)
			}
		}
	}
	return found
}

// mayEqual reports whether two names can be the same once their placeholders are filled in. It compares the text before
// the first placeholder and after the last one.
func mayEqual(a, b string) bool {
	if !hasPlaceholder(a) && !hasPlaceholder(b) {
		return a == b
	}
	ends := func(name string) (prefix, suffix string) {
		parts := namedPlaceholder().Split(template().ReplaceAllString(name, "##X##"), -1)
		return parts[0], parts[len(parts)-1]
	}
	prefixA, suffixA := ends(a)
	prefixB, suffixB := ends(b)
	return (strings.HasPrefix(prefixA, prefixB) || strings.HasPrefix(prefixB, prefixA)) &&
		(strings.HasSuffix(suffixA, suffixB) || strings.HasSuffix(suffixB, suffixA))
}
