package importing_test

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/cmd/internal/clitest"
)

func TestImportReadsDirectories(t *testing.T) {
	for name, c := range map[string]struct {
		files map[string]string
		want  []string
	}{
		"Auth0": {map[string]string{
			"tenant.json":                 `{"friendly_name": "Bakery"}`,
			"clients/Oven.json":           `{"name": "Oven", "client_id": "oven", "app_type": "non_interactive"}`,
			"grants/Oven.json":            `{"client_id": "Oven", "audience": "https://api.example", "scope": ["bake"]}`,
			"resource-servers/API.json":   `{"name": "API", "identifier": "https://api.example", "token_lifetime": 420}`,
			"guardian/policies.json":      `{"policies": ["all-applications"]}`,
			"triggers/triggers.json":      `{"post-login": []}`,
			"custom-domains/domains.json": `[{"domain": "id.example"}]`,
		}, []string{
			"display_name: Bakery", "access_token_ttl: 7m", "issuer: https://id.example/", "https://api.example", "name: bake",
			"Auth0 required a second factor", "!triggers", "1 client (auth0): 1 imported",
		}},
		"Keycloak": {map[string]string{
			"shop-realm.json":   `{"realm": "shop", "enabled": true, "accessTokenLifespan": 420}`,
			"shop-users-0.json": `not read`,
			"clients/a.json":    `{"clientId": "a", "name": "A"}`,
			"clients/b.json":    `{"clientId": "b", "publicClient": true}`,
			"compose.yaml":      "version: '3'\nservices: {}",
		}, []string{"access_token_ttl: 7m", "2 clients (keycloak): 2 imported", "skipped files", "compose.yaml"}},
		"ConfigMap and Secret": {map[string]string{
			"k8s.yaml": "kind: ConfigMap\ndata:\n  note.txt: '{'\n  dex.yaml: |\n    issuer: https://dex.example\n---\n" +
				"kind: List\nitems:\n- kind: Secret\n  data:\n    clients.yaml: c3RhdGljQ2xpZW50czogW3tpZDogd2lraX1d\n",
		}, []string{"issuer: https://dex.example", "client_id: wiki"}},
	} {
		t.Run(name, func(t *testing.T) {
			clitest.WantOutput(t, clitest.NewWorld().Run("import", clitest.WriteTree(t, c.files), "-t", "acme"), 0, c.want...)
		})
	}
}

func TestImportTemplates(t *testing.T) {
	const keywords = `clients:
  - client_id: shop
    name: Shop ##STAGE## # a comment
    app_type: spa
    callbacks:
      - https://shop.example/cb
      - ##URL##/silent
    allowed_logout_urls: [##URL##, https://shop.example/]
    jwt_configuration:
      lifetime_in_seconds: ##SECONDS##
`
	dir := clitest.WriteTree(t, map[string]string{
		"keywords.yaml": keywords,
		"list.json":     "{\"client_id\": \"a\", \"app_type\": \"spa\",\n\"callbacks\": @@URLS@@}",
		"value.yaml":    "staticClients:\n  - id: a\n    redirectURIs:\n      - {{ env \"URL\" }}/cb\n",
		"loop.yaml":     "staticClients:\n{{- range .Values.clients }}\n  - id: {{ .id }}\n{{- end }}\n",
		"values.yaml":   "STAGE: test\nURL: https://test.example\nSECONDS: 600\n",
	})
	run := func(file string, args ...string) clitest.Result {
		return clitest.NewWorld().Run(append([]string{"import", filepath.Join(dir, file), "-t", "acme"}, args...)...)
	}

	clitest.WantOutput(t, run("list.json"), 2, "list.json:2: the file is a template", "AUTH0_KEYWORD_REPLACE_MAPPINGS", "--placeholders")
	clitest.WantOutput(t, run("list.json", "--placeholders"), 0, "redirect_uris:\n  - ${URLS}", "!allowed_cors_origins:\n")
	clitest.WantOutput(t, run("value.yaml"), 2, "value.yaml:4: the file is a template", "helm template")
	clitest.WantOutput(t, run("value.yaml", "--placeholders"), 0, "${URL}/cb")
	clitest.WantOutput(t, run("loop.yaml", "--placeholders"), 2, "loop.yaml:2: the file is a template", "!--placeholders")

	plain, variables := filepath.Join(dir, "plain"), filepath.Join(dir, "variables")
	clitest.WantOutput(t, run("keywords.yaml", "--out", plain), 0,
		"Shop ##STAGE## is a placeholder", "##URL##/silent: is a placeholder", "allowed_logout_urls: ##URL## is a placeholder", "##SECONDS## is a placeholder")
	clitest.WantOutput(t, clitest.NewWorld().Run("lint", "-f", plain), 0)

	clitest.WantOutput(t, run("keywords.yaml", "--out", variables, "--placeholders"), 0, "for --values: SECONDS, STAGE, URL", "--values FILE")
	clitest.WantOutput(t, clitest.NewWorld().Run("lint", "-f", variables, "--values", filepath.Join(dir, "values.yaml")), 0, "!no manifest uses")
}

func TestImportWrapsTheReportAtTheTerminalsWidth(t *testing.T) {
	dir := clitest.WriteTree(t, map[string]string{"realm.json": `{"realm": "r", "loginTheme": "dark", "clients": [{"clientId": "a", "redirectUris": ["*"]}]}`})
	w := clitest.NewWorld()
	w.Terminal, w.Columns = true, 60

	r := w.Run("import", filepath.Join(dir, "realm.json"))
	clitest.WantOutput(t, r, 0, "\n    - redirect URI *", "!loginTheme")
	for line := range strings.Lines(r.Err) {
		if len(strings.TrimSuffix(line, "\n")) > w.Columns {
			t.Errorf("too long: %q", line)
		}
	}
	clitest.WantOutput(t, w.Run("import", filepath.Join(dir, "realm.json"), "-o", "wide"), 0, "loginTheme")
}

func TestImportReadsSpringProperties(t *testing.T) {
	properties := strings.ReplaceAll(`# a comment that ends in a backslash \
@registration.client-id = kiosk
@registration.client-name: Caf\u00e9 \
    Kiosk
@registration.client-authentication-methods=none,private_key_jwt
@registration.authorization-grant-types authorization_code,refresh_token
@registration.redirect-uris[0]=https\://kiosk.example/cb?a=b
`, "@", "spring.security.oauth2.authorizationserver.client.kiosk.")
	const variables = "export @CLIENTID=kiosk\n@CLIENTNAME='Café Kiosk'\n@CLIENTAUTHENTICATIONMETHODS=none\n" +
		"@AUTHORIZATIONGRANTTYPES=authorization_code\n@REDIRECTURIS=\"https://kiosk.example/cb?a=b\"\n"
	dir := clitest.WriteTree(t, map[string]string{
		"application.properties":        strings.ReplaceAll(properties, "\n", "\r\n"),
		"tree/application-a.properties": properties + "#---\nserver.port=9000",
		"tree/messages.properties":      "not=read",
		"tree/application-b.properties": "# caf\xe9 in Latin-1",
		"tree/application-c.properties": "client_id=caller\nclient_secret=s",
		"tree/other.yaml":               "kind: ConfigMap\ndata:\n  application.properties: |\n    client_id=caller\n    client_secret=s",
		"map.yaml":                      "kind: ConfigMap\ndata:\n  application.properties: |\n    " + strings.ReplaceAll(properties, "\n", "\n    "),
		"server.env":                    strings.ReplaceAll(variables, "@", "SPRING_SECURITY_OAUTH2_AUTHORIZATIONSERVER_CLIENT_KIOSK_REGISTRATION_"),
		"main.tf":                       "resource \"okta_app_oauth\" \"a\" {\n  label = \"A: B\"\n}\n",
	})
	for _, name := range []string{"application.properties", "tree", "map.yaml", "server.env"} {
		clitest.WantOutput(t, clitest.NewWorld().Run("import", filepath.Join(dir, name), "-t", "acme"), 0, "client_id: kiosk", "client_name: Café Kiosk",
			"token_endpoint_auth_method: none", "https://kiosk.example/cb?a=b", "!messages", "!caller", "1 client (other): 1 imported")
	}
	clitest.WantOutput(t, clitest.NewWorld().Run("import", filepath.Join(dir, "main.tf"), "-t", "acme"), 2, "terraform show -json")
}

func TestImportWritesWhatItCanConvertAndThenFails(t *testing.T) {
	for name, c := range map[string]struct {
		client string
		warns  bool
	}{
		"built in":           {`{"clientId": "account"}`, false},
		"SAML":               {`{"clientId": "our wiki", "protocol": "saml", "clientAuthenticatorType": "client-secret-jwt"}`, false},
		"bearer only":        {`{"clientId": "api", "bearerOnly": true}`, false},
		"invalid value":      {`{"clientId": "crm", "publicClient": "perhaps"}`, true},
		"unsupported method": {`{"clientId": "crm", "serviceAccountsEnabled": true, "clientAuthenticatorType": "client-secret-jwt"}`, true},
	} {
		t.Run(name, func(t *testing.T) {
			const web = `{"clientId": "web", "publicClient": true, "redirectUris": ["https://a.example/cb"]}`
			t.Chdir(clitest.WriteTree(t, map[string]string{"realm.json": `{"realm": "old", "clients": [` + web + `, ` + c.client + `]}`}))
			w := clitest.NewWorld()
			strict := w.Run("import", "keycloak", "realm.json", "--out", "out")
			if !c.warns {
				clitest.WantOutput(t, strict, 0, "1 not imported", "!warning")
				return
			}
			clitest.WantOutput(t, strict, 8, "cannot convert client/old/crm")
			assert.FileExists(t, "out/tenants/old/clients/web.yaml")
			clitest.WantOutput(t, w.Run("import", "keycloak", "realm.json", "--stop-on-warning=false"), 0, "client_id: web", "warning: cannot convert client/old/crm")
		})
	}
}

func TestImportReportsThatRegistrationStops(t *testing.T) {
	for policy, want := range map[string]bool{
		`{"providerId": "trusted-hosts", "subType": "anonymous", "config": {"trusted-hosts": ["tools.example"]}}`: true,
		`{"providerId": "max-clients", "subType": "anonymous"}`:                                                   true,
		`{"providerId": "trusted-hosts", "subType": "anonymous", "config": {"client-uris-must-match": ["true"]}}`: false,
		``: false,
	} {
		dir := clitest.WriteTree(t, map[string]string{"realm.json": `{"realm": "old", "clients": [{"clientId": "web", "publicClient": true}],
			"components": {"org.keycloak.services.clientregistration.policy.ClientRegistrationPolicy": [` + policy + `]}}`})
		r := clitest.NewWorld().Run("import", "keycloak", dir)
		_, toFix, _ := strings.Cut(r.Err, "Fix before you switch")
		toFix, _, _ = strings.Cut(toFix, "\nCheck")
		if got := strings.Contains(toFix, "cannot register themselves"); r.Code != 0 || got != want {
			t.Errorf("policy %s: reported = %t, want %t:\n%s", policy, got, want, r.Err)
		}
	}
}

// importClients imports a realm with the given clients into the directory out.
func importClients(t *testing.T, clients string, flags ...string) clitest.Result {
	require.NoError(t, os.WriteFile("realm.json", []byte(`{"realm": "old", "enabled": true, "clients": [`+clients+`]}`), 0o600))
	return clitest.NewWorld().Run(append([]string{"import", "realm.json", "--out", "out"}, flags...)...)
}

func service(id, fields string) string {
	return `{"clientId": "` + id + `", "standardFlowEnabled": false, "serviceAccountsEnabled": true, ` + fields + `}`
}

func appendTo(t *testing.T, path, text string) {
	old, err := os.ReadFile(path)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(path, append(old, text...), 0o600))
}

func TestImportOpensWhatTheTenantsManifestRestricts(t *testing.T) {
	t.Chdir(t.TempDir())
	const wiki = `{"clientId": "wiki", "publicClient": true, "redirectUris": ["https://a.example/cb"], "attributes": {"minimum.acr.value": "gold"}}`
	clitest.WantOutput(t, importClients(t, wiki), 0, "disabled, because only some users could log in", "1 disabled")
	clitest.WantOutput(t, clitest.NewWorld().Run("lint", "-f", "out"), 0, "imported-disabled", "login.restrict has no entry")
	clitest.WantOutput(t, importClients(t, wiki), 0, "0 files written")

	appendTo(t, "out/tenants/old/tenant.yaml", "login: {upstream: corp, allow: [{groups: eng}], restrict: [{client: wiki, allow: [{acr: gold}]}]}\n")
	clitest.WantOutput(t, importClients(t, wiki), 0, "0 disabled", "1 file written")
	clitest.WantOutput(t, clitest.NewWorld().Run("lint", "-f", "out"), 0, "!imported-disabled")
}

func TestImportStopsIfAWithdrawnClientWouldStayEnabled(t *testing.T) {
	const manifest = "out/tenants/old/clients/b.yaml"
	a, enabled, disabled := service("a", `"secret": "s"`), service("b", `"enabled": true`), service("b", `"enabled": false`)
	for name, c := range map[string]struct {
		edit, later string
		code        int
	}{
		"deleted":                    {"", a, 8},
		"deleted, and disabled here": {"enabled: false\n", a, 0},
		"disabled":                   {"", a + "," + disabled, 0},
		"disabled, and edited here":  {"# mine\n", a + "," + disabled, 8},
		"edited here":                {"# mine\n", a + "," + enabled, 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			clitest.WantOutput(t, importClients(t, a+","+enabled), 0)
			appendTo(t, manifest, c.edit)
			r := importClients(t, c.later+","+service("new", `"enabled": true`), "-q")
			clitest.WantOutput(t, r, c.code)
			if c.code != 0 {
				assert.Contains(t, r.Err, manifest)
				assert.NoFileExists(t, "out/tenants/old/clients/new.yaml")
				require.NoError(t, os.Remove(manifest))
				clitest.WantOutput(t, importClients(t, c.later), 0)
			}
		})
	}
}

func TestImportStopsAtANewClosure(t *testing.T) {
	const (
		manifest = "out/tenants/old/clients/wiki.yaml"
		realm    = `{"realm": "old", "enabled": true, "roles": {"realm": [{"name": "clerk"}]}, "scopeMappings": [%s], "clients": [
			{"clientId": "wiki", "secret": "s", "redirectUris": ["https://a.example/cb"], "defaultClientScopes": ["roles", "pay"] %s}]}`
		login = "login: {upstream: corp, allow: [{groups: eng}], restrict: [{client: wiki, allow: [{acr: gold}]}]}\n"
	)
	export := func(mappings, fields string) string { return fmt.Sprintf(realm, mappings, fields) }
	const needsRole, needsACR = `{"clientScope": "pay", "roles": ["clerk"]}`, `, "attributes": {"minimum.acr.value": "gold"}`
	const asService = `, "standardFlowEnabled": false, "serviceAccountsEnabled": true`
	open, limited, limitedScope, limitedRoles := export("", ""), export("", needsACR), export(needsRole, ""), export("", `, "fullScopeAllowed": false`)

	replace := func(t *testing.T, old, replacement string) {
		text, err := os.ReadFile(manifest)
		require.NoError(t, err)
		require.Contains(t, string(text), old)
		require.NoError(t, os.WriteFile(manifest, []byte(strings.Replace(string(text), old, replacement, 1)), 0o600))
	}
	run := func(t *testing.T, export string, flags ...string) clitest.Result {
		require.NoError(t, os.WriteFile("realm.json", []byte(export), 0o600))
		return clitest.NewWorld().Run(append([]string{"import", "realm.json", "--out", "out", "-q"}, flags...)...)
	}
	leave := func(*testing.T) {}
	edit := func(t *testing.T) { appendTo(t, manifest, "# mine\n") }
	disable := func(t *testing.T) { appendTo(t, manifest, "enabled: false\n") }
	enable := func(t *testing.T) { replace(t, "enabled: false\n", "") }
	addScope := func(t *testing.T) { replace(t, "\nscopes:\n", "\nscopes:\n  - pay\n") }
	restrict := func(t *testing.T) { appendTo(t, "out/tenants/old/tenant.yaml", login) }
	openAndLift := func(t *testing.T) {
		restrict(t)
		clitest.WantOutput(t, run(t, limited), 0)
		edit(t)
		require.NoError(t, os.Remove("out/tenants/old/tenant.yaml"))
	}

	for name, c := range map[string]struct {
		first   string
		between func(*testing.T)
		second  string
		stopsAt string
	}{
		"an unedited client":             {open, leave, limited, "client"},
		"an edited client":               {open, edit, limited, "client"},
		"a restricted client":            {open, restrict, limited, ""},
		"a disabled client":              {open, disable, limited, ""},
		"a client opened by hand":        {limited, enable, limited, ""},
		"a further reason":               {strings.Replace(open, "/cb", "/*", 1), enable, strings.Replace(limited, "/cb", "/*", 1), "client"},
		"a restriction that was removed": {limited, openAndLift, limited, "client"},
		"a scope":                        {open, edit, limitedScope, "scope pay"},
		"a scope opened by hand":         {limitedScope, addScope, limitedScope, ""},
		"a service's scope":              {export("", asService), edit, export(needsRole, asService), "withheld scope pay"},
		"roles of an edited client":      {open, edit, limitedRoles, "cpctl/visible-roles"},
		"roles of an unedited client":    {open, leave, limitedRoles, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			clitest.WantOutput(t, run(t, c.first), 0)
			c.between(t)
			if c.stopsAt == "" {
				clitest.WantOutput(t, run(t, c.second), 0, "!left open")
				return
			}
			message := manifest + " (" + c.stopsAt + ")"
			clitest.WantOutput(t, run(t, c.second), 8, message)
			clitest.WantOutput(t, run(t, c.second, "--stop-on-warning=false"), 0, message) // so the stop has written nothing
		})
	}
}

func TestImportOfASecondProjectAdvisesPassingAllFiles(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, name := range []string{"payroll", "menu"} {
		page := `{"details": {"totalResult": "1"}, "result": [{"oidcConfig": {"clientId": "` + name + `", "redirectUris": ["https://a.example/cb"]}}]}`
		require.NoError(t, os.WriteFile(name+".json", []byte(page), 0o600))
	}
	run := func(files ...string) clitest.Result {
		return clitest.NewWorld().Run(append([]string{"import", "-t", "old", "--out", "out"}, files...)...)
	}
	clitest.WantOutput(t, run("payroll.json"), 0)
	clitest.WantOutput(t, run("menu.json"), 8, "pass all of them at once", "!has deleted")
	clitest.WantOutput(t, run("payroll.json", "menu.json"), 0, "2 imported")
}

func TestImportNamesADifferingSecretAndARecreatedManifest(t *testing.T) {
	const manifest, secret = "out/tenants/old/clients/a.yaml", "out/secrets/old/a.secret"
	t.Chdir(t.TempDir())
	clitest.WantOutput(t, importClients(t, service("a", `"secret": "the-first-secret-0123456789"`)), 0, "1 secret written to out/secrets", "!warning")
	assert.FileExists(t, "out/secrets/.gitignore")
	require.NoError(t, os.Remove(manifest))

	r := importClients(t, service("a", `"secret": "the-second-secret-0123456789"`), "-q", "-o", "json")
	require.Equal(t, 0, r.Code, r.Err)
	assert.Contains(t, r.Err, manifest)
	assert.Contains(t, r.Err, secret)
	var report struct {
		Recreated   []string `json:"recreated"`
		KeptSecrets []string `json:"kept_secrets"`
	}
	require.NoError(t, json.Unmarshal([]byte(r.Out), &report))
	assert.Equal(t, []string{manifest}, report.Recreated)
	assert.Equal(t, []string{secret}, report.KeptSecrets)
}
