package convert

import (
	"cmp"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/command/importing/rules"
	"github.com/cpctl/cpctl/internal/login/loginrules"
	"github.com/cpctl/cpctl/pkg/store"
)

// This file reads Keycloak's protocol mappers, which decide the claims of a client's tokens.

// The kinds of mapper.
const (
	attributeMapper       = "oidc-usermodel-attribute-mapper"
	propertyMapper        = "oidc-usermodel-property-mapper"
	fullNameMapper        = "oidc-full-name-mapper"
	groupMapper           = "oidc-group-membership-mapper"
	hardcodedClaimMapper  = "oidc-hardcoded-claim-mapper"
	sessionNoteMapper     = "oidc-usersessionmodel-note-mapper"
	realmRoleMapper       = "oidc-usermodel-realm-role-mapper"
	clientRoleMapper      = "oidc-usermodel-client-role-mapper"
	roleNameMapper        = "oidc-role-name-mapper"
	hardcodedRoleMapper   = "oidc-hardcoded-role-mapper"
	audienceMapper        = "oidc-audience-mapper"
	audienceResolveMapper = "oidc-audience-resolve-mapper"
	pairwiseMapper        = "oidc-sha256-pairwise-sub-mapper"
)

type mapper struct {
	name, kind string
	config     map[string]any
}

func listMappers(list any) (mappers []mapper) {
	for _, m := range objects(list) {
		config, _ := m["config"].(map[string]any)
		mappers = append(mappers, mapper{textOf(m["name"]), textOf(m["protocolMapper"]), config})
	}
	return mappers
}

// newRealmMappers returns the mappers of the scopes that Keycloak creates if an export has none.
func newRealmMappers() map[string][]mapper {
	create := func(kind, claim, attribute string) mapper {
		return mapper{claim, kind, map[string]any{"claim.name": claim, "user.attribute": attribute, "access.token.claim": "true"}}
	}
	return map[string][]mapper{
		"profile": {
			create(propertyMapper, "preferred_username", "username"), create(fullNameMapper, "name", ""),
			create(propertyMapper, "given_name", "firstName"), create(propertyMapper, "family_name", "lastName"),
		},
		"email":            {create(propertyMapper, "email", "email"), create(propertyMapper, "email_verified", "emailVerified")},
		"microprofile-jwt": {create(propertyMapper, "upn", "username"), create(realmRoleMapper, "groups", "")},
		"roles": {
			create(realmRoleMapper, "realm_access.roles", ""), create(clientRoleMapper, "resource_access.${client_id}.roles", ""),
			create(audienceResolveMapper, "", ""),
		},
	}
}

func (r *realm) mappersOf(scopes []string) (mappers []mapper) {
	for _, scope := range scopes {
		mappers = append(mappers, r.mappers[scope]...)
	}
	return mappers
}

// keycloakMappers returns the mappers of the given scopes, followed by the client's own.
func (o *Object) keycloakMappers(scopes []string) []mapper {
	return append(o.tenant.keycloakRealm().mappersOf(scopes), listMappers(o.get("protocolMappers"))...)
}

func (m mapper) get(name string) string { return textOf(m.config[name]) }

// impliedClaims has the claims of the mappers that have no claim.name.
var impliedClaims = map[string]string{fullNameMapper: "name", "oidc-address-mapper": "address"}

// claim returns the name of m's claim, as a scope lists it. In Keycloak, a backslash escapes a dot. Unless the
// mapper is for one client, ${client_id} stands for all of them, so the result is the object that contains them.
func (m mapper) claim() string {
	name := cmp.Or(m.get("claim.name"), impliedClaims[m.kind])
	if client := m.get("usermodel.clientRoleMapping.clientId"); client != "" {
		name = strings.ReplaceAll(name, "${client_id}", client)
	}
	name, _, _ = strings.Cut(name, ".${client_id}")
	return strings.ReplaceAll(name, `\.`, ".")
}

// source returns a string that is equal for mappers that compute the same value.
func (m mapper) source() string {
	kind := m.kind
	if kind == propertyMapper { // an attribute mapper reads properties too
		kind = attributeMapper
	}
	parts := []string{kind}
	for _, name := range sortedKeys(m.config) {
		selectsTokens := strings.HasSuffix(name, ".claim")
		describesClaim := name == "claim.name" || name == "jsonType.label"
		isUnset := m.get(name) == "" || m.get(name) == "false"
		if !selectsTokens && !describesClaim && !isUnset {
			parts = append(parts, name+"="+m.get(name))
		}
	}
	return strings.Join(parts, "\n")
}

func (m mapper) audience() string {
	return cmp.Or(m.get("included.client.audience"), m.get("included.custom.audience"))
}

func (m mapper) changesSubject() bool { return m.claim() == "sub" || m.kind == pairwiseMapper }

// isForServices reports whether m reads a note that only a service's session has, such as clientHost.
func (m mapper) isForServices() bool { return strings.HasPrefix(m.get("user.session.note"), "client") }

// changesRoles reports whether m gives tokens other roles than those that their subject has.
func (m mapper) changesRoles() bool {
	overwrites := loginrules.IsKeycloakRoleClaim(m.claim()) && (m.hasRolePrefix() || !m.listsRoles())
	return m.kind == roleNameMapper || m.kind == hardcodedRoleMapper || overwrites
}

// listsRoles reports whether m puts roles in the same claim as the provider does.
func (m mapper) listsRoles() bool {
	if m.kind == clientRoleMapper {
		return m.claim() == "resource_access" || m.claim() == "resource_access."+m.get("usermodel.clientRoleMapping.clientId")+".roles"
	}
	return m.kind == realmRoleMapper && m.claim() == "realm_access.roles"
}

func (m mapper) isRoleMapper() bool { return m.kind == realmRoleMapper || m.kind == clientRoleMapper }

func (m mapper) hasRolePrefix() bool {
	return m.get("usermodel.realmRoleMapping.rolePrefix") != "" || m.get("usermodel.clientRoleMapping.rolePrefix") != ""
}

// roleSource returns the standard claim with the roles that a role mapper reads.
func (m mapper) roleSource() string {
	api := m.get("usermodel.clientRoleMapping.clientId")
	if m.kind == clientRoleMapper && api == "" {
		return "resource_access"
	}
	return loginrules.RoleClaim(api)
}

// copiesRoles reports whether a role mapper keeps the names and the structure of its source. Keycloak puts the roles of
// all clients in one list, unless the claim's name has ${client_id}.
func (m mapper) copiesRoles() bool {
	isFlat := m.roleSource() == "resource_access" && !strings.HasSuffix(m.get("claim.name"), ".${client_id}.roles")
	return !isFlat && !m.hasRolePrefix()
}

// repeatedRoleClaims returns the [loginrules.RoleScope.Claims] for the mappers that put roles in claims of their own.
func repeatedRoleClaims(mappers []mapper) map[string]string {
	repeats := map[string]string{}
	for _, m := range mappers {
		if m.isRoleMapper() && !m.listsRoles() && m.claim() != "" {
			repeats[m.claim()] = m.roleSource()
		}
	}
	return repeats
}

// isHandledElsewhere reports whether m's effect on a client's tokens is imported or reported as something other
// than a claim.
func (o *Object) isHandledElsewhere(m mapper) bool {
	ofScopes := o.tenant.keycloakRealm().mappersOf(o.list("default_scopes"))
	keepsRoles := m.listsRoles() && slices.ContainsFunc(ofScopes, func(other mapper) bool { return other.claim() == m.claim() })
	otherKinds := []string{audienceMapper, audienceResolveMapper, "oidc-sub-mapper", "oidc-acr-mapper", "oidc-allowed-origins-mapper"}
	return keepsRoles || m.changesRoles() || m.changesSubject() || slices.Contains(otherKinds, m.kind)
}

// noteKeycloakMappers reports the mappers that no longer apply to a client's tokens, except for those that
// [Object.serviceClaims] reports.
func (o *Object) noteKeycloakMappers() {
	for _, m := range o.keycloakMappers(slices.Concat(o.list("scopes"), o.internalScopes())) {
		if m.changesRoles() {
			text := "it renamed or added roles, which the provider does not do"
			if o.actsForOthers() {
				text += "; now people have the roles that the SSO sends, so check what those allow"
			}
			if o.options.KeycloakMode && o.hasGrant(store.GrantClientCredentials) {
				text += "; now the service has its roles as they are assigned, so edit its `realm_roles` and `client_roles`"
			}
			o.note("mapper "+m.name, NotImported, rules.Decision, "%s", text)
		}
		if m.kind == audienceMapper && isOn(m.get("id.token.claim")) && m.audience() != o.Ref.Name && o.logsInUsers() {
			o.note("audience "+m.audience(), NotImported, rules.Breaking, "ID tokens no longer have it; send that API an access token")
		}
	}

	var lost []string
	for _, m := range o.keycloakMappers(o.internalScopes()) {
		if o.options.KeycloakMode && o.logsInUsers() && m.listsRoles() && isOn(m.get("id.token.claim")) {
			o.note("mapper "+m.name, Changed, rules.Breaking, removedFromIDTokens, m.claim())
		}
		isSetByProvider := m.claim() == "auth_time" || m.claim() == "client_id"
		if !o.isHandledElsewhere(m) && !isSetByProvider && !m.isForServices() {
			lost = append(lost, cmp.Or(m.claim(), m.name))
		}
	}
	if len(lost) > 0 && o.logsInUsers() {
		o.note("protocolMappers", NotImported, rules.Breaking, "people's tokens lose these claims, unless the SSO sends them and a scope lists them: %s", strings.Join(lost, ", "))
	}
}

// internalScopes returns those of a client's default scopes that are not imported, such as basic.
func (o *Object) internalScopes() []string {
	return slices.DeleteFunc(words(o.get("defaultClientScopes")), func(scope string) bool { return !o.tenant.rejectedScopes[scope] })
}
