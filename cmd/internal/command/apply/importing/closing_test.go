package importing

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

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
	uaaExport = `{"oauth":{"clients":{"a":{"secret":"s","authorized-grant-types":"authorization_code,client_credentials",
		"redirect-uri":"https://a.example/cb"%s}}}}`
)

func convertClientA(t *testing.T, export string, restrictions ...store.Restriction) *Object {
	t.Helper()
	options := Options{Tenant: "acme", Now: now, Restrictions: func(string) []store.Restriction { return restrictions }}
	r, err := Convert([]File{{Name: "export.json", Documents: []json.RawMessage{[]byte(export)}}}, options)
	require.NoError(t, err)
	a := r.byName["client/acme/a"]
	require.Empty(t, a.Rejected)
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
