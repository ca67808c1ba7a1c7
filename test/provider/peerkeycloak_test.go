//go:build integration && linux

package provider

import (
	"crypto/rand"
	"crypto/rsa"
	"encoding/json"
	"fmt"
	"html"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/go-jose/go-jose/v4"
	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/long"
	"github.com/cpctl/cpctl/test/support/providertest"
)

// TestPeerKeycloak follows the manual's move from Keycloak, and its way back. The same running applications, and
// the same restrictions, are checked at each stage.
func TestPeerKeycloak(t *testing.T) {
	long.Peer(t)
	home, dir := t.TempDir(), t.TempDir()
	must(t, os.CopyFS(home, os.DirFS(installedAt(t, "CPCTL_TEST_KEYCLOAK"))))
	site := providertest.InstallNPM(t, "testdata/keycloak")
	spa := httptest.NewServer(http.FileServer(http.Dir(site)))
	defer spa.Close()
	front, keycloakAddress, springAddress := newFrontProxy(t), live.ReserveAddress(t), live.ReserveAddress(t)
	keycloak := "http://" + keycloakAddress
	front.backend.Store(keycloak)
	c := &company{server: front.URL, endpoints: front.URL + "/realms/acme/protocol/openid-connect", spring: "http://" + springAddress, spa: spa.URL, site: site}

	private, err := rsa.GenerateKey(rand.Reader, 2048)
	must(t, err)
	c.key = jose.JSONWebKey{Key: private, KeyID: "signed", Use: "sig", Algorithm: "RS256"}
	privateJWK, _ := json.Marshal(c.key)
	publicJWKS, _ := json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{c.key.Public()}})
	localize := strings.NewReplacer("https://id.acme.example", front.URL, "https://sso.acme.example", keycloak, "https://web.acme.example", c.spring,
		"https://spa.acme.example", spa.URL, "SECRET", realmSecret, `"JWKS"`, strconv.Quote(string(publicJWKS))).Replace
	manual := func(heading, language string) string {
		return localize(providertest.ManualBlocks(t, "tokens/keycloak.md", heading, language)[0])
	}
	writeFile(t, site, "index.html", localize(readFile(t, site+"/index.html")))
	must(t, os.MkdirAll(home+"/data/import", 0o700))
	realm := localize(readFile(t, site+"/realm.json"))
	writeFile(t, home, "data/import/acme-realm.json", realm)

	w := &world{Cluster: live.Found(t, 1), t: t}
	must(t, os.Symlink(live.Self(), home+"/bin/cpctl"))
	env := live.Environ(dir, "PATH="+home+"/bin:"+os.Getenv("PATH"), "CPCTL_SERVER="+w.Servers(0), "CPCTL_TIMEOUT=2m",
		"JAVA_HOME="+installedAt(t, "JAVA_HOME"), "JAVA_OPTS="+shortLivedJVM,
		"KC_BOOTSTRAP_ADMIN_USERNAME=admin", "KC_BOOTSTRAP_ADMIN_PASSWORD="+realmSecret)
	shell := func(script string) string {
		cmd := exec.Command("bash", "-euo", "pipefail", "-c", script)
		cmd.Dir, cmd.Env = dir, env
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v\n%s", script, err, out)
		}
		return string(out)
	}
	startKeycloak := func() (stop func()) {
		host, port, _ := strings.Cut(keycloakAddress, ":")
		cmd := exec.Command(home+"/bin/kc.sh", "start", "--optimized", "--import-realm", "--cache=local", "--http-enabled=true",
			"--http-host="+host, "--http-port="+port, "--hostname="+front.URL)
		cmd.Env = env
		return startJVM(t, cmd, "Listening on")
	}

	stop := startKeycloak()
	springApp{"3.5", "Company", readFile(t, "testdata/spring/Company.java"), readFile(t, "testdata/spring/company.yaml")}.
		start(t, springAddress, "ISSUER="+front.URL+"/realms/acme", "SECRET="+realmSecret, "CLIENT_KEY="+string(privateJWK))
	c.earlierToken = c.logIn(t, "manager").field("access_token")
	t.Run("before", c.check)
	before := c.observe(t, realm)

	stop()
	report := page{t: t, status: http.StatusOK, text: shell(manual("Export the realm", "sh"))}
	startKeycloak()
	decisions := report
	decisions.text = report.find(`(?s)Decide before(.*)Fix before`)
	decisions.want(http.StatusOK, "scope payroll: access tokens did not list", "access tokens now also have hr_name",
		"scope orders:admin: only users", "claim groups: the scopes `microprofile-jwt teams`")
	decisions.lacks("passwordPolicy").lacks("scope offline_access") // no client has that scope, so the guest keeps refresh tokens
	general := report
	general.text = report.find(`(?s)For every realm(.*)`)
	general.want(http.StatusOK, "the realm has 4 (1 disabled, 4 local, 3 with roles", "logout: ")
	report.want(http.StatusOK, "sync: service account: it has roles for Keycloak's admin API")

	login := manual("Complete the manifests", "yaml")
	report.want(http.StatusOK, regexp.MustCompile(`\{".*`).FindAllString(login, -1)...)
	for _, restriction := range regexp.MustCompile(`\{"(scope|resource)":.*\]\}`).FindAllString(report.text, -1) {
		if !strings.Contains(login, restriction) {
			login += "    - " + restriction + "\n"
		}
	}
	tenant := filepath.Join(dir, "config/tenants/acme")
	edit := func(name, old, replacement string) {
		writeFile(t, tenant, name, strings.Replace(readFile(t, filepath.Join(tenant, name)), old, replacement, 1))
	}
	edit("tenant.yaml", "settings:", login+"settings:")
	report.want(http.StatusOK, "scope orders:admin: left out")
	report.text = shell("cpctl import realm.json -t acme --keycloak-mode --out config") // it opens what is now restricted
	report.lacks("left out, because")
	edit("clients/spa.yaml", "enabled: false", "post_logout_redirect_uris: ['"+spa.URL+"/']")
	edit("clients/wiki.yaml", "audience:", "audience:\n  - wiki")
	edit("clients/middle.yaml", "grant_types:", "audience: [orders-api]\ngrant_types:")
	shell(manual("Apply them, with the realm's key", "sh"))

	id := path.Base(administer(t, keycloak, http.MethodPost, "/clients", manual("Make the realm the SSO", "json")).want(http.StatusCreated).address)
	for _, name := range []string{"teams", "flat"} {
		scope := administer(t, keycloak, http.MethodGet, "/client-scopes", "").find(`"id":"([^"]+)","name":"` + name + `"`)
		administer(t, keycloak, http.MethodPut, "/clients/"+id+"/default-client-scopes/"+scope, "").want(http.StatusNoContent)
	}
	writeFile(t, dir, "keycloak.secret", administer(t, keycloak, http.MethodGet, "/clients/"+id+"/client-secret", "").field("value"))
	upstream := manual("Make the realm the SSO", "yaml") + "  recheck: 1s\n"
	w.upstreams = writeFile(t, dir, "upstreams.yaml", upstream)
	w.mirrorToken = w.MirrorToken("provider", "--all-tenants", "--signing-keys")
	provider := startReplica(t, w.newMirror()...)
	switchTo := func(backend, frontendURL string) {
		levels := administer(t, keycloak, http.MethodGet, "", "").find(`("acr.loa.map":"\{.*?\}")`) // an update replaces all attributes
		administer(t, keycloak, http.MethodPut, "", fmt.Sprintf(`{"attributes": {"frontendUrl": %q, %s}}`, frontendURL, levels)).want(http.StatusNoContent)
		front.backend.Store(backend)
	}

	switchTo(provider.url, keycloak)
	t.Run("moved", c.check)
	t.Run("comparison", func(t *testing.T) {
		compareFacts(t, before, c.observe(t, realm), report.find(`(?s)Decide before(.*)Not imported:`)+general.text)
	})
	for _, scopes := range []string{"[]", "[email, offline_access]"} {
		t.Run("a person who is disabled after the move, with scopes: "+scopes, func(t *testing.T) {
			writeFile(t, dir, "upstreams.yaml", strings.Replace(upstream, "scopes: []", "scopes: "+scopes, 1))
			var tokens page
			var user string
			poll.Until(t, live.Patience, "Keycloak has an offline session only with its scope", func() bool {
				tokens = c.logIn(t, "clerk")
				user = "/users/" + tokens.tokenPart("access_token", 1).field("sub")
				offline := administer(t, keycloak, http.MethodGet, user+"/offline-sessions/"+id, "").want(http.StatusOK).text
				return (offline == "[]") == (scopes == "[]")
			})
			refresh := func() page { return c.token(t, "py", "refresh_token", "refresh_token", tokens.field("refresh_token")) }
			confirmed := func() string {
				return regexp.MustCompile(`rechecks_total.*result="ok".*`).FindString(provider.probe(t, "/metrics").text)
			}
			earlier := confirmed()
			poll.Until(t, live.Patience, "a recheck succeeds", func() bool {
				refresh().want(http.StatusOK)
				return confirmed() != earlier
			})

			administer(t, keycloak, http.MethodPut, user, `{"enabled": false}`).want(http.StatusNoContent)
			poll.Until(t, live.Patience, "the refresh fails", func() bool { return refresh().field("error") == "invalid_grant" })
			administer(t, keycloak, http.MethodPut, user, `{"enabled": true}`).want(http.StatusNoContent)
		})
	}
	provider.wantLog(t, "a user logged in", "client=spa")

	switchTo(keycloak, "")
	provider.Kill()
	t.Run("back", c.check)
}

// administer calls Keycloak's admin API for the realm, as its console does.
func administer(t *testing.T, server, method, path, body string) page {
	u := newUser(t, http.DefaultTransport)
	token := u.post(server+"/realms/master/protocol/openid-connect/token",
		"grant_type", "password", "client_id", "admin-cli", "username", "admin", "password", realmSecret).want(http.StatusOK).field("access_token")
	r, err := http.NewRequest(method, server+"/admin/realms/acme"+path, strings.NewReader(body))
	must(t, err)
	r.Header = http.Header{"Authorization": {"Bearer " + token}, "Content-Type": {"application/json"}}
	return u.read(u.Do(r))
}

// find returns the first group of a pattern in the page's text.
func (p page) find(pattern string) string {
	p.t.Helper()
	match := regexp.MustCompile(pattern).FindStringSubmatch(p.text)
	if match == nil {
		p.t.Fatalf("want %s, got %d at %s\n%s", pattern, p.status, p.address, p.text)
	}
	return html.UnescapeString(match[1])
}

// logInAtKeycloak opens a URL that leads to Keycloak's login page, and submits the form.
func (u *user) logInAtKeycloak(address, name string) page {
	u.t.Helper()
	return u.post(u.get(address).find(`id="kc-form-login"[^>]* action="([^"]+)"`), "username", name, "password", realmSecret)
}

// company has the URLs of the applications, and of the server that they take for Keycloak.
type company struct {
	server, endpoints, spring, spa string

	// site is the directory with the JavaScript applications and their libraries.
	site string
	// key is the private key of the client "signed".
	key jose.JSONWebKey

	// earlierToken is the manager's access token from the previous stage.
	earlierToken string
}

func (c *company) token(t *testing.T, client, grant string, pairs ...string) page {
	return newUser(t, http.DefaultTransport).post(c.endpoints+"/token", append(pairs, "grant_type", grant, "client_id", client, "client_secret", realmSecret)...)
}

func (c *company) authorize(t *testing.T, name string) page {
	return newUserUntil(t, appCallback).logInAtKeycloak(c.endpoints+"/auth?"+codeRequest("py"), name)
}

func (c *company) logIn(t *testing.T, name string) page {
	t.Helper()
	return c.redeem(t, c.authorize(t, name))
}

func (c *company) redeem(t *testing.T, redirect page) page {
	t.Helper()
	code := redirect.want(http.StatusFound, "code=").parameter("code")
	return c.token(t, "py", "authorization_code", "code", code, "redirect_uri", appCallback).want(http.StatusOK)
}

func (c *company) python(t *testing.T, script string, args ...string) *providertest.Process {
	cmd := exec.Command("python3", append([]string{"-u", "testdata/keycloak/" + script}, args...)...)
	cmd.Env = append(os.Environ(), "PYTHONPATH="+installedAt(t, "CPCTL_TEST_KEYCLOAK_PYTHON"))
	return providertest.Start(t, cmd)
}

// check uses the applications, and then tries what the realm does not allow.
func (c *company) check(t *testing.T) {
	const ok = http.StatusOK
	tokens := c.logIn(t, "manager")
	manager, job := tokens.field("access_token"), c.token(t, "job", "client_credentials").want(ok).field("access_token")
	call := func(t *testing.T, path, token string) page { t.Helper(); return getWithToken(t, c.spring+path, token) }
	wantLine := func(t *testing.T, p *providertest.Process, label, want string) {
		if got := p.Next(label); got != want {
			t.Errorf("%s: got %s, want %s", label, got, want)
		}
	}

	t.Run("API with scopes", func(t *testing.T) {
		call(t, "/scopes", job).want(ok, "SCOPE_orders:read")
		call(t, "/scopes", manager).want(ok, "SCOPE_orders:read", "SCOPE_orders:admin")
	})
	t.Run("API with people's roles", func(t *testing.T) { call(t, "/roles", manager).want(ok, "ROLE_admin") })
	t.Run("API with services' roles", func(t *testing.T) { call(t, "/roles", job).want(ok, "ROLE_user") })
	t.Run("API that introspects", func(t *testing.T) { call(t, "/introspected", job).want(ok, "SCOPE_orders:read") })
	t.Run("API that exchanges", func(t *testing.T) {
		exchanged := call(t, "/exchange", job).want(ok).text
		payload(t, exchanged).want(ok, `"azp":"middle"`)
		call(t, "/introspected", exchanged).want(ok, "SCOPE_orders:read")
		call(t, "/roles", exchanged).want(ok, "ROLE_user")
	})
	t.Run("API with a fixed URL for keys", func(t *testing.T) {
		wantLine(t, c.python(t, "verify.py", c.server+"/realms/acme", job, manager, c.earlierToken), "verified", "3")
	})
	t.Run("API with rows by sub", func(t *testing.T) {
		call(t, "/scopes", manager).find("^(" + call(t, "/scopes", c.earlierToken).want(ok).find(`^([\w-]+) `) + ") ")
	})
	for credential, client := range map[string]string{"secret": "job", "key": "signed"} {
		t.Run("service with a "+credential, func(t *testing.T) {
			call(t, "/scopes", call(t, "/services/"+client, "").want(ok).text).want(ok, "SCOPE_orders:read")
		})
	}
	t.Run("curl", func(t *testing.T) {
		out, err := exec.Command("curl", "-fsS", "-u", "job:"+realmSecret, "-d", "grant_type=client_credentials", c.endpoints+"/token").Output()
		must(t, err)
		call(t, "/scopes", page{text: string(out)}.field("access_token")).want(ok)
	})
	t.Run("web application", func(t *testing.T) {
		u := newUserUntil(t, appCallback)
		refreshToken := u.logInAtKeycloak(c.spring+"/session", "clerk").find(`^clerk (.+)`)
		c.token(t, "web", "refresh_token", "refresh_token", refreshToken).want(ok)
		u.post(c.spring+"/logout", "_csrf", u.get(c.spring+"/logout").find(`name="_csrf"[^>]* value="([^"]+)"`)).want(ok, "Goodbye")
		c.token(t, "web", "refresh_token", "refresh_token", refreshToken).want(http.StatusBadRequest, "invalid_grant")
		u.logInAtKeycloak(c.spring+"/session", "clerk").want(ok, "clerk ") // it needs the password again
	})
	t.Run("python-keycloak", func(t *testing.T) {
		p := c.python(t, "application.py", c.server, realmSecret, appCallback)
		wantLine(t, p, "service", "True True")
		wantLine(t, p, "verified with public_key", "service-account-py")
		fmt.Fprintln(p.Input, newUserUntil(t, appCallback).logInAtKeycloak(p.Next("open"), "clerk").parameter("code"))
		wantLine(t, p, "person", "clerk")
		wantLine(t, p, "after the logout", "400")
	})
	t.Run("keycloak-connect", func(t *testing.T) {
		guest := c.logIn(t, "guest").field("access_token")
		p := providertest.Start(t, exec.Command("node", c.site+"/connect.cjs", c.server, realmSecret, appCallback, job, guest))
		fmt.Fprintln(p.Input, newUserUntil(t, appCallback).logInAtKeycloak(p.Next("open"), "clerk").parameter("code"))
		wantLine(t, p, "person", "clerk")
		wantLine(t, p, "statuses", "200 403 200 403") // the clerk's access token and ID token, job and guest
	})
	t.Run("keycloak-js", func(t *testing.T) {
		b := providertest.NewBrowser(t)
		b.Open(c.spa)
		b.Wait("Password")
		b.Type("manager")
		b.Tab()
		b.Enter(realmSecret)
		b.Wait("manager@acme.example, admin: true, refreshed: true")
		b.Click("button")
		b.Wait("Password")
	})

	login := c.endpoints + "/auth?" + codeRequest("py")
	t.Run("essential acr", func(t *testing.T) {
		requiring := func(level string) string {
			return login + "&claims=" + url.QueryEscape(`{"id_token":{"acr":{"essential":true,"values":["`+level+`"]}}}`)
		}
		u := newUserUntil(t, appCallback)
		c.redeem(t, u.logInAtKeycloak(login, "clerk")).tokenPart("access_token", 1).want(ok, `"acr":"silver"`)
		u.get(requiring("gold")+"&prompt=none").want(http.StatusFound, appCallback, "error=")
		if refusal := u.get(requiring("unknown")); strings.HasPrefix(refusal.address, appCallback) {
			refusal.want(http.StatusFound, "error=")
		}
		// The realm's second factor is another password form.
		c.redeem(t, u.logInAtKeycloak(requiring("gold"), "clerk")).tokenPart("access_token", 1).want(ok, `"acr":"gold"`)
	})
	t.Run("login options", func(t *testing.T) {
		u := newUserUntil(t, appCallback)
		c.redeem(t, u.logInAtKeycloak(login, "clerk"))
		u.get(login+"&kc_action=UPDATE_PASSWORD").want(ok, "password-new")
	})
	t.Run("logout by a server", func(t *testing.T) {
		u := newUserUntil(t, appCallback)
		ended, otherBrowser := c.redeem(t, u.logInAtKeycloak(login, "clerk")), c.logIn(t, "clerk")
		newUserUntil(t, appCallback).get(c.endpoints + "/logout?id_token_hint=" + ended.field("id_token")).want(ok)
		c.token(t, "py", "refresh_token", "refresh_token", ended.field("refresh_token")).want(http.StatusBadRequest, "invalid_grant")
		c.token(t, "py", "refresh_token", "refresh_token", otherBrowser.field("refresh_token")).want(ok)
		c.redeem(t, u.logInAtKeycloak(login, "clerk")) // it needs the password again
	})

	t.Run("clients without full scope", c.checkVisibleRoles)
	t.Run("restrictions", func(t *testing.T) {
		c.token(t, "retired", "client_credentials").want(http.StatusUnauthorized)
		c.authorize(t, "disabled").want(ok, "Account is disabled")
		for _, response := range []page{c.token(t, "job", "client_credentials"), c.token(t, "py", "client_credentials", "scope", "orders:admin"), c.logIn(t, "clerk")} {
			response.tokenPart("access_token", 1).lacks("admin")
		}
		c.logIn(t, "guest").tokenPart("access_token", 1).lacks("orders-api")
		call(t, "/roles", tokens.field("id_token")).want(ok).lacks("ROLE_")
	})
	c.earlierToken = manager
}

// checkVisibleRoles logs the manager in to clients that may see only some of that person's roles.
func (c *company) checkVisibleRoles(t *testing.T) {
	mapped := []string{
		"realm_access.roles=user", "flat_roles=user", "resource_access.orders-api.roles=read", "resource_access.partner.roles=reseller",
	}
	for _, login := range []struct {
		client, scope string
		want          []string
	}{
		{"kiosk", "", nil},
		{"partner", "", mapped},
		{"partner", "orders:admin", append([]string{"realm_access.roles=admin", "flat_roles=admin"}, mapped...)},
	} {
		client := realmClient{ClientID: login.client, RedirectURIs: []string{appCallback}}
		observed := facts{}
		c.addTokens(t, observed, "+ ", client, c.tryLogin(t, client, "manager", login.scope).want(http.StatusOK))
		roles := map[string][]string{}
		for fact := range observed {
			if source, claim, _ := strings.Cut(fact[2:], " "); strings.Contains(claim, "roles=") {
				roles[source] = append(roles[source], claim)
			}
		}
		assert.ElementsMatch(t, login.want, roles["access"], "the access token of %s with %q", login.client, login.scope)
		assert.ElementsMatch(t, login.want, roles["refreshed"], "the refreshed token of %s with %q", login.client, login.scope)
		for source, claims := range roles {
			assert.Subset(t, login.want, claims, "%s of %s with %q", source, login.client, login.scope)
		}
	}
}
