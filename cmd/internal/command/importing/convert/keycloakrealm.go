package convert

import (
	"maps"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/command/importing/rules"
	"github.com/cpctl/cpctl/internal/login/loginrules"
)

// This file reports what changes for a whole Keycloak realm. The methods' receiver is the tenant.

// noteKeycloakRealm reports on a realm, given its imported clients, including the disabled ones.
func (o *Object) noteKeycloakRealm(clients []*Object) {
	const serviceTokens = "a service's tokens have its client ID as `sub`, and lack the caller's address"
	if o.options.KeycloakMode {
		o.noteGeneral("access tokens", Changed, rules.Breaking, serviceTokens)
	} else {
		o.note("Keycloak mode", Changed, rules.Breaking, "import with `--keycloak-mode` to keep the endpoints, default scopes and refresh tokens; "+
			"without it, Spring APIs reject the token type at+jwt, keycloak-js cannot log in, and services lose their roles and claims")
		o.noteGeneral("access tokens", Changed, rules.Breaking, "they have `client_id` instead of `azp`; "+serviceTokens)
	}
	o.noteGeneral("audience", Changed, rules.Decision, "a client without `audience` now has its own ID in `aud`, so an API with that ID accepts its tokens; "+
		"every client with credentials can introspect its own tokens")
	for _, scope := range objects(o.get("clientScopes")) {
		if name := textOf(scope["name"]); !o.rejectedScopes[name] {
			o.noteKeycloakOmissions(name, scope)
		}
	}
	o.noteMissingKeycloakScopes()
	o.noteKeycloakSharedClaims(clients)
	o.omitUnusedOfflineRestriction(clients)
}

// noteMissingKeycloakScopes reports the built-in scopes that clientScopes lacks. The import drops them, as Keycloak's
// own does, but the file may be meant for a tool that keeps them.
func (o *Object) noteMissingKeycloakScopes() {
	missing := loginrules.Without([]string{"profile", "email", "roles"}, sortedKeys(o.keycloakRealm().mappers))
	if len(missing) > 0 {
		o.note("clientScopes", NotImported, rules.Breaking, "it lacks the built-in scopes `%s`, so tokens can lack their claims; "+
			"if the running realm has them, as it does with keycloak-config-cli, import an export of that realm instead", strings.Join(missing, " "))
	}
}

// omitUnusedOfflineRestriction withdraws the advice to restrict offline_access if no client has that scope. The
// restriction would then only take away ordinary refresh tokens, for which Keycloak required no role.
func (o *Object) omitUnusedOfflineRestriction(clients []*Object) {
	hasScope := func(client *Object) bool { return slices.Contains(client.list("scopes"), "offline_access") }
	if slices.ContainsFunc(clients, hasScope) {
		return
	}
	for i, n := range o.Notes {
		if n.Field == "scope offline_access" && n.Outcome == NotImported { // from convertKeycloakRoleScopes
			o.Notes[i].set(Changed, rules.Notice, "no client has this scope; restrict it if you give it to one, as Keycloak did")
		}
	}
}

const (
	removedFromIDTokens = "ID tokens no longer have %s; applications must read the access token or userinfo"
	addedToIDTokens     = "ID tokens now also have %s; an API that relies on these claims must check the audience, or it accepts ID tokens"
)

// noteKeycloakOmissions reports a scope or claims that Keycloak kept out of some tokens. The provider lists every
// granted scope, and puts its claims in all tokens.
func (o *Object) noteKeycloakOmissions(name string, scope map[string]any) {
	field := "scope " + name
	attributes, _ := scope["attributes"].(map[string]any)
	if listed := attributes["include.in.token.scope"]; listed != nil && !isOn(listed) && name != "roles" {
		o.note(field, Changed, rules.Decision, "access tokens did not list this scope, but now do; remove it from the clients if an API grants access for it")
	}

	var addedToAccess, addedToID, removedFromID []string
	for _, m := range listMappers(scope["protocolMappers"]) {
		claim := m.claim()
		if claim == "" {
			continue
		}
		if !isOn(m.config["access.token.claim"]) {
			addedToAccess = append(addedToAccess, claim)
		}
		isRole := name == "roles" || loginrules.IsKeycloakRoleClaim(claim)
		switch was, is := isOn(m.config["id.token.claim"]), !(isRole && o.options.KeycloakMode); {
		case is && !was:
			addedToID = append(addedToID, claim)
		case was && !is:
			removedFromID = append(removedFromID, claim)
		}
	}
	if len(addedToAccess) > 0 {
		o.note(field, Changed, rules.Decision, "access tokens now also have %s; remove from the scope's `claims` what APIs must not see", strings.Join(addedToAccess, ", "))
	}
	if len(addedToID) > 0 {
		o.note(field, Changed, rules.Decision, addedToIDTokens, strings.Join(addedToID, ", "))
	}
	if len(removedFromID) > 0 {
		o.note(field, Changed, rules.Breaking, removedFromIDTokens, strings.Join(removedFromID, ", "))
	}
}

// noteKeycloakPeople counts the people whose access depends on the realm.
func (o *Object) noteKeycloakPeople() {
	o.noteGeneral("logout", Changed, rules.Decision, "it no longer ends the session at Keycloak or another SSO, which matters on shared computers")
	if isEmpty(o.get("clientScopes")) && !o.options.KeycloakMode { // the scopes are those of a new realm
		o.note("scope roles", Changed, rules.Decision, addedToIDTokens, "the roles")
	}
	o.noteGeneral("claims", Changed, rules.Breaking, "people's tokens have only those that the SSO sends in its ID token or userinfo; give the provider's client there the scopes that applications need")
	r := o.keycloakRealm()
	if len(r.people) == 0 {
		o.noteGeneral("people", NotImported, rules.Decision, "%s; to count them, %s", anotherSSO, keycloakUsersHint)
		return
	}

	defaults := r.expand(append(listRoles(o.get("defaultRoles"), nil), role{"", textOf(valueAt(o.get("defaultRole"), "name"))}))
	disabled, local, withRoles := 0, 0, 0
	for _, person := range r.people {
		if !isOn(person["enabled"]) {
			disabled++
		}
		if isEmpty(person["federatedIdentities"]) && isEmpty(person["federationLink"]) {
			local++
		}
		held, _ := r.rolesOf(person)
		for role := range held {
			if !defaults[role] {
				withRoles++
				break
			}
		}
	}
	o.noteGeneral("people", NotImported, rules.Decision, "the realm has %d (%d disabled, %d local, %d with roles of their own); %s; keep the realm as the SSO to avoid that",
		len(r.people), disabled, local, withRoles, anotherSSO)
}

// noteKeycloakSharedClaims reports the claims that several scopes or clients filled from different sources. The
// provider has one value of each claim for a person, whichever scope reveals it to whichever client.
func (o *Object) noteKeycloakSharedClaims(clients []*Object) {
	ofScopes, ofClients := claimSources{}, claimSources{}
	for scope, mappers := range o.keycloakRealm().mappers {
		ofScopes.add(scope, mappers)
	}
	for _, client := range clients {
		if client.logsInUsers() { // a service keeps its own claims
			ofClients.add(client.Ref.Name, listMappers(client.get("protocolMappers")))
		}
	}

	for _, claim := range sortedKeys(ofScopes) {
		if sourcesDiffer(ofScopes[claim]) {
			o.note("claim "+claim, Changed, rules.Decision, "the scopes `%s` gave it different values, but now reveal the same one; "+
				"give the provider's client at Keycloak only one of them, and remove the claim from the others' `claims`",
				ofScopes.owners(claim))
		}
	}
	for _, claim := range sortedKeys(ofClients) {
		if !sourcesDiffer(ofClients[claim], ofScopes[claim]) {
			continue
		}
		owners := "the clients `" + ofClients.owners(claim) + "`"
		if len(ofScopes[claim]) > 0 {
			owners += " and the scopes `" + ofScopes.owners(claim) + "`"
		}
		o.note("claim "+claim, Changed, rules.Decision, "%s gave it different values, which Keycloak merges if you copy "+
			"their mappers to the provider's client; use a separate claim for each copy, and update its application", owners)
	}
}

// claimSources has the set of [mapper.source] values for each claim and owner. An owner is a scope or a client.
type claimSources map[string]map[string]sourceSet

type sourceSet = map[string]bool

func (s claimSources) add(owner string, mappers []mapper) {
	for _, m := range mappers {
		claim := m.claim()
		isSetByProvider := loginrules.TokenClaims.Has(claim) || loginrules.LoginClaims.Has(claim)
		if claim == "" || isSetByProvider {
			continue
		}
		if m.listsRoles() || m.isForServices() {
			continue
		}
		if s[claim] == nil {
			s[claim] = map[string]sourceSet{}
		}
		if s[claim][owner] == nil {
			s[claim][owner] = sourceSet{}
		}
		s[claim][owner][m.source()] = true
	}
}

func (s claimSources) owners(claim string) string { return strings.Join(sortedKeys(s[claim]), " ") }

// sourcesDiffer reports whether two scopes or clients fill one claim from different sources. Each argument
// has the sources of that claim, by the name of the scope or client.
func sourcesDiffer(groups ...map[string]sourceSet) bool {
	var all []sourceSet
	for _, byOwner := range groups {
		all = slices.AppendSeq(all, maps.Values(byOwner))
	}
	return len(slices.CompactFunc(all, maps.Equal)) > 1
}

// noteKeycloakRegistration reports a realm that allows anonymous client registration. Keycloak has no switch for
// that. It refuses such requests through a policy whose list of trusted hosts is empty, so a realm allows them by
// adding a host or by deleting the policy.
func (o *Object) noteKeycloakRegistration() {
	policies := objects(o.get("components.org.keycloak.services.clientregistration.policy.ClientRegistrationPolicy"))
	refusesAll := func(policy map[string]any) bool {
		checksHosts := textOf(policy["providerId"]) == "trusted-hosts" && textOf(policy["subType"]) == "anonymous"
		return checksHosts && len(words(valueAt(policy, "config.trusted-hosts"))) == 0
	}
	if len(policies) > 0 && !slices.ContainsFunc(policies, refusesAll) { // a file without policies says nothing about them
		o.note("client registration", NotImported, rules.Breaking, "clients cannot register themselves until you set the tenant's `registration`")
	}
}
