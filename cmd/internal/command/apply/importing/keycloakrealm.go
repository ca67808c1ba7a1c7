package importing

import (
	"slices"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/command/apply/importing/rules"
	"github.com/cpctl/cpctl/internal/login/loginrules"
)

// This file reports what changes for a whole Keycloak realm. The methods' receiver is the tenant.

func (o *Object) noteKeycloakRealm() {
	if !o.options.KeycloakMode {
		o.note("Keycloak mode", Changed, rules.Breaking, "import with `--keycloak-mode` to keep the endpoints, default scopes and refresh tokens; "+
			"without it, Spring APIs reject the token type at+jwt, keycloak-js cannot log in, and services lose their roles and claims")
	}
	o.note("access tokens", Changed, rules.Breaking, "they have `client_id` instead of `azp`; a service's have its client ID as `sub`, and lack the caller's address")
	o.note("audience", Changed, rules.Decision, "a client without `audience` now has its own ID in `aud`, so an API with that ID accepts its tokens; "+
		"every client with credentials can introspect its own tokens")
	for _, scope := range objects(o.get("clientScopes")) {
		if name := textOf(scope["name"]); !o.rejectedScopes[name] {
			o.noteKeycloakOmissions(name, scope)
		}
	}
	o.noteKeycloakSharedClaims()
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
	o.note("logout", Changed, rules.Decision, "it no longer ends the session at Keycloak or another SSO, which matters on shared computers")
	if isEmpty(o.get("clientScopes")) && !o.options.KeycloakMode { // the scopes are those of a new realm
		o.note("scope roles", Changed, rules.Decision, addedToIDTokens, "the roles")
	}
	o.note("claims", Changed, rules.Breaking, "people's tokens have only those that the SSO sends in its ID token or userinfo; give the provider's client there the scopes that applications need")
	r := o.keycloakRealm()
	if len(r.people) == 0 {
		o.note("people", NotImported, rules.Decision, "%s; to count them, %s", anotherSSO, keycloakUsersHint)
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
	o.note("people", NotImported, rules.Decision, "the realm has %d (%d disabled, %d local, %d with roles of their own); %s; keep the realm as the SSO to avoid that",
		len(r.people), disabled, local, withRoles, anotherSSO)
}

// noteKeycloakSharedClaims reports the claims that several scopes filled from different sources. The provider has
// one value of each claim for a person, whichever scope reveals it.
func (o *Object) noteKeycloakSharedClaims() {
	mappers := o.keycloakRealm().mappers
	scopes, sources := map[string][]string{}, map[string][]string{}
	for _, scope := range sortedKeys(mappers) {
		for _, m := range mappers[scope] {
			if claim := m.claim(); claim != "" && !m.listsRoles() {
				scopes[claim], sources[claim] = append(scopes[claim], scope), append(sources[claim], m.source())
			}
		}
	}
	for _, claim := range sortedKeys(scopes) {
		if names := slices.Compact(scopes[claim]); len(names) > 1 && len(slices.Compact(sources[claim])) > 1 {
			o.note("claim "+claim, Changed, rules.Decision, "the scopes `%s` gave it different values, but now reveal the same one; "+
				"give the provider's client at Keycloak only one of them, and remove the claim from the others' `claims`", strings.Join(names, " "))
		}
	}
}
