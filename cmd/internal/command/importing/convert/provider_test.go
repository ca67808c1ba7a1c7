package convert

import (
	"encoding/json"
	"fmt"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/base/claims"
	"github.com/cpctl/cpctl/internal/login/loginrules"
	"github.com/cpctl/cpctl/pkg/reader"
	"github.com/cpctl/cpctl/pkg/store"
)

const autheliaWithPolicy = `{"identity_providers":{"oidc":{"authorization_policies":{"few":{"default_policy":%q,"rules":[%s]}},
	"clients":[{"client_id":"a","authorization_policy":"few"}]}}}`

// The printed entry is valid, and makes the provider decide as the old server did.
func TestReportPrintsWorkingRestrictions(t *testing.T) {
	for document, users := range map[string]map[string]bool{
		fmt.Sprintf(autheliaWithPolicy, "deny", `{"policy":"one_factor","subject":"group:wiki editors"},{"subject":["user:kim",["group:ops","user:lee"]]}`): {
			`{"groups":["wiki editors"]}`: true, `{"preferred_username":"kim"}`: true, `{"preferred_username":"lee","groups":["ops"]}`: true,
			`{"groups":["ops"]}`: false,
		},
		fmt.Sprintf(autheliaWithPolicy, "deny", `{"subject":[["group:x","group:y"],"group:z"]},{"subject":"group:x","networks":["10.0.0.0/8"]}`): {
			`{"groups":["z"]}`: true, `{"groups":["x"]}`: false, `{"groups":["y"]}`: false,
		},
		`{"realm":"r","scopeMappings":[{"clientScope":"pay","roles":["clerk"]}],"clientScopeMappings":{"hr":[{"clientScope":"pay","roles":["lead"]}]},
			"clients":[{"clientId":"a"}]}`: {
			`{"realm_access":{"roles":["clerk"]}}`: true, `{"resource_access":{"hr":{"roles":["lead"]}}}`: true, `{"realm_access":{"roles":["lead"]}}`: false,
		},
	} {
		report := reportOf(t, false, document)
		entries := regexp.MustCompile("`login.restrict`: (.*\\]\\})").FindAllStringSubmatch(report, -1)
		if len(entries) != 1 {
			t.Fatalf("want one entry in:\n%s", report)
		}
		stored, err := store.CompleteTenant(nil, []byte(`{"slug":"acme","login":{"upstream":"corp","allow":[{"iss":"sso"}],"restrict":[`+entries[0][1]+`]}}`))
		var tenant reader.Tenant
		require.NoError(t, err, entries[0][1])
		require.NoError(t, json.Unmarshal(store.Encode(stored), &tenant), entries[0][1])
		for user, want := range users {
			set, _ := claims.Parse([]byte(user))
			set["iss"] = "sso"
			d := loginrules.Decide(tenant.Login, loginrules.User{Claims: set}, loginrules.Request{Client: "a", Scopes: []string{"pay"}})
			if got := len(d.Scopes) == 1; got != want {
				t.Errorf("%s with %s: allowed is %t, want %t", user, entries[0][1], got, want)
			}
		}
	}
}

func TestReportAdvisesOnTheProvider(t *testing.T) {
	const app = `"redirectURIs":["https://a.example/cb"]`
	for document, want := range map[string][]string{
		fmt.Sprintf(autheliaWithPolicy, "deny", `{"policy":"deny","subject":"user:kim"},{"subject":"group:ops"}`): {"cannot deny", `!"allow"`},
		`{"staticClients":[{"id":"a","secret":"s","backchannelLogoutURI":"https://a.example/out",` + app + `}]}`: {
			"backchannel_logout_uri: cpctl-provider rejects", "!client_secret_post", "if Dex stays as that SSO", `login.subject_prefix: ""`},
		`{"staticClients":[{"id":"a","secret":"s","allowedConnectors":["ldap"],` + app + `}]}`:            {"`login.upstream`", "!rejects"},
		`{"clientId":"a","clientAuthenticatorType":"client-x509","attributes":{"x509.subjectdn":"CN=a"}}`: {"no client certificates"},
		`{"clientId":"a","secret":"s","attributes":{"oidc.ciba.grant.enabled":"true"}}`:                   {"ciba: cpctl-provider does not support"},
		`{"clientId":"a","secret":"s","attributes":{"standard.token.exchange.enabled":"true"}}`:           {"token-exchange: cpctl-provider exchanges only", "!does not support"},
		`{"clientId":"a","secret":"s","standardFlowEnabled":false,"serviceAccountsEnabled":true}`:         {"!UPSTREAM|SUB", "!cpctl-provider"},
		`{"metadata":{"name":"a"},"grantMethod":"auto",` + app + `}`:                                      {"UPSTREAM|SUB", "!subject_prefix"},
		`{"staticClients":[{"id":"a","redirectURIs":["http://shop.localhost/cb"]}]}`:                      {"!shop.localhost"},
	} {
		wantParts(t, document, reportOf(t, false, document), want...)
	}
}

func TestKeycloakScopesKeepNestedClaims(t *testing.T) {
	const mappers = `{"realm":"r","clients":[{"clientId":"a"}],"clientScopes":[{"name":"roles","protocolMappers":[%s]}]}`
	for document, want := range map[string]string{
		`{"realm":"r","clients":[{"clientId":"a"}]}`: `"realm_access.roles","resource_access"`,
		fmt.Sprintf(mappers, `{"config":{"claim.name":"org.unit"}},{"config":{"claim.name":"https://a\\.example/team"}}`):                  `"org.unit","https://a.example/team"`,
		fmt.Sprintf(mappers, `{"config":{"claim.name":"resource_access.${client_id}.roles"}}`):                                             `"resource_access"`,
		fmt.Sprintf(mappers, `{"config":{"claim.name":"resource_access.${client_id}.roles","usermodel.clientRoleMapping.clientId":"hr"}}`): `"resource_access.hr.roles"`,
	} {
		wantParts(t, document, describe(convert("", document)), `"name":"roles","claims":[`+want+`]`)
	}
}

func TestReportNamesClientsThatGetScopesWithoutARequest(t *testing.T) {
	const keycloak = `{"clientId":"a","secret":"s","defaultClientScopes":[%q],"optionalClientScopes":[%q],%s}`
	const service, login = `"serviceAccountsEnabled":true`, `"redirectUris":["https://a.example/cb"]`
	const reported = "decision client/acme/a: default_scopes: "
	for _, c := range []struct{ document, want string }{
		{fmt.Sprintf(keycloak, "basic", "pay", service), reported},
		{fmt.Sprintf(keycloak, "basic", "pay", login), reported},
		{fmt.Sprintf(keycloak, "email", "pay", service), "!" + reported},
		{fmt.Sprintf(keycloak, "basic", "acr", service), "!" + reported},
		{`{"client_id":"a","scope":"pay","grant_types":["client_credentials"]}`, reported},
		{`{"client_id":"a","scope":"openid pay","redirect_uris":["https://a.example/cb"]}`, "!" + reported},
	} {
		wantParts(t, c.document, describe(convert("", c.document)), c.want)
	}
}
