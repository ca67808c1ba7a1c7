package convert

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

func describeInKeycloakMode(documents ...string) string {
	var files []File
	for _, document := range documents {
		files = append(files, File{Name: "export.json", Documents: []json.RawMessage{[]byte(document)}})
	}
	return describe(Convert(files, Options{Tenant: "acme", KeycloakMode: true, Now: now}))
}

func TestKeycloakServicesKeepTheirLimits(t *testing.T) {
	const realm = `{"realm":"r",
		"roles":{"realm":[{"name":"clerk"},{"name":"lead","composites":{"realm":["clerk","lead"],"client":{"hr":["view"]}}}],"client":{"hr":[{"name":"view"}]}},
		"groups":[{"name":"staff","realmRoles":["clerk"],"subGroups":[{"name":"bots"}]}],
		"scopeMappings":[{"clientScope":"pay","roles":["clerk"]}],
		"clients":[{"clientId":"a","secret":"s","serviceAccountsEnabled":true,"defaultClientScopes":["roles","pay"]%s}]}`
	const users = `{"realm":"r","users":[{"serviceAccountClientId":"a",%s}]}`
	const login, kept, decision = `,"redirectUris":["https://a.example/cb"]`, `"default_scopes":["roles","pay"]`, "decision client/acme/a: service account: "
	for _, c := range []struct {
		client, account string
		want            []string
	}{
		{"", `"enabled":false`, []string{`"enabled":false`}},
		{login, `"enabled":false`, []string{`"grant_types":["authorization_code","refresh_token"]`, `!"enabled":false`}},
		{"", `"enabled":true`, []string{`"scopes":["openid","roles"]`, `"default_scopes":["roles"]`, "!" + decision}},
		{login, `"enabled":true`, []string{`"withheld_scopes":["pay"]`}},
		{"", `"enabled":true,"groups":["/staff/bots"]`, []string{kept, `{"realm_roles":["clerk"]}`, "!" + decision}},
		{"", `"enabled":true,"groups":["/unknown"]`, []string{kept, `"withheld_scopes":["pay"]`, "the input does not show whether it had the roles for the scopes `pay`"}},
		{"", `"enabled":true,"realmRoles":["lead"]`, []string{kept, `{"realm_roles":["clerk","lead"],"client_roles":{"hr":["view"]}}`, `"audience":["hr"]`}},
		{login, `"enabled":true,"realmRoles":["lead"]`, []string{`!"audience"`, `!{"resource"`}},
		{`,"fullScopeAllowed":false`, `"enabled":true,"realmRoles":["lead"]`, []string{`{"realm_roles":["clerk"]}`, `!"audience"`}},
		{`,"consentRequired":true`, `"enabled":true,"realmRoles":["lead"]`, []string{`{"realm_roles":["clerk"]}`}},
	} {
		wantParts(t, c.client+" "+c.account, describeInKeycloakMode(fmt.Sprintf(realm, c.client), fmt.Sprintf(users, c.account)), c.want...)
	}
	wantParts(t, "no users", describe(convert("", fmt.Sprintf(realm, ""))), decision+"not in the input", `"withheld_scopes":["pay"]`)
	wantParts(t, "no flag", describe(convert("", fmt.Sprintf(realm, ""), fmt.Sprintf(users, `"enabled":true,"realmRoles":["other"]`))),
		`"default_scopes":["roles"]`, `!"settings"`, "action tenant/acme: Keycloak mode: import with `--keycloak-mode`")
}

func TestKeycloakClientWithoutFullScopeGetsItsVisibleRoles(t *testing.T) {
	const (
		realm = `{"realm":"r",%s
			"scopeMappings":[{"client":"a","roles":["lead"]},{"clientScope":"pay","roles":["clerk","boss"]}],
			"clients":[{"clientId":"a","redirectUris":["https://a.example/cb"],"fullScopeAllowed":false,%s}]}`
		roles = `"roles":{"realm":[{"name":"clerk"},{"name":"boss"},{"name":"lead","composites":{"realm":["clerk"]}}],
			"client":{"a":[{"name":"own","composites":{"client":{"hr":["view"]}}}]}},`
		scopes  = `"defaultClientScopes":["roles"],"optionalClientScopes":["pay","microprofile-jwt"]`
		visible = `"cpctl/visible-roles":{"realm_roles":["clerk","lead"],"client_roles":{"hr":["view"]},` +
			`"scopes":{"microprofile-jwt":{"claims":{"groups":"realm_access.roles"}},"pay":{"realm_roles":["boss"]}}}`
		disabled = `"enabled":false`
	)
	complete := fmt.Sprintf(realm, roles, scopes)
	wantParts(t, "Keycloak mode", describeInKeycloakMode(complete), visible, "!"+disabled, "!fullScopeAllowed")
	wantParts(t, "no flag", describe(convert("", complete)), visible, "!"+disabled)
	wantParts(t, "no definitions", describeInKeycloakMode(fmt.Sprintf(realm, "", scopes)), disabled, "does not define the roles")
	wantParts(t, "no roles in tokens", describeInKeycloakMode(fmt.Sprintf(realm, "", `"defaultClientScopes":["email"]`)), "!"+disabled)

	unstorable := strings.Replace(complete, `{"hr":["view"]}`, `{"reset_password":["view"]}`, 1)
	wantParts(t, "an invalid setting", describeInKeycloakMode(unstorable), disabled, "it is incomplete")
}

func TestKeycloakReportNamesWhatWidens(t *testing.T) {
	const realm = `{"realm":"r","clients":[{"clientId":"a"}],"defaultRole":{"name":"everyone"},
		"users":[{"enabled":false,"realmRoles":["everyone"],"federatedIdentities":[{"identityProvider":"corp"}]},{"enabled":true,"realmRoles":["x"]},
			{"enabled":true,"realmRoles":["x"]},{"enabled":true,"federationLink":"ldap","clientRoles":{"a":["x"]}},{"serviceAccountClientId":"a"}],
		"clientScopes":[{"name":"pay","attributes":{"include.in.token.scope":"false"}},
			{"name":"email","protocolMappers":[{"config":{"claim.name":"email","id.token.claim":"true"}}]},
			{"name":"roles","attributes":{"include.in.token.scope":"false"},"protocolMappers":[
				{"config":{"claim.name":"realm_access.roles","access.token.claim":"true"}},
				{"config":{"claim.name":"teams","access.token.claim":"true","id.token.claim":"true"}}]}]}`
	const decision = "decision tenant/acme: "
	wantParts(t, "no flag", describe(convert("", realm)), decision+"people: the realm has 4 (1 disabled, 2 local, 3 with roles",
		decision+"scope pay: access tokens did not list", decision+"scope email: access tokens now also have email;",
		decision+"scope roles: ID tokens now also have realm_access.roles;", "!scope roles: access tokens")
	wantParts(t, "flag", describeInKeycloakMode(realm), `"settings":{"cpctl/keycloak":true}`, "ID tokens no longer have teams;",
		"!ID tokens now also", "!endpoints", "!--keycloak-mode", "!refresh tokens:")
	wantParts(t, "Dex", describeInKeycloakMode(`{"staticClients":[{"id":"a"}]}`), "needs an export of Keycloak")
}

func TestReportCoversEndpointsAndAPIs(t *testing.T) {
	for _, f := range formats() {
		if f.ChangedEndpoints == "" {
			t.Errorf("%s lacks ChangedEndpoints", f.Title)
		}
	}
	const reported = "action tenant/acme: client/acme/a: if this is an API that introspects"
	for document, want := range map[string][]string{
		`{"clientId":"a","secret":"s","standardFlowEnabled":false}`:                                  {`"grant_types":[]`, "action client/acme/a: grant_types: "},
		`{"clientId":"a","standardFlowEnabled":false}`:                                               {reported},
		`{"clientId":"a","secret":"s","bearerOnly":true}`:                                            {reported},
		`{"clientId":"a","secret":"s","standardFlowEnabled":false,"directAccessGrantsEnabled":true}`: {"rejected=directAccessGrantsEnabled"},
		`{"clientId":"a","secret":"s","attributes":{"standard.token.exchange.enabled":"true"}}`:      {"action client/acme/a: scopes: an exchange grants only"},
		`{"client_id":"a","scope":"openid email read","redirect_uris":["https://a.example/cb"]}`: {
			"action tenant/acme: endpoints: /.well-known/jwks.json", "decision tenant/acme: people: ", "decision client/acme/a: access tokens: APIs now see the claims of the scopes `email`,"},
	} {
		wantParts(t, document, describe(convert("", document)), want...)
	}
}

func TestKeycloakReportNamesAnAudienceThatRequiredARole(t *testing.T) {
	const realm = `{"realm":"r","roles":{"realm":[{"name":"clerk"}]},"scopeMappings":[{"clientScope":"pay","roles":["clerk"]}],
		"clientScopes":[{"name":"pay","protocolMappers":[{"protocolMapper":"oidc-audience-mapper","config":{"included.custom.audience":"bank","access.token.claim":"true"}}]}],
		"clients":[{"clientId":"a","secret":"s","defaultClientScopes":["pay"],%s}],
		"users":[{"serviceAccountClientId":"a","enabled":true,"realmRoles":[%q]}]}`
	const service, login = `"serviceAccountsEnabled":true`, `"redirectUris":["https://a.example/cb"]`
	const decision = "decision client/acme/a: audience bank: "
	wantParts(t, "a service without the role", describeInKeycloakMode(fmt.Sprintf(realm, service, "other")), "audience bank: it came from a scope", `!"audience":`)
	wantParts(t, "a service with the role", describeInKeycloakMode(fmt.Sprintf(realm, service, "clerk")), "!"+decision, `"audience":["bank"]`)
	wantParts(t, "people", describeInKeycloakMode(fmt.Sprintf(realm, login, "clerk")), decision, "own ID", `{"resource":"bank","allow":[{"realm_access.roles":"clerk"}]}`)
}

func TestKeycloakReportNamesADefaultRoleThatSomeoneLacks(t *testing.T) {
	const realm = `{"realm":"r","clients":[{"clientId":"a"}],"defaultRole":{"name":"everyone"},
		"roles":{"realm":[{"name":"everyone","composites":{"realm":["staff","offline_access"]}}]},
		"scopeMappings":[{"clientScope":"pay","roles":["staff"]},{"clientScope":"offline_access","roles":["offline_access"]}],
		"users":[{"enabled":false},{"enabled":true,"realmRoles":[%q]}]}`
	wantParts(t, "everyone has it", describeInKeycloakMode(fmt.Sprintf(realm, "everyone")), "!only users with")
	wantParts(t, "a guest", describeInKeycloakMode(fmt.Sprintf(realm, "guest")), "decision tenant/acme: scope pay: only users with the role staff",
		"decision tenant/acme: scope offline_access: ", "the others then get no refresh tokens")
}

func TestKeycloakReportCoversTheScopesOfANewRealm(t *testing.T) {
	const realm, decision = `{"realm":"r","clients":[{"clientId":"a","redirectUris":["https://a.example/cb"]}]}`, "decision tenant/acme: scope roles: ID tokens now also have"
	wantParts(t, "no flag", describe(convert("", realm)), decision)
	wantParts(t, "flag", describeInKeycloakMode(realm), "!"+decision)
}

func TestMetadataCannotGiveAClientRoles(t *testing.T) {
	const client = `{"client_id":"a","client_secret":"s","grant_types":["client_credentials"],"metadata":{"team":"x","cpctl/role-audiences":true,"cpctl/service-claims":{"a":1},"cpctl/keycloak":{"realm_roles":["admin"]}}}`
	wantParts(t, client, describe(convert("hydra", client)), `"settings":{"team":"x"}`, "reserved")
}

func TestKeycloakClientIsClosedIfItsRolesCannotBeFiltered(t *testing.T) {
	roleMapper := func(kind, claim, config string) string {
		return fmt.Sprintf(`{"protocolMapper":%q,"config":{"claim.name":%q%s}}`, kind, claim, config)
	}
	const (
		realm = `{"realm":"r","roles":{"realm":[{"name":"admin"}],"client":{"a":[{"name":"editor"}]}},
			"clientScopes":[{"name":"app","protocolMappers":[%s]},{"name":"microprofile-jwt","protocolMappers":[%s]}],
			"clients":[{"clientId":"a","redirectUris":["https://a.example/cb"],"fullScopeAllowed":%t,
				"defaultClientScopes":["app"],"optionalClientScopes":["microprofile-jwt"],"protocolMappers":[%s]}]}`
		ofA, prefix = `,"usermodel.clientRoleMapping.clientId":"a"`, `,"usermodel.realmRoleMapping.rolePrefix":"ROLE_"`
		standard    = "realm_access.roles"
	)
	ofRealm, ofClient := roleMapper(realmRoleMapper, "roles", ""), roleMapper(clientRoleMapper, "roles", ofA)
	builtIn := roleMapper(realmRoleMapper, standard, "") + "," + roleMapper(clientRoleMapper, "resource_access.${client_id}.roles", "")
	for name, c := range map[string]struct{ ofScope, own, closedBy string }{
		"the built-in mappers":            {builtIn, roleMapper(clientRoleMapper, "resource_access.a.roles", ofA), ""},
		"a plain copy":                    {ofRealm, "", ""},
		"a plain copy, twice":             {ofRealm, ofRealm, ""},
		"a list for each client":          {roleMapper(clientRoleMapper, "apps.${client_id}.roles", ""), "", ""},
		"a claim for each mapper":         {ofRealm + "," + roleMapper(clientRoleMapper, "roles2", ofA), "", ""},
		"the claim of microprofile-jwt":   {roleMapper(clientRoleMapper, "groups", ofA), "", ""},
		"a claim that no scope passes on": {builtIn, ofRealm + "," + ofClient, ""},
		"realm roles, then client roles":  {ofRealm + "," + ofClient, "", "roles"},
		"client roles, then realm roles":  {ofClient + "," + ofRealm, "", "roles"},
		"the roles of all clients":        {roleMapper(clientRoleMapper, "roles", ""), "", "roles"},
		"a prefix":                        {roleMapper(realmRoleMapper, "roles", prefix), "", "roles"},
		"the client's own mapper":         {ofRealm, ofClient, "roles"},
		"its own mapper for realm roles":  {ofClient, ofRealm, "roles"},
		"client roles among realm roles":  {builtIn + "," + roleMapper(clientRoleMapper, standard, ofA), "", standard},
		"the same, by its own mapper":     {builtIn, roleMapper(clientRoleMapper, standard, ofA), standard},
		"realm roles among client roles":  {builtIn, roleMapper(realmRoleMapper, "resource_access.a.roles", ""), "resource_access.a.roles"},
		"a prefix in the standard claim":  {roleMapper(realmRoleMapper, standard, prefix), "", standard},
		"that prefix, by its own mapper":  {builtIn, roleMapper(realmRoleMapper, standard, prefix), ""},
	} {
		export := func(fullScope bool) string {
			return fmt.Sprintf(realm, c.ofScope, roleMapper(realmRoleMapper, "groups", ""), fullScope, c.own)
		}
		want := []string{`!"enabled":false`}
		if c.closedBy != "" {
			want = []string{`"enabled":false`, "decision client/acme/a: fullScopeAllowed: ", "roles in `" + c.closedBy + "`", "give each mapper its own claim"}
		}
		wantParts(t, name, describeInKeycloakMode(export(false)), want...)
		wantParts(t, name+", with full scope", describeInKeycloakMode(export(true)), `!"enabled":false`)
	}

	edited := roleMapper(clientRoleMapper, "groups", ofA) + "," + roleMapper(realmRoleMapper, "groups", "")
	wantParts(t, "an edited microprofile-jwt", describeInKeycloakMode(fmt.Sprintf(realm, builtIn, edited, false, "")), `"enabled":false`, "roles in `groups`")
	wantParts(t, "its claim renamed", describeInKeycloakMode(fmt.Sprintf(realm, ofClient, ofRealm, false, "")), `"enabled":false`, "roles in `roles`")

	// A placeholder may turn a separate claim into a shared one.
	separate := fmt.Sprintf(realm, ofRealm, "", false, roleMapper(clientRoleMapper, "own", ofA))
	for _, value := range []string{`"own"`, `"roles"}`, `"` + clientRoleMapper, `"` + realmRoleMapper} {
		export := strings.Replace(separate, value, `"##X##`+value[1:], 1)
		wantParts(t, value, describeInKeycloakMode(export), `"enabled":false`, "the import cannot tell who had access")
	}
}

func TestKeycloakReportSaysWhereRenamedRolesComeFrom(t *testing.T) {
	scope := `,"clientScopes":[{"name":"roles"` + withMapper(realmRoleMapper, `"claim.name":"realm_access.roles","usermodel.realmRoleMapping.rolePrefix":"x"`) + `}]`
	const scopes, ofPeople, ofService = `,"defaultClientScopes":["roles"]`, "people have the roles that the SSO sends", "the service has its roles as they are assigned"
	wantParts(t, "people", describeInKeycloakMode(realmWith(asApplication+scopes, "", scope)), ofPeople, "!"+ofService)
	wantParts(t, "a service", describeInKeycloakMode(realmWith(asService+scopes, "", scope)), ofService, "!"+ofPeople)
}

func TestKeycloakReportNamesMissingBuiltInScopes(t *testing.T) {
	const note = "action tenant/acme: clientScopes: "
	for scopes, want := range map[string][]string{
		``:                                    {"!" + note},
		`,"clientScopes":[{"name":"orders"}]`: {note + "it lacks the built-in scopes `profile email roles`", "keycloak-config-cli"},
		`,"clientScopes":[{"name":"profile"},{"name":"email"}]`:                  {note + "it lacks the built-in scopes `roles`"},
		`,"clientScopes":[{"name":"profile"},{"name":"email"},{"name":"roles"}]`: {"!" + note},
	} {
		wantParts(t, scopes, describeInKeycloakMode(realmWith(asApplication, "", scopes)), want...)
	}
}
