package convert

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/pkg/store"
)

// actionsOf returns the section "Fix before you switch" of a document's report.
func actionsOf(t *testing.T, document string) string {
	t.Helper()
	_, rest, _ := strings.Cut(reportOf(t, false, document), sectionTitles[actions])
	return regexp.MustCompile(`^(\n .*)*`).FindString(rest)
}

func TestReportListsChangedLifetimesAndScopesAsActions(t *testing.T) {
	const (
		uris     = `"redirectUris":["https://a.example/cb"]`
		keycloak = `{"realm":"r",%s"clients":[{"clientId":"a","secret":"s",` + uris + `%s}]}`
		dex      = `{"expiry":{"refreshTokens":{%s}},"staticClients":[{"id":"a","secret":"s",` + uris + `}]}`
		hydra    = `{"ttl":{%s},"items":[{"client_id":"a","grant_types":["authorization_code","refresh_token"],"redirect_uris":["https://a.example/cb"]%s}]}`
		session  = ", but now end with the session, after 12h; set `login.max_session: "
	)
	for document, want := range map[string][]string{
		fmt.Sprintf(keycloak, ``, ``): {"the scopes `profile email roles`", "`offline_access`; make the application request it", "!with the session",
			"offline tokens had no absolute lifetime and could be idle for 720h, but now end after 10h, or when idle for 30m", "send refresh tokens"},
		fmt.Sprintf(keycloak, ``, `,"defaultClientScopes":["basic","staff"]`): {"the scopes `staff`", "add it to `scopes`", "!offline tokens"},
		fmt.Sprintf(keycloak, `"offlineSessionMaxLifespanEnabled":true,"clientOfflineSessionIdleTimeout":7200,`, `,"attributes":{"client.offline.session.idle.timeout":"86400"}`): {
			"offline tokens lasted 1440h and could be idle for 24h", "`refresh_token_idle_ttl: 24h`", "to 1440h"},
		fmt.Sprintf(keycloak, `"offlineSessionMaxLifespanEnabled":true,"offlineSessionMaxLifespan":3600,"offlineSessionIdleTimeout":600,`, ``): {"!offline tokens"},
		fmt.Sprintf(keycloak, `"ssoSessionMaxLifespan":86400,`, ``):                                                                            {"lasted 24h" + session + "24h`"},
		fmt.Sprintf(keycloak, `"rememberMe":true,"ssoSessionMaxLifespanRememberMe":604800,`, ``):                                               {"remember me", "(604800)"},
		fmt.Sprintf(keycloak, `"ssoSessionMaxLifespanRememberMe":604800,`, ``):                                                                 {"!remember me"},
		fmt.Sprintf(keycloak, ``, `,"attributes":{"access.token.lifespan":"-1"}`):                                                              {"!never expired", "!only one"},
		fmt.Sprintf(keycloak, ``, `,"standardFlowEnabled":false,"serviceAccountsEnabled":true`):                                                {"!defaultClientScopes", "!offline"},
		fmt.Sprintf(dex, `"absoluteLifetime":"3960h"`):                                                                                         {"lasted 3960h" + session + "2160h`", "send refresh tokens"},
		fmt.Sprintf(dex, `"absoluteLifetime":"12h"`):                                                                                           {"!with the session"},
		fmt.Sprintf(dex, `"validIfNotUsedFor":"1000h"`):                                                                                        {"had no absolute lifetime" + session + "1000h`"},
		fmt.Sprintf(dex, ``):                                                                                                              {"had no absolute lifetime" + session + "720h`"},
		fmt.Sprintf(hydra, `"refresh_token":"-1"`, ``):                                                                                    {"had no absolute lifetime" + session + "720h`", "!`offline`"},
		fmt.Sprintf(hydra, `"id_token":"1h"`, `,"scope":"openid offline"`):                                                                {"`offline` no longer"},
		fmt.Sprintf(hydra, `"id_token":"1h"`, `,"authorization_code_grant_access_token_lifespan":"5m"`):                                   {"some tokens lasted 1h", "all now last 5m"},
		`{"metadata":{"name":"a"},"grantMethod":"auto",` + uris + `}`:                                                                     {"access_token_ttl: these tokens lasted 24h" + session + "24h`"},
		`{"metadata":{"name":"a"},"grantMethod":"auto","accessTokenMaxAgeSeconds":0,` + uris + `}`:                                        {"never expired, but now last 15m"},
		`{"client_id":"a","app_type":"native","grant_types":["authorization_code","refresh_token"],"callbacks":["https://a.example/cb"]}`: {"had no absolute lifetime" + session},
		`{"client_id":"a","authorized-grant-types":"authorization_code,refresh_token","secret":"s","redirect-uri":"https://a.example/cb"}`: {
			"lasted 720h" + session, "only with the scope `offline_access`"},
	} {
		wantParts(t, document, actionsOf(t, document), want...)
		for _, o := range must(convert("", document)).Objects {
			wantParts(t, document, string(o.Manifest), "!max_session")
		}
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func TestSessionLimitsAreThoseOfATenant(t *testing.T) {
	complete := func(field string) (*store.Tenant, error) {
		return store.CompleteTenant(nil, []byte(`{"slug":"acme","login":{"upstream":"corp","allow":[{"iss":"sso"}]`+field+`}}`))
	}
	if got := must(complete("")).Login.MaxSession; got != defaultSession {
		t.Errorf("the default session lasts %s, but the report says %s", got, defaultSession)
	}
	for ttl, valid := range map[store.Duration]bool{maxSession: true, maxSession + defaultSession: false} {
		if _, err := complete(fmt.Sprintf(`,"max_session":%q`, ttl)); (err == nil) != valid {
			t.Errorf("max_session %s: %v", ttl, err)
		}
	}
}
