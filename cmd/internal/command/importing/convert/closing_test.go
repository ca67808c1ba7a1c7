package convert

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/cmd/internal/command/importing/rules"
	"github.com/cpctl/cpctl/pkg/store"
)

// Each of these exports has the client a, to which people log in. %s stands for further fields.
const (
	autheliaExport = `{"identity_providers":{"oidc":{"clients":[{"client_id":"a","redirect_uris":["https://a.example/cb"]%s}],"authorization_policies":{
		"editors":{"default_policy":"deny","rules":[{"policy":"one_factor","subject":"group:editors"}]},
		"staff":{"default_policy":"one_factor","rules":[{"policy":"deny","subject":"group:temps"}]},
		"everyone":{"default_policy":"two_factor","rules":[{"policy":"one_factor","subject":"group:editors"}]}}}}}`
	auth0Export = `{"clients":[{"client_id":"a","name":"A","app_type":"regular_web","callbacks":["https://a.example/cb"],
		"grant_types":["authorization_code","client_credentials"]}]%s}`
	keycloakExport = `{"realm":"r","authenticationFlows":[{"alias":"browser","id":"usual"}],"browserFlow":"browser",
		"scopeMappings":[{"clientScope":"pay","roles":["clerk"]}],
		"clientScopes":[{"name":"read"},{"name":"pay","protocolMappers":[{"name":"m","protocolMapper":"oidc-audience-mapper",
			"config":{"included.custom.audience":"bank","access.token.claim":"true"}}]}],
		"clients":[{"clientId":"a","redirectUris":["https://a.example/cb"]%s}]}`
	oktaExport = `{"values":{"root_module":{"resources":[{"type":"okta_app_oauth","values":{"client_id":"a","label":"A","type":"web",
		"grant_types":["authorization_code"],"redirect_uris":["https://a.example/cb"]%s}}]}}}`
	oktaAPIExport = `{"signOnMode":"OPENID_CONNECT","label":"A","credentials":{"oauthClient":{"client_id":"a"}},"settings":{
		"oauthClient":{"application_type":"web","grant_types":["authorization_code"],"redirect_uris":["https://a.example/cb"]}%s}}`
	zitadelExport = `{"values":{"root_module":{"resources":[{"type":"zitadel_application_oidc","values":{"client_id":"a","project_id":"1",
		"app_type":"OIDC_APP_TYPE_WEB","redirect_uris":["https://a.example/cb"]}}],"child_modules":[{"resources":[
		{"type":"zitadel_project","values":{"id":"2","project_role_check":true}},{"type":"zitadel_project","values":{"id":"1"%s}}]}]}}}`
	uaaExport = `{"oauth":{"clients":{"a":{"secret":"s","authorized-grant-types":"authorization_code,client_credentials",
		"redirect-uri":"https://a.example/cb"%s}}}}`
)

// convertClientA returns the client a of an export. It also checks that no placeholder in that export would open anything.
func convertClientA(t *testing.T, export string, restrictions ...store.Restriction) *Object {
	t.Helper()
	options := Options{Tenant: "acme", Now: now, Restrictions: func(string) []store.Restriction { return restrictions }}
	r, err := Convert([]File{{Name: "export.json", Documents: []json.RawMessage{[]byte(export)}}}, options)
	require.NoError(t, err)
	a := r.byName["client/acme/a"]
	require.Empty(t, a.Rejected)
	checkPlaceholders(t, export, options, r)
	return a
}

func TestClosingDisablesAClientThatWasLimited(t *testing.T) {
	const (
		open            = "open"
		untilRestricted = "disabled until it is restricted"
		disabled        = "disabled"
	)
	for name, c := range map[string]struct{ export, fields, want string }{
		"Authelia's default":             {autheliaExport, ``, open},
		"a policy that admits everyone":  {autheliaExport, `,"authorization_policy":"everyone"`, open},
		"a policy for one group":         {autheliaExport, `,"authorization_policy":"editors"`, untilRestricted},
		"a policy that denies one group": {autheliaExport, `,"authorization_policy":"staff"`, untilRestricted},
		"an unknown policy":              {autheliaExport, `,"authorization_policy":"other"`, untilRestricted},
		"all connections":                {auth0Export, `,"connections":[{"name":"x","enabled_clients":["A"]},{"name":"y","enabled_clients":[]}]`, open},
		"one of two connections":         {auth0Export, `,"connections":[{"name":"x","enabled_clients":["a"]},{"name":"y","enabled_clients":["b"]}]`, untilRestricted},
		"the realm's own flow":           {keycloakExport, `,"authenticationFlowBindingOverrides":{"browser":"usual","direct_grant":"other"}`, open},
		"another flow":                   {keycloakExport, `,"authenticationFlowBindingOverrides":{"browser":"other"}`, untilRestricted},
		"a minimum acr":                  {keycloakExport, `,"attributes":{"minimum.acr.value":"gold"}`, untilRestricted},
		"assigned users":                 {oktaExport, ``, untilRestricted},
		"all users, from anywhere":       {oktaExport, `,"implicit_assignment":true,"network":[{"connection":"ANYWHERE"}]`, open},
		"one network":                    {oktaExport, `,"implicit_assignment":true,"network":[{"connection":"ZONE","include":["office"]}]`, disabled},
		"assigned users in Okta's API":   {oktaAPIExport, `,"implicitAssignment":false`, untilRestricted},
		"all users in Okta's API":        {oktaAPIExport, `,"implicitAssignment":true`, open},
		"a project without checks":       {zitadelExport, `,"project_role_check":false`, open},
		"a project that checks roles":    {zitadelExport, `,"project_role_check":true`, untilRestricted},
		"a project that checks grants":   {zitadelExport, `,"has_project_check":true`, untilRestricted},
		"a service with users":           {uaaExport, ``, open},
		"required groups":                {uaaExport, `,"required_user_groups":["staff"]`, untilRestricted},
	} {
		t.Run(name, func(t *testing.T) {
			isDisabled := func(restricted string) bool {
				var client struct {
					Enabled     *bool
					Annotations map[string]string
				}
				a := convertClientA(t, fmt.Sprintf(c.export, c.fields), store.Restriction{Client: restricted})
				require.NoError(t, json.Unmarshal(a.Manifest, &client))
				assert.Equal(t, client.Enabled != nil, client.Annotations["import.disabled"] != "", "whether it has the annotation")
				assert.False(t, a.DisabledAtSource())
				return client.Enabled != nil && !*client.Enabled
			}
			assert.Equal(t, c.want != open, isDisabled("other"), "disabled without a restriction")
			assert.Equal(t, c.want == disabled, isDisabled("a"), "disabled with a restriction")
		})
	}
}

func TestClosingRemovesAScopeThatWasLimited(t *testing.T) {
	const grant = `,"clientGrants":[{"client_id":"a","audience":"api","scope":["pay"]}],"resourceServers":[{"identifier":"api","scopes":[{"value":"pay"}],"enforce_policies":%t}]`
	for name, export := range map[string]string{
		"Auth0":    fmt.Sprintf(auth0Export, fmt.Sprintf(grant, true)),
		"Keycloak": fmt.Sprintf(keycloakExport, `,"defaultClientScopes":["read"],"optionalClientScopes":["pay"]`),
		"UAA":      fmt.Sprintf(uaaExport, `,"scope":"openid,profile,pay"`),
	} {
		closed := convertClientA(t, export)
		assert.Equal(t, []string{"scope pay"}, closed.Closed, name)
		assert.NotContains(t, closed.list("scopes"), "pay", name)
		assert.Contains(t, closed.list("scopes"), "openid", name)
		assert.Contains(t, convertClientA(t, export, store.Restriction{Scope: "pay"}).list("scopes"), "pay", name)
	}
	assert.Empty(t, convertClientA(t, fmt.Sprintf(auth0Export, fmt.Sprintf(grant, false))).Closed, "an API without roles")
}

// Without default scopes, a request that names no scope would get all the others.
func TestClosingADefaultScopeOpensNoOther(t *testing.T) {
	export := fmt.Sprintf(keycloakExport, `,"defaultClientScopes":["pay"],"optionalClientScopes":["read"]`)
	a := convertClientA(t, export)
	assert.Equal(t, []string{"openid"}, a.list("default_scopes"))
	assert.Equal(t, []string{"scope pay", "resource bank"}, a.Closed)
	assert.Empty(t, a.list("audience"))
	assert.Equal(t, []string{"bank"}, convertClientA(t, export, store.Restriction{Resource: "bank"}).list("audience"))
}

func TestClosingWithholdsTheScopesOfUsersFromAService(t *testing.T) {
	for _, export := range []string{
		fmt.Sprintf(uaaExport, `,"scope":"pay,read","authorities":"read"`),
		fmt.Sprintf(auth0Export, `,"clientGrants":[{"client_id":"a","audience":"api","scope":["pay","read"],"subject_type":"user"},
			{"client_id":"a","audience":"api","scope":["read"]}]`),
	} {
		a := convertClientA(t, export, store.Restriction{Scope: "pay"}, store.Restriction{Scope: "read"})
		assert.Regexp(t, `"withheld_scopes":[^]]*"pay"`, string(a.Manifest))
		assert.NotRegexp(t, `"withheld_scopes":[^]]*"read"`, string(a.Manifest))
	}
}

// Validation would drop all settings of a client that withholds a scope which the tenant lacks.
func TestClosingWithholdsOnlyImportedScopes(t *testing.T) {
	a := convertClientA(t, `{"realm":"r","clientScopes":[{"name":"pay"},{"name":"old","protocol":"saml"}],
		"scopeMappings":[{"clientScope":"pay","roles":["clerk"]},{"clientScope":"old","roles":["clerk"]}],
		"clients":[{"clientId":"a","secret":"s","serviceAccountsEnabled":true,"standardFlowEnabled":false,"defaultClientScopes":["pay","old"]}]}`)
	assert.Contains(t, string(a.Manifest), `"withheld_scopes":["pay"]`)
}

func TestClosingJudgesASecondFactorAgainstTheOtherClients(t *testing.T) {
	const (
		authelia = `{"identity_providers":{"oidc":{"clients":[{"client_id":"a","redirect_uris":["https://a.example/cb"]%s},
			{"client_id":"b","redirect_uris":["https://b.example/cb"]%s}],"authorization_policies":{
			"unspecified":{"rules":[{"subject":"group:editors"}]},
			"admins":{"default_policy":"one_factor","rules":[{"policy":"two_factor","subject":"group:admins"}]},
			"guests":{"default_policy":"one_factor","rules":[{"policy":"two_factor","subject":"group:guests"}]}}}}}`
		dex = `{"mfa":{"defaultMFAChain":["totp"]},"staticClients":[{"id":"a","secret":"s","redirectURIs":["https://a.example/cb"]%s},
			{"id":"b","secret":"s","redirectURIs":["https://b.example/cb"]%s}]}`
	)
	policy := func(name string) string { return `,"authorization_policy":"` + name + `"` }
	one, two := policy("one_factor"), policy("two_factor")
	for name, c := range map[string]struct {
		export, a, b string
		closed       bool
	}{
		"only this client":           {authelia, two, one, true},
		"only this one, by default":  {authelia, "", one, true},
		"only this one, by a policy": {authelia, policy("unspecified"), one, true},
		"only the other client":      {authelia, one, two, false},
		"both":                       {authelia, two, "", false},
		"the other is a service":     {authelia, two, one + `,"grant_types":["client_credentials"]`, false},
		"some users, and none":       {authelia, policy("admins"), one, true},
		"some users, and the same":   {authelia, policy("admins"), policy("admins"), false},
		"some users, and others":     {authelia, policy("admins"), policy("guests"), true},
		"some users, and all":        {authelia, policy("admins"), two, false},
		"all users, and some":        {authelia, two, policy("admins"), true},
		"Dex's default for both":     {dex, "", "", false},
		"Dex exempts the other":      {dex, "", `,"mfaChain":[]`, true},
		"Dex exempts this one":       {dex, `,"mfaChain":[]`, "", false},
	} {
		export := fmt.Sprintf(c.export, c.a, c.b)
		assert.Equal(t, c.closed, slices.Contains(convertClientA(t, export).Closed, closedClient), name)
		assert.Empty(t, convertClientA(t, export, store.Restriction{Client: "a"}).Closed, "%s, with a restriction", name)
	}
}

func TestClosingKeepsAnAuth0ClientsOwnScopesFromUsers(t *testing.T) {
	const fields = `,"resourceServers":[{"identifier":"api","subject_type_authorization":{"user":{"policy":%q}}}],
		"clientGrants":[{"client_id":"a","audience":"api","scope":["read","refund"]}%s]`
	const forUsers = `,{"client_id":"a","audience":"api","scope":["read"],"subject_type":"user"}`
	everything := []string{"scope read", "scope refund", "resource api"}
	for _, c := range []struct {
		policy, grant string
		closed        []string
	}{
		{"allow_all", "", nil},
		{"require_client_grant", "", everything},
		{"require_client_grant", forUsers, []string{"scope refund"}},
		{"deny_all", forUsers, everything},
	} {
		export := fmt.Sprintf(auth0Export, fmt.Sprintf(fields, c.policy, c.grant))
		assert.Equal(t, c.closed, convertClientA(t, export).Closed, "%s %s", c.policy, c.grant)

		service := convertClientA(t, strings.Replace(export, `"authorization_code",`, "", 1))
		assert.Empty(t, service.Closed, "a service with %s %s", c.policy, c.grant)
		assert.Contains(t, service.list("scopes"), "refund")
	}
}

func TestClosingSparesTheDefaultGroupsOfUAA(t *testing.T) {
	const clients = `"clients":{"a":{"secret":"s","authorized-grant-types":"authorization_code","redirect-uri":"https://a.example/cb",
		"scope":"openid,cloud_controller.read,scim.userids,pay"}}`
	const listed = `,"user":{"authorities":["pay","scim.userids"]}`
	for export, closed := range map[string][]string{
		`{"oauth":{` + clients + `}}`:          {"scope pay"},
		`{"oauth":{` + clients + listed + `}}`: {"scope cloud_controller.read"},
		`{"uaa":{` + clients + `}}`:            {"scope scim.userids", "scope pay"},
		`{"uaa":{` + clients + listed + `}}`:   {"scope cloud_controller.read"},
	} {
		assert.Equal(t, closed, convertClientA(t, export).Closed, export)
	}
}

// affectedExamples has a case for each rule with [rules.Affected], by its field. The import closes some part of the
// client a if the %s in export is replaced with limited, and nothing if it is replaced with open.
var affectedExamples = map[string]struct{ export, open, limited string }{
	"clientGrants.organization_usage": {auth0API("non_interactive", `,"organization_usage":%s`, ``), `"allow"`, `"require"`},
	"resourceServers.subject_type_authorization.client.policy": {
		auth0API("non_interactive", ``, `,"subject_type_authorization":{"client":{"policy":%s}}`), `"require_client_grant"`, `"deny_all"`},
	"resourceServers.subject_type_authorization.user.policy": {
		auth0API("regular_web", ``, `,"subject_type_authorization":{"user":{"policy":%s}}`), `"allow_all"`, `"deny_all"`},
	"resourceServers.consent_policy":       {auth0API("regular_web", ``, `,"consent_policy":%s`), `null`, `"transactional-authorization-with-mfa"`},
	"resourceServers.authorization_policy": {auth0API("regular_web", ``, `,"authorization_policy":%s`), `null`, `{"policy_id":"p"}`},
	"resourceServers.enforce_policies":     {auth0API("regular_web", ``, `,"enforce_policies":%s`), `false`, `true`},
	"connections.enabled_clients":          {fmt.Sprintf(auth0Export, `,"connections":[{"enabled_clients":[%s]}]`), `"a"`, `"b"`},
	"databases.enabled_clients":            {fmt.Sprintf(auth0Export, `,"databases":[{"enabled_clients":[%s]}]`), `"a"`, `"b"`},

	"authorization_policy": {fmt.Sprintf(autheliaExport, `,"authorization_policy":%s`), `"one_factor"`, `"editors"`},
	"identity_providers.oidc.authorization_policies": {`{"identity_providers":{"oidc":{"authorization_policies":{"p":{"default_policy":%s}},
		"clients":[{"client_id":"a","redirect_uris":["https://a.example/cb"],"authorization_policy":"p"}]}}}`, `"one_factor"`, `"deny"`},

	"mfaChain": {`{"staticClients":[{"id":"a","redirectURIs":["https://a.example/cb"],"mfaChain":[%s]},{"id":"b"}]}`, ``, `"totp"`},
	"mfa.defaultMFAChain": {
		`{"mfa":{"defaultMFAChain":[%s]},"staticClients":[{"id":"a","redirectURIs":["https://a.example/cb"]},{"id":"b","mfaChain":[]}]}`, ``, `"totp"`},

	"authenticationFlowBindingOverrides": {fmt.Sprintf(keycloakExport, `,"authenticationFlowBindingOverrides":{"browser":%s}`), `"usual"`, `"other"`},
	"delete.clients":                     {`{"delete":{"clients":[%s]},"oauth":{"clients":{"a":{"secret":"s","authorized-grant-types":"client_credentials"}}}}`, `"b"`, `"a"`},
}

// auth0API returns an export in which the client a has a grant for an API. grant and api are further fields of those.
func auth0API(appType, grant, api string) string {
	return `{"clients":[{"client_id":"a","app_type":"` + appType + `","callbacks":["https://a.example/cb"]}],
		"clientGrants":[{"client_id":"a","audience":"api","scope":["pay"]` + grant + `}],
		"resourceServers":[{"identifier":"api","scopes":[{"value":"pay"}]` + api + `}]}`
}

// A lost restriction must not open anything by default, so each rule that reports one has to decide.
func TestClosingIsDecidedForEveryLostRestriction(t *testing.T) {
	for _, f := range rules.Formats() {
		for _, r := range slices.Concat(f.Server, f.Client, f.Scope) {
			closes, staysOpen := r.Closes != 0, r.StaysOpen != 0
			if r.Action != rules.Drop || r.Severity != rules.Decision {
				assert.False(t, closes || staysOpen, "%s %s: Closes and StaysOpen apply only to a Drop that is a Decision", f.Title, r.Field)
				continue
			}
			assert.True(t, closes != staysOpen, "%s %s: set either Closes or StaysOpen", f.Title, r.Field)
			if r.Closes != rules.Affected {
				continue
			}

			example, found := affectedExamples[r.Field]
			require.True(t, found, "%s %s: add a case to affectedExamples", f.Title, r.Field)
			isClosed := func(value string) bool {
				a := convertClientA(t, fmt.Sprintf(example.export, value))
				require.Equal(t, f.Title, a.format.Title, r.Field)
				return len(a.Closed) > 0 || a.DisabledAtSource()
			}
			assert.True(t, isClosed(example.limited), "%s = %s closes nothing", r.Field, example.limited)
			assert.False(t, isClosed(example.open), "%s = %s closes something", r.Field, example.open)
		}
	}
}
