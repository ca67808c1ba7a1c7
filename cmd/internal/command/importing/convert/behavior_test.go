package convert

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/reader"
	"github.com/cpctl/cpctl/pkg/store"
)

// wantParts checks that got contains each part, or does not contain it if the part starts with "!".
func wantParts(t *testing.T, input, got string, parts ...string) {
	t.Helper()
	for _, want := range parts {
		if part, absent := strings.CutPrefix(want, "!"); strings.Contains(got, part) == absent {
			t.Errorf("%s\nwant %q in:\n%s", input, want, got)
		}
	}
}

func TestUnsupportedRestrictionsRequireAUserDecision(t *testing.T) {
	for document, field := range map[string]string{
		`{"clientId":"a","fullScopeAllowed":false}`:                                                                                                       "fullScopeAllowed",
		`{"clientId":"a","authorizationServicesEnabled":true}`:                                                                                            "authorizationServicesEnabled",
		`{"realm":"r","requiredActions":[{"defaultAction":false},{"defaultAction":true}],"clients":[{"clientId":"a"}]}`:                                   "requiredActions.defaultAction",
		`{"connectors":[{"type":"oidc"},{"config":{"orgs":[{"name":"x"}]}}],"staticClients":[{"id":"a"}]}`:                                                "connectors.config.orgs",
		`{"staticClients":[{"id":"a","name":"A","allowedTeams":["x"]}]}`:                                                                                  "allowedTeams",
		`{"hooks":[{"enabled":true}],"clients":[{"client_id":"a","app_type":"spa"}]}`:                                                                     "hooks.enabled",
		`{"access_control":{"default_policy":"deny"},"identity_providers":{"oidc":{"clients":[{"client_id":"a"}]}}}`:                                      "access_control",
		`{"clientGrants":[{"client_id":"a","audience":"x"},{"client_id":"a","audience":"y"}],"clients":[{"client_id":"a","app_type":"non_interactive"}]}`: "clientGrants",
		`{"clientGrants":[{"client_id":"a","audience":"x"}],"clients":[{"client_id":"a","app_type":"regular_web"}]}`:                                      "clientGrants",
	} {
		got := describe(convert("", document))
		if !strings.Contains(got, "decision tenant/acme: "+field+": ") && !strings.Contains(got, "decision client/acme/a: "+field+": ") {
			t.Errorf("%s\nhas no decision about %s:\n%s", document, field, got)
		}
	}
}

// The restriction is in the second item of a list, or below a field that has a general note.
func TestNestedRestrictionsAreReported(t *testing.T) {
	const (
		auth0    = `{%s,"clients":[{"client_id":"a","app_type":"spa"}]}`
		authelia = `{%s,"identity_providers":{"oidc":{"clients":[{"client_id":"a"}]}}}`
		dex      = `{%s,"staticClients":[{"id":"a"}]}`
		keycloak = `{%s,"realm":"r","clients":[{"clientId":"a"}]}`
	)
	for _, c := range []struct{ document, settings, want string }{
		{auth0, `"clientGrants":[{"organization_usage":"deny"},{"organization_usage":"require"}]`, "organization_usage"},
		{auth0, `"clientGrants":[{"organization_usage":"require"},{"organization_usage":"deny"}]`, "organization_usage"},
		{auth0, `"resourceServers":[{"subject_type_authorization":{"user":{"policy":"deny_all"}}}]`, "user.policy"},
		{auth0, `"databases":[{"options":{"passwordPolicy":"good"}}]`, "passwordPolicy"},
		{authelia, `"authentication_backend":{"ldap":{"users_filter":"(memberOf=staff)"}}`, "users_filter"},
		{dex, `"connectors":[{"config":{"tenant":"common"}},{"config":{"tenant":"acme"}}]`, "config.tenant"},
		{dex, `"connectors":[{"grantTypes":["authorization_code"]}]`, "grantTypes"},
		{keycloak, `"identityProviders":[{"config":{"filteredByClaim":"false"}},{"config":{"filteredByClaim":"true"}}]`, "filteredByClaim"},
		{keycloak, `"components":{"org.keycloak.storage.UserStorageProvider":[
			{"config":{"customUserSearchFilter":[""]}},{"config":{"customUserSearchFilter":["(ou=staff)"]}}]}`, "customUserSearchFilter"},
	} {
		document := fmt.Sprintf(c.document, c.settings)
		got := describe(convert("", document))
		if !regexp.MustCompile(`decision tenant/acme: \S+` + c.want + ": ").MatchString(got) {
			t.Errorf("%s\nhas no decision about %s:\n%s", document, c.want, got)
		}
	}
}

func TestReportHasNoSecrets(t *testing.T) {
	const spring = `{"registration":{"client-id":"a","client-secret":"%s","authorization-grant-types":["client_credentials"]}}`
	for document, want := range map[string]string{
		fmt.Sprintf(spring, "${app.secret:hunter2}"):                                          "${app.secret} is a placeholder",
		fmt.Sprintf(spring, "{noop}${app.secret:hunter2:x}"):                                  "${app.secret} is a placeholder",
		fmt.Sprintf(spring, "$(env:app.secret:hunter2)"):                                      "$(env:app.secret) is a placeholder",
		fmt.Sprintf(spring, "${app.secret}"):                                                  "${app.secret} is a placeholder",
		`{"client_id":"a","app_type":"spa","client_metadata":{"api_key":"${KEY:hunter2}"}}`:   "settings.api_key",
		`{"client_id":"a","app_type":"spa","client_metadata":{"password":"hunter2-$ABC"}}`:    "settings.password",
		`{"client_id":"a","app_type":"spa","callbacks":["https://ana:hunter2@a.example/cb"]}`: "https://ana:xxxxx@a.example/cb",
		`{"client_id":"a","app_type":"spa","logo_uri":"https://ana:hunter2@${HOST}/logo"}`:    "https://ana:xxxxx@${HOST}/logo",
	} {
		wantParts(t, document, describe(convert("", document)), want, "!hunter2")
	}
}

// Keycloak separates the items of an attribute with ##, which also encloses a placeholder.
func TestPlaceholderInAKeycloakList(t *testing.T) {
	for attribute, want := range map[string]string{
		`"default.acr.values":"gold##silver##bronze"`:                                   `["gold","silver","bronze"]`,
		`"post.logout.redirect.uris":"https://a.example/##https://app##ENV##.example/"`: `["https://a.example/","https://app${ENV}.example/"]`,
		`"post.logout.redirect.uris":"https://a.example/####URL##"`:                     `["https://a.example/","${URL}"]`,
	} {
		document := `{"clientId":"a","redirectUris":["https://a.example/cb"],"attributes":{` + attribute + `}}`
		files := []File{{Documents: []json.RawMessage{json.RawMessage(document)}}}
		wantParts(t, document, describe(Convert(files, Options{Tenant: "acme", Now: now, Placeholders: true})), want)
	}
}

func TestPlaceholderInTheNameOfASetting(t *testing.T) {
	const document = `{"client_id":"a","app_type":"spa","client_metadata":{"${KEY}":"x","team":"shop"}}`
	wantParts(t, document, describe(convert("", document)), `"settings":{"team":"shop"}`, "${KEY} is a placeholder")
}

func TestIdleAndAbsoluteRefreshLifetimesAreImported(t *testing.T) {
	for _, c := range []struct{ document, absolute, idle string }{
		{`{"realm":"r","clients":[{"clientId":"a"}]}`, "10h", "30m"},
		{`{"realm":"r","clients":[{"clientId":"a","attributes":{"client.session.idle.timeout":"600","client.session.max.lifespan":"90000"}}]}`, "10h", "10m"},
		{`{"realm":"r","clientSessionMaxLifespan":3600,"clients":[{"clientId":"a","attributes":{"client.session.max.lifespan":"7200"}}]}`, "2h", "30m"},
		{`{"ttl":{"refresh_token":"8h"},"items":[{"client_id":"a"}]}`, "720h", "8h"},
		{`{"ttl":{"refresh_token":"2000h"},"items":[{"client_id":"a"}]}`, "2000h", "2000h"},
		{`{"client_id":"a","scope":"x","authorization_code_grant_refresh_token_lifespan":"2000h"}`, "2000h", "2000h"},
		{`{"identity_providers":{"oidc":{"clients":[{"client_id":"a"}]}}}`, "720h", "1h30m"},
		{`{"expiry":{"refreshTokens":{"absoluteLifetime":"100h","validIfNotUsedFor":"9h"}},"staticClients":[{"id":"a"}]}`, "100h", "9h"},
		{`{"client_id":"a","app_type":"spa","refresh_token":{"expiration_type":"expiring","token_lifetime":7200,"idle_token_lifetime":600}}`, "2h", "10m"},
		{`{"client_id":"a","label":"A","type":"web","refresh_token_lifetime_minutes":600,"refresh_token_window_minutes":60}`, "10h", "1h"},
		{`{"client_id":"a","project_id":"1","app_type":"OIDC_APP_TYPE_WEB"}`, "2160h", "720h"},
		{`{"ClientId":"a","AllowedGrantTypes":["authorization_code"],"RefreshTokenExpiration":"Sliding"}`, "720h", "360h"},
		{`{"registration":{"client-id":"a","authorization-grant-types":["authorization_code"]}}`, "1h", ""},
		{`{"registration":{"client-id":"a","authorization-grant-types":["authorization_code"]},"token":{"reuse-refresh-tokens":false}}`, "720h", "1h"},
	} {
		client, tenant := published(t, c.document)
		_, _, absolute := client.Lifetimes(tenant)
		got := fmt.Sprint(store.Duration(absolute), " ", store.Duration(client.RefreshIdleLifetime(tenant)))
		if want := c.absolute + " " + c.idle; got != want {
			t.Errorf("%s: absolute and idle lifetime are %s, want %s", c.document, got, want)
		}
	}
}

// published converts a document, and returns the client "a" as an authorization server would read it.
func published(t *testing.T, document string) (client *reader.Client, tenant *reader.Tenant) {
	t.Helper()
	r, err := convert("", document)
	if err != nil {
		t.Fatal(err)
	}
	storedTenant, err := store.CompleteTenant(nil, r.byName["tenant/acme"].Manifest)
	if err != nil {
		t.Fatal(err)
	}
	storedClient, err := store.CompleteClient(nil, "acme", "a", r.byName["client/acme/a"].Manifest)
	require.NoError(t, err, document)
	if err := json.Unmarshal(store.Encode(storedTenant), &tenant); err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(store.Encode(storedClient), &client); err != nil {
		t.Fatal(err)
	}
	return client, tenant
}

func TestRedirectPortMatchingIsPreservedOrReported(t *testing.T) {
	const (
		dex      = `{"staticClients":[{"id":"a","secret":"s","redirectURIs":[%s]}]}`
		hydra    = `{"client_id":"a","scope":"openid","redirect_uris":[%s]}`
		keycloak = `{"clientId":"a","publicClient":true,"redirectUris":[%s]}`
		auth0    = `{"client_id":"a","app_type":"native","callbacks":[%s]}`
		zitadel  = `{"client_id":"a","project_id":"1","app_type":"OIDC_APP_TYPE_NATIVE","redirect_uris":[%s]}`
	)
	for _, c := range []struct {
		document, uris, request string
		allowed                 bool
		note                    string
	}{
		{dex, `"http://localhost:3000/cb"`, "http://localhost:4000/cb", false, ""},
		{dex, `"http://localhost:3000/cb"`, "http://localhost:3000/cb", true, ""},
		{dex, `"http://localhost:3000/cb","app.example:/cb"`, "http://localhost:4000/cb", true, "decision"},
		{hydra, `"http://127.0.0.1/cb","https://a.example/cb"`, "http://127.0.0.1:4000/cb", true, ""},
		{hydra, `"http://127.0.0.1:3000/cb"`, "http://127.0.0.1:4000/cb", true, ""},
		{hydra, `"http://127.0.0.1:3000/cb","https://a.example/cb"`, "http://127.0.0.1:4000/cb", false, "action"},
		{hydra, `"http://localhost:3000/cb"`, "http://localhost:4000/cb", false, ""},
		{keycloak, `"http://localhost:3000/cb"`, "http://localhost:4000/cb", false, ""},
		{keycloak, `"http://localhost/cb","https://a.example/cb"`, "http://localhost:4000/cb", true, ""},
		{keycloak, `"http://localhost/cb","http://localhost:3000/x"`, "http://localhost:4000/x", true, "decision"},
		{keycloak, `"x-pay:done"`, "x-pay:done", true, ""},
		{keycloak, `"httpbin-app:/cb"`, "httpbin-app:/cb", true, ""},
		{auth0, `"http://localhost:3000/cb"`, "http://localhost:4000/cb", true, "decision"},
		{zitadel, `"http://localhost:3000/cb"`, "http://localhost:4000/cb", true, ""},
	} {
		document := fmt.Sprintf(c.document, c.uris)
		if client, _ := published(t, document); !client.Enabled || client.AllowsRedirect(c.request) != c.allowed {
			t.Errorf("%s: enabled: %t; want AllowsRedirect(%s) = %t", document, client.Enabled, c.request, c.allowed)
		}
		want := "!application_type: "
		if c.note != "" {
			want = c.note + " client/acme/a: application_type: "
		}
		wantParts(t, document, describe(convert("", document)), want)
	}
}

func TestWildcardRedirectRequiresActionEvenForAnEnabledClient(t *testing.T) {
	const document = `{"client_id":"a","app_type":"spa","callbacks":["https://a.example/cb","https://*.a.example/cb"]}`
	wantParts(t, document, describe(convert("", document)), "action client/acme/a: redirect URI https://*.a.example/cb", `!"enabled":false`)
}

// Dex lets a public client without redirect URIs use any loopback URL.
func TestDefaultLoopbackRedirectAllowsAnyPort(t *testing.T) {
	if client, _ := published(t, `{"staticClients":[{"id":"a","public":true}]}`); client.Enabled || client.ApplicationType != "native" {
		t.Errorf("enabled: %t, application_type: %s", client.Enabled, client.ApplicationType)
	}
}

func TestScopesOfKeycloakAreKeptOrReported(t *testing.T) {
	const document = `{"clientId":"a","defaultClientScopes":["profile"],"optionalClientScopes":["roles","web-origins"]}`
	wantParts(t, document, describe(convert("", document)), `"scopes":["roles","openid","profile"]`, "scope/acme/roles {", "web-origins are not imported")
}

func TestPlaceholdersAreNotImportedLiterallyOrDroppedSilently(t *testing.T) {
	forms := []string{
		"${HOST}", "${env.HOST:x}", "$(env:HOST)", "$HOST", "##HOST##", "@@HOST@@", "@HOST@", "__HOST__", "#{HOST}#", "((HOST))",
		`{{ env "HOST" }}`, "{{ .Values.HOST }}", "{{ HOST }}",
	}
	// In each document, %s is the content of a JSON string.
	for document, want := range map[string]string{
		`{"issuer":"https://%s/dex","staticClients":[{"id":"a"}]}`:                           `"issuer":"https://${HOST}/dex"`,
		`{"expiry":{"idTokens":"%s"},"staticClients":[{"id":"a"}]}`:                          `"id_token_ttl":"${HOST}"`,
		`{"staticClients":[{"id":"a","name":"Shop %s"}]}`:                                    `"client_name":"Shop ${HOST}"`,
		`{"staticClients":[{"id":"a","redirectURIs":["http://localhost:3000/a","%s/cb"]}]}`:  `"${HOST}/cb"]`,
		`{"client_id":"a","app_type":"spa","callbacks":["https://%s/cb"]}`:                   `"allowed_cors_origins":["https://${HOST}"]`,
		`{"client_id":"a","app_type":"spa","callbacks":"%s"}`:                                `"redirect_uris":["${HOST}"]`,
		`{"client_id":"a","app_type":"spa","client_metadata":{"url":"%s"}}`:                  `"settings":{"url":"${HOST}"}`,
		`{"customDomains":[{"domain":"%s"}],"clients":[{"client_id":"a","app_type":"spa"}]}`: `"issuer":"https://${HOST}/"`,
		`{"client_id":"a","scope":"openid","client_name#ja":"%s"}`:                           `"client_name#ja":"${HOST}"`,
		`{"client_id":"a","scope":"openid","default_max_age":"%s"}`:                          `"default_max_age":"${HOST}"`,
		`{"client_id":"a","scope":"openid %s"}`:                                              "is a placeholder",
		`{"oauth2":{"grantTypes":["authorization_code","%s"]},"staticClients":[{"id":"a"}]}`: "is a placeholder",
	} {
		for _, form := range forms {
			input := fmt.Sprintf(document, strings.ReplaceAll(form, `"`, `\"`))
			files := []File{{Documents: []json.RawMessage{json.RawMessage(input)}}}

			r, err := Convert(files, Options{Tenant: "acme", Now: now})
			require.NoError(t, err, input)
			wantParts(t, input, strings.Join(r.Report(false), "\n"), "HOST", "is a placeholder")
			for _, o := range r.Objects {
				wantParts(t, input, strings.ToUpper(strings.ReplaceAll(string(o.Manifest), "localhost", "")), "!HOST")
			}

			wantParts(t, input, describe(Convert(files, Options{Tenant: "acme", Now: now, Placeholders: true})), want)
		}
	}
}

func TestPlaceholderInASecret(t *testing.T) {
	const document = `{"staticClients":[{"id":"a","secret":"@shopSecret@"}]}`
	wantParts(t, document, describe(convert("", document)), "@shopSecret@ is a placeholder", "!secret=@", "!env=shop")

	files := []File{{Documents: []json.RawMessage{json.RawMessage(document)}}}
	wantParts(t, document, describe(Convert(files, Options{Tenant: "acme", Now: now, Placeholders: true})), "env=shopSecret")
}

func TestSettingsInSeparateDocuments(t *testing.T) {
	const hydraClient = `{"client_id":"a","client_secret":"s","redirect_uris":["https://a.example/cb"]}`
	for _, c := range []struct{ documents, want []string }{
		{
			[]string{hydraClient},
			[]string{"decision tenant/acme: server settings: ", "access_token_ttl 1h, id_token_ttl 1h, refresh_token_idle_ttl 720h, PKCE not required"},
		},
		{
			[]string{hydraClient, `{"urls":{"self":{"issuer":"https://h.example"}},"ttl":{"access_token":"5m"},"clients":{"http":{}}}`, `{"oauth2":{"pkce":{"enforced":true}},"dsn":"x"}`},
			[]string{`"issuer":"https://h.example"`, `"access_token_ttl":"5m"`, `"require_pkce":true`, "!assumed", "!fits equally well", "!client/acme/http"},
		},
		{
			[]string{hydraClient, `{"ttl":{"access_token":"5m"}}`, `{"ttl":{"access_token":"6m"}}`},
			[]string{"two configurations with different settings"},
		},
		{
			[]string{`{"clientId":"a"}`, `{"ttl":{"access_token":"5m"}}`},
			[]string{"has settings of Ory Hydra, but the clients are from Keycloak"},
		},
		{
			[]string{
				`{"realm":"r","enabled":true,"accessTokenLifespan":420}`, `{"realm":"r","clients":[{"clientId":"a"}]}`, `{"clientId":"b"}`,
				`{"realm":"r","clientScopes":[{"name":"pay","description":"Pay"}],"clients":[{"clientId":"c"}]}`, `{"realm":"r","federatedUsers":[{}]}`,
			},
			[]string{`"access_token_ttl":"7m"`, `"description":"Pay"`, "client/acme/a {", "client/acme/b {", "client/acme/c {", "!suspended"},
		},
		{
			[]string{`{"identity_providers":{"oidc":{"clients":[{"client_id":"a"}]}}}`, `{"identity_providers":{"oidc":{"enforce_pkce":"always"}}}`},
			[]string{`"oauth_policy":{"require_pkce":true`},
		},
		{
			[]string{`{"id":"a","name":"A","redirectURIs":["https://a.example/cb"]}`, `{"issuer":"https://d.example","expiry":{"idTokens":"7m"}}`},
			[]string{`"id_token_ttl":"7m"`, "!assumed"},
		},
		{
			[]string{`{"client_id":"a","project_id":"1","app_type":"OIDC_APP_TYPE_WEB"}`},
			[]string{"decision client/acme/a: server settings: ", "access_token_ttl 12h"},
		},
	} {
		wantParts(t, fmt.Sprint(c.documents), describe(convert("", c.documents...)), c.want...)
	}
}
