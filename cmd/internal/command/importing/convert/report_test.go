package convert

import (
	"fmt"
	"strings"
	"testing"
)

func reportOf(t *testing.T, wide bool, documents ...string) string {
	t.Helper()
	r, err := convert("", documents...)
	if err != nil {
		t.Fatal(err)
	}
	return strings.Join(r.Report(wide), "\n")
}

func TestReportCoversEveryAffectedClient(t *testing.T) {
	var clients, withPassword []string
	for i := range 40 {
		id := fmt.Sprintf("app%02d", i)
		if i%2 == 0 {
			withPassword = append(withPassword, id)
		}
		clients = append(clients, fmt.Sprintf(`{"clientId":%q,"redirectUris":["https://a.example/*"],`+
			`"directAccessGrantsEnabled":%t,"implicitFlowEnabled":%t,"clientTemplate":%q}`, id, i%2 == 0, i != 7, strings.Repeat("x", i%2)))
	}

	wantParts(t, "40 clients", reportOf(t, false, clients...),
		"\n  all 40 clients:\n    - redirect URI https://a.example/*: must not contain a wildcard; list each URL in full\n    - disabled for lack of",
		"\n    - the export has no secret",
		"\n  all clients except app07: implicitFlowEnabled: ",
		"\n  "+strings.Join(withPassword, ", ")+": directAccessGrantsEnabled: ", // a note that requires action lists every affected client
		"\n  app01, app03, app05, app07, app09 and 15 more: clientTemplate: ")
	wantParts(t, "40 clients, wide", reportOf(t, true, clients...), "app37, app39: clientTemplate: ")
}

func TestReportIgnoresHarmlessDefaults(t *testing.T) {
	const realm = `{"realm":"r","enabled":true,"loginTheme":"dark","roles":{"realm":[{}]},"browserFlow":"browser","ssoSessionMaxLifespan":36000,
		"offlineSessionIdleTimeout":%d,"clients":[{"clientId":"a","redirectUris":["*"]}]}`

	report := reportOf(t, false, fmt.Sprintf(realm, 2592000))
	wantParts(t, "defaults", report, "!offlineSessionIdleTimeout: ", "!loginTheme", "!realm_access", "tenant:\n    - issuer: ", "browserFlow, roles")
	if before, _, _ := strings.Cut(report, sectionTitles[actions]+"\n  a:\n    - redirect URI *: "); strings.Count(before, "\n    - ") != 4 {
		t.Errorf("want only the decisions about the audience, logout, ID tokens and people before the broken login:\n%s", report)
	}

	wantParts(t, "wide", reportOf(t, true, fmt.Sprintf(realm, 2592000)), "loginTheme", "realm_access")
	wantParts(t, "changed", reportOf(t, false, fmt.Sprintf(realm, 600)), sectionTitles[decisions]+"\n  tenant:\n    - offlineSessionIdleTimeout: ")
}

func TestReportSummarizesRestrictiveDefaults(t *testing.T) {
	const config = `{"session":{"inactivity":"2m"},"identity_providers":{"oidc":{"clients":[{"client_id":"a"}]}}}`
	wantParts(t, config, reportOf(t, false, config),
		"session.inactivity: cpctl-provider has no idle timeout", "defaults of Authelia (see -o wide): session.expiration, session.remember_me, regulation.max_retries")
}

func TestReportNeverShowsSecrets(t *testing.T) {
	for _, document := range []string{
		`{"clientId":"a","secret":"hunter2","attributes":{"client.secret.rotated":"hunter2"}}`,
		`{"client_id":"a","authorized-grant-types":"client_credentials","secret":"hunter2","secondary_client_secret":"hunter2"}`,
		`{"metadata":{"name":"a"},"grantMethod":"auto","secret":"hunter2","additionalSecrets":"hunter2"}`,
		`{"ClientId":"a","AllowedGrantTypes":["client_credentials"],"PairWiseSubjectSalt":"hunter2"}`,
		`{"oidc":{"subject_identifiers":{"pairwise":{"salt":"hunter2"}}},"oauth2":{"token_hook":"https://u:hunter2@h.example"},"items":[{"client_id":"a"}]}`,
		`{"staticClients":[{"id":"a","secret":"hunter2{{x}}","secretEnv":"A"}]}`,
	} {
		wantParts(t, document, reportOf(t, true, document), "!hunter2")
	}
}
