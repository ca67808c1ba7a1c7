package convert

import (
	"fmt"
	"testing"
)

// realmWith returns a realm with more fields for its client a, for that client's service account, and for itself.
func realmWith(client, account, realm string) string {
	return fmt.Sprintf(`{"realm":"r","roles":{"realm":[{"name":"admin"}],"client":{"hr":[{"name":"view"}],"a":[{"name":"edit"}]}},
		"groups":[{"name":"staff","attributes":{"site":["north"],"zone":["3"]},"subGroups":[{"name":"bots"}]}],
		"clients":[{"clientId":"a","secret":"s"%s}],
		"users":[{"serviceAccountClientId":"a","username":"Robot","enabled":true%s}]%s}`, client, account, realm)
}

// Fields of a client.
const (
	asService     = `,"serviceAccountsEnabled":true`
	asApplication = `,"redirectUris":["https://a.example/cb"]`
)

func withMapper(kind, config string) string {
	return fmt.Sprintf(`,"protocolMappers":[{"name":"m","protocolMapper":%q,"config":{"access.token.claim":"true",%s}}]`, kind, config)
}

func TestKeycloakServiceKeepsItsFixedClaims(t *testing.T) {
	const account = `,"groups":["/staff/bots"],"attributes":{"zone":["1","2"],"unit":"a b"}`
	const lost = "action client/acme/a: service account: its tokens lose these claims, so update the APIs that read them: "
	const usual = `"cpctl/service-claims":{"email_verified":false,"preferred_username":"robot"}`
	for _, c := range []struct{ kind, config, want string }{
		{hardcodedClaimMapper, `"claim.name":"a.b\\.c","claim.value":"9007199254740993","jsonType.label":"long"`, `"a":{"b.c":9007199254740993}`},
		{hardcodedClaimMapper, `"claim.name":"x","claim.value":"{\"y\":[true]}","jsonType.label":"JSON"`, `"x":{"y":[true]}`},
		{attributeMapper, `"claim.name":"x","user.attribute":"zone"`, `"x":"1"`},
		{attributeMapper, `"claim.name":"x","user.attribute":"zone","multivalued":"true"`, `"x":["1","2"]`},
		{attributeMapper, `"claim.name":"x","user.attribute":"zone","multivalued":"true","aggregate.attrs":"true"`, `"x":["1","2","3"]`},
		{attributeMapper, `"claim.name":"x","user.attribute":"site"`, `"x":"north"`},
		{attributeMapper, `"claim.name":"x","user.attribute":"unit"`, `"x":"a b"`},
		{attributeMapper, `"claim.name":"x","user.attribute":"missing"`, usual},
		{groupMapper, `"claim.name":"x"`, `"x":["bots"]`},
		{groupMapper, `"claim.name":"x","full.path":"true"`, `"x":["/staff/bots"]`},
		{sessionNoteMapper, `"claim.name":"clientId","user.session.note":"clientId"`, `"clientId":"a"`},
		{sessionNoteMapper, `"claim.name":"client_id","user.session.note":"client_id"`, usual},
		{realmRoleMapper, `"claim.name":"realm_access.roles"`, usual},
	} {
		wantParts(t, c.config, describeInKeycloakMode(realmWith(asService+withMapper(c.kind, c.config), account, "")), c.want, "!"+lost, "!people's tokens")
	}

	for _, c := range []struct{ kind, config, want string }{
		{hardcodedClaimMapper, `"claim.name":"typ","claim.value":"ID"`, lost + "typ"},
		{hardcodedClaimMapper, `"claim.name":"act.sub","claim.value":"b"`, lost + "act.sub"},
		{hardcodedClaimMapper, `"claim.name":"email_verified","claim.value":"true","jsonType.label":"boolean"`, lost + "email_verified"},
		{hardcodedClaimMapper, `"claim.name":"dbPassword","claim.value":"b"`, lost + "dbPassword"},
		{hardcodedClaimMapper, `"claim.name":"x.secret_file","claim.value":"b"`, lost + "x.secret_file"},
		{hardcodedClaimMapper, `"claim.name":"x","claim.value":"1 2","jsonType.label":"int"`, lost + "x"},
		{hardcodedClaimMapper, `"claim.name":"x","claim.value":"${ZONE}"`, "settings.cpctl/service-claims.x: ${ZONE} is a placeholder"},
		{hardcodedClaimMapper, `"claim.name":"realm_access.roles","claim.value":"admin"`, "decision client/acme/a: mapper m: "},
		{realmRoleMapper, `"claim.name":"groups"`, lost + "groups"},
		{"script-custom.js", `"a":"b"`, lost + "m"},
	} {
		wantParts(t, c.config, describeInKeycloakMode(realmWith(asService+withMapper(c.kind, c.config), account, "")), c.want, usual)
	}
}

func TestKeycloakServiceGetsClaimsOnlyFromScopesThatItAlwaysHad(t *testing.T) {
	scope := `,"clientScopes":[{"name":"pay"` + withMapper(hardcodedClaimMapper, `"claim.name":"limit","claim.value":"high"`) +
		`}],"scopeMappings":[{"clientScope":"pay","roles":["admin"]}]`
	const always, admin, claim = asService + `,"defaultClientScopes":["pay"]`, `,"realmRoles":["admin"]`, `"limit":"high"`
	wantParts(t, "default", describeInKeycloakMode(realmWith(always, admin, scope)), claim)
	wantParts(t, "no role", describeInKeycloakMode(realmWith(always, "", scope)), "!"+claim)
	wantParts(t, "no flag", describe(convert("", realmWith(always, admin, scope))), "!"+claim)
	wantParts(t, "optional", describeInKeycloakMode(realmWith(asService+`,"optionalClientScopes":["pay"]`, admin, scope)),
		"!"+claim, "action client/acme/a: scope pay: if the service requests")
	const onlyUserinfo = `,"protocolMappers":[{"protocolMapper":"oidc-hardcoded-claim-mapper","config":{"claim.name":"limit","claim.value":"high","userinfo.token.claim":"true"}}]`
	wantParts(t, "userinfo", describeInKeycloakMode(realmWith(asService+onlyUserinfo, "", "")), "!"+claim)
}

func TestKeycloakScopesStayWithheldIfRolesAreInvalid(t *testing.T) {
	realm := realmWith(asService+asApplication+`,"defaultClientScopes":["pay","bad name"]`, `,"clientRoles":{"reset_password":["x"]}`,
		`,"scopeMappings":[{"clientScope":"pay","roles":["admin"]},{"clientScope":"bad name","roles":["admin"]}]`)
	wantParts(t, realm, describeInKeycloakMode(realm), `{"withheld_scopes":["pay"]}`, "decision client/acme/a: settings.cpctl/keycloak: it is incomplete")
}

func TestKeycloakAudiencesFromRoles(t *testing.T) {
	const derived, action = `"cpctl/role-audiences":true`, "action client/acme/a: audience"
	const mapped = `,"clientScopeMappings":{"hr":[{"client":"a","roles":["view"]}]}`
	for client, want := range map[string][]string{
		asApplication: {derived, `!"audience"`, "!" + action},
		asService:     {derived, `"audience":["hr"]`, "!audience hr"},

		asApplication + `,"fullScopeAllowed":false`:                                                      {derived, `"cpctl/visible-roles":{"client_roles":{"hr":["view"]}`, "!" + action},
		asApplication + `,"defaultClientScopes":["email"]`:                                               {"!" + derived, "!" + action},
		asApplication + `,"defaultClientScopes":["email"]` + withMapper(audienceResolveMapper, `"a":""`): {derived, action + ": tokens lose"},
		asService + `,"fullScopeAllowed":false`:                                                          {derived, `"audience":["hr"]`, "!visible-roles", "!" + action},
	} {
		wantParts(t, client, describeInKeycloakMode(realmWith(client, `,"clientRoles":{"hr":["view"]}`, mapped)), append(want, "!login.restrict")...)
	}
	wantParts(t, "no flag", describe(convert("", realmWith(asApplication, "", ""))), "!"+derived, "!login.restrict", "has roles: a, account, hr")
}

func TestKeycloakReportNamesMappersThatNoLongerApply(t *testing.T) {
	const changedRoles = "decision client/acme/a: mapper m: it renamed or added roles"
	for client, want := range map[string]string{
		asService + withMapper(roleNameMapper, `"role":"admin","new.role.name":"viewer"`):                                        changedRoles,
		asApplication + withMapper(hardcodedRoleMapper, `"role":"admin"`):                                                        changedRoles,
		asService + withMapper(realmRoleMapper, `"claim.name":"realm_access.roles","usermodel.realmRoleMapping.rolePrefix":"x"`): changedRoles,
		asApplication + withMapper(realmRoleMapper, `"claim.name":"realm_access.roles"`):                                         "!" + changedRoles,
		asApplication + withMapper(realmRoleMapper, `"claim.name":"realm_access.roles","id.token.claim":"true"`):                 "ID tokens no longer have realm_access.roles",
		asApplication + withMapper(groupMapper, `"claim.name":"teams"`):                                                          "a scope lists them: teams",
		asApplication + withMapper(audienceMapper, `"included.custom.audience":"hr","id.token.claim":"true"`):                    "action client/acme/a: audience hr: ID tokens",
	} {
		wantParts(t, client, describeInKeycloakMode(realmWith(client, "", "")), want)
	}
	scope := `,"clientScopes":[{"name":"pay"` + withMapper(audienceMapper, `"included.custom.audience":"bank"`) + `}]`
	wantParts(t, scope, describeInKeycloakMode(realmWith(asService+`,"optionalClientScopes":["pay"]`, "", scope)),
		"action client/acme/a: scope pay: this optional scope added the audience bank")
}

func TestKeycloakReportNamesCallersOfTheAdminAPI(t *testing.T) {
	const note = "action client/acme/a: service account: it has roles for Keycloak's admin API"
	for api, want := range map[string]string{"realm-management": note, "hr-realm": "!" + note} {
		wantParts(t, api, describeInKeycloakMode(realmWith(asService, `,"clientRoles":{"`+api+`":["view-users"]}`, "")), want)
	}
}

func TestKeycloakReportNamesScopesThatShareAClaim(t *testing.T) {
	const note = "decision tenant/acme: claim groups: the scopes `jwt teams`"
	for kind, want := range map[string]string{realmRoleMapper: note, groupMapper: "!" + note} {
		scopes := `,"clientScopes":[{"name":"teams"` + withMapper(groupMapper, `"claim.name":"groups"`) +
			`},{"name":"jwt"` + withMapper(kind, `"claim.name":"groups","id.token.claim":"true"`) + `}]`
		wantParts(t, kind, describeInKeycloakMode(realmWith(asApplication, "", scopes)), want)
	}
}
