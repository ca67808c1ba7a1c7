//go:build integration && linux

package provider

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"golang.org/x/oauth2"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/long"
	"github.com/cpctl/cpctl/test/support/providertest"
)

const devSecret = "cpctl-dev-secret-not-for-production"

// devCommand returns "cpctl dev" with dir as its working, home and temporary directory.
func devCommand(dir string, flags ...string) *exec.Cmd {
	cmd := exec.Command(live.Self(), append([]string{"dev"}, flags...)...)
	cmd.Args[0], cmd.Dir, cmd.Env = "cpctl", dir, live.Environ(dir)
	return cmd
}

// startDev starts a command from devCommand, and waits until it is ready.
func startDev(t *testing.T, cmd *exec.Cmd) *replica {
	t.Helper()
	d := &replica{t: t, logFile: filepath.Join(t.TempDir(), "log"), transport: http.DefaultTransport}
	log, err := os.Create(d.logFile)
	must(t, err)
	defer log.Close()
	cmd.Stderr = log
	d.Process = providertest.Start(t, cmd)
	t.Cleanup(func() {
		d.Process.Process.Signal(syscall.SIGTERM)
		d.Wait()
		if t.Failed() {
			t.Log(readFile(t, d.logFile))
		}
	})
	d.url = d.Next("ready")
	return d
}

// newDevUser returns a browser that follows all redirects but those to an application.
func newDevUser(t *testing.T, via http.RoundTripper) *user {
	u := newUser(t, via)
	u.CheckRedirect = func(next *http.Request, _ []*http.Request) error {
		if next.URL.Port() == "3000" || next.URL.Host == "app.acme.test" {
			return http.ErrUseLastResponse
		}
		return nil
	}
	return u
}

func (u *user) authorizeAtDev(issuer, client, query string) page {
	u.t.Helper()
	return u.get(issuer + "/authorize?response_type=code&redirect_uri=http://localhost:3000/callback&code_challenge_method=S256&code_challenge=" +
		oauth2.S256ChallengeFromVerifier(u.verifier) + "&client_id=" + client + "&" + query)
}

func (u *user) devToken(issuer, client string, pairs ...string) page {
	u.t.Helper()
	return u.post(strings.Replace(issuer, "://", "://"+client+":"+devSecret+"@", 1)+"/oauth/token", pairs...)
}

// logInAtDev returns the token response of a login that needs no page.
func (u *user) logInAtDev(issuer, client, query string) page {
	u.t.Helper()
	code := u.authorizeAtDev(issuer, client, query).want(http.StatusFound, "code=").parameter("code")
	return u.devToken(issuer, client, "grant_type", "authorization_code", "code", code, "code_verifier", u.verifier,
		"redirect_uri", "http://localhost:3000/callback").want(http.StatusOK)
}

// withHost replaces the Host header of each request, but not its destination.
type withHost string

func (host withHost) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Host = string(host)
	return http.DefaultTransport.RoundTrip(r)
}

func TestDevSample(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	cmd := devCommand(dir, "--listen", "127.0.0.1:0")
	// Each of these would cause an error or leave a file if it had an effect.
	cmd.Env = append(cmd.Env, "CPCTL_CONTEXT=production", "CPCTL_OUTPUT=nonsense", "CPCTL_URL=nonsense", "CPCTL_LISTEN=nonsense", "CPCTL_DATA_DIR="+dir+"/mine")
	d := startDev(t, cmd)
	acme := d.url + "/acme"

	t.Run("printed commands", func(t *testing.T) {
		if _, err := exec.LookPath("curl"); err != nil {
			t.Skip(err)
		}
		commands := regexp.MustCompile(`(?m)^  (curl|export) .*`).FindAllString(readFile(t, d.logFile), -1)
		shell := exec.Command("sh", "-ec", strings.Join(commands, "\n")+"\n\"$0\" client list -t acme -o name", live.Self())
		shell.Env = live.Environ(dir)
		printed, err := shell.Output()
		assert.NoError(t, err, "%q\n%s", commands, printed)
		assert.Contains(t, string(printed), `"access_token":"ey`, "%q", commands)
		assert.Contains(t, string(printed), "client/acme/web", "%q", commands)
		d.wantLog(t, "issued a token", "client=batch")
	})
	t.Run("login_hint", func(t *testing.T) {
		u := newDevUser(t, d)
		for _, login := range [][2]string{{"login_hint=ana", "dev|ana"}, {"login_hint=Ben@acme.example&prompt=login", "dev|ben"}} {
			code := u.authorizeAtDev(acme, "web", "scope=openid+email&"+login[0]).want(http.StatusFound, "code=").parameter("code")
			tokens := u.devToken(acme, "web", "grant_type", "authorization_code", "code", code, "code_verifier", u.verifier, "redirect_uri", "http://localhost:3000/callback")
			payload(t, tokens.want(http.StatusOK).field("id_token")).want(http.StatusOK, `"sub":"`+login[1]+`"`, `"iss":"`+acme+`"`, `"auth_time"`)
		}
		newDevUser(t, d).authorizeAtDev(acme, "web", "scope=openid&login_hint=<eve>").want(http.StatusOK, "No test user has", "&lt;eve&gt;", "For testing only")
	})
	t.Run("other pages", func(t *testing.T) {
		u := newDevUser(t, d)
		u.get(d.url).want(http.StatusOK, acme, "For testing only")
		for _, path := range []string{"/token", "/oauth/token"} {
			u.get(d.url + path).want(http.StatusNotFound)
			d.wantLog(t, "refused", d.url[len("http://"):]+path)
		}
		u.get(acme+"/device").want(http.StatusOK, "For testing only")
		u.get(acme+"/missing").want(http.StatusNotFound, "For testing only")
	})
	t.Run("default applications", func(t *testing.T) {
		u := newDevUser(t, d)
		token := u.logInAtDev(acme, "web", "scope=openid&login_hint=ana").field("id_token")
		if header, _ := base64.RawURLEncoding.DecodeString(strings.Split(token, ".")[0]); !strings.Contains(string(header), `"RS256"`) {
			t.Errorf("the ID token has the header %s", header)
		}
		p := u.get(acme + "/end_session?post_logout_redirect_uri=http://localhost:3000&id_token_hint=" + token)
		if p.address != "http://localhost:3000" {
			t.Errorf("the logout ends with status %d at %s", p.status, p.address)
		}
	})
	t.Run("host names", func(t *testing.T) {
		for host, want := range map[string]int{
			"localhost:49153": 200, "cpctl:8080": 200, "LocalHost": 200, "[::1]:1": 200, "id.localhost:8080": 200, "host.docker.internal:8080": 200,
			"rebound.example:8080": 404, "localhost.example": 404, "127.0.0.1.example": 404, "example.": 404,
		} {
			u := newDevUser(t, withHost(host))
			u.get(d.url).want(want)
			u.get(acme + "/keys").want(want)
			u.get(d.url + "/livez").want(http.StatusOK)
			if tokens := u.devToken(acme, "batch", "grant_type", "client_credentials").want(want); want == http.StatusOK {
				payload(t, tokens.field("access_token")).want(http.StatusOK, `"iss":"`+acme+`"`)
			}
		}
		alias := strings.Replace(acme, "127.0.0.1", "localhost", 1)
		payload(t, newDevUser(t, nil).logInAtDev(alias, "web", "scope=openid&login_hint=ana").field("id_token")).want(http.StatusOK, `"iss":"`+acme+`"`)
	})
	t.Run("as the SSO of the guide", func(t *testing.T) {
		w := newWorld(t, 1)
		writeFile(t, w.Dir, "corp.secret", devSecret)
		upstreams := providertest.ManualBlocks(t, "tokens/2-people-and-mcp.md", "Connect your SSO", "yaml")[0]
		writeFile(t, w.Dir, "upstreams.yaml", strings.NewReplacer("https://sso.acme.example", acme, "client_id: cpctl", "client_id: web").Replace(upstreams)+"  recheck: 1s\n")
		flags := w.newMirror()
		p := startReplica(t, flags...)
		w.cpctl("tenant", "update", "acme", "--issuer", p.url, "--set", "login.max_session=30d", "--wait")
		assert.NotContains(t, runProvider(t, nil, append(flags, "--check")...).want(0).text, "warning")
		u := newDevUser(t, p)
		choice := u.get(p.url + "/authorize?client_id=app&response_type=code&scope=api&code_challenge_method=S256&code_challenge=" +
			oauth2.S256ChallengeFromVerifier(u.verifier) + "&redirect_uri=" + appCallback)
		code := u.approve(u.post(choice.want(http.StatusOK, "Choose a test user").address, "user", "ana").want(http.StatusOK, p.url+"/consent", "ana@acme.example"))
		tokens := u.post(p.url+"/oauth/token", "grant_type", "authorization_code", "client_id", "app", "code", code, "code_verifier", u.verifier).want(http.StatusOK)
		refreshLater := func() page {
			time.Sleep(time.Second) // the value of recheck
			return u.post(p.url+"/oauth/token", "grant_type", "refresh_token", "client_id", "app", "refresh_token", tokens.field("refresh_token"))
		}
		tokens = refreshLater().want(http.StatusOK)
		p.wantOnlySuccessfulRechecks(t)

		export := regexp.MustCompile(`(?m)^  export .*`).FindString(readFile(t, d.logFile))
		shell := exec.Command("sh", "-ec", export+"\n\"$0\" session revoke -t acme --claim email=ana@acme.example --yes --wait", live.Self())
		shell.Env = live.Environ(dir)
		if out, err := shell.CombinedOutput(); err != nil {
			t.Fatalf("session revoke: %v\n%s", err, out)
		}
		refreshLater().want(http.StatusBadRequest, "invalid_grant")
		p.awaitRechecks(t, "ended", 1)
	})

	must(t, cmd.Process.Signal(syscall.SIGINT))
	must(t, cmd.Wait())
	if left, _ := filepath.Glob(dir + "/*"); len(left) > 0 {
		t.Errorf("%s is left", left)
	}
}

func TestDevSampleAdmitsCustomUsers(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	writeFile(t, dir, "users.yaml", "- {sub: kim, name: Kim, groups: [ops], cost_center: north, 'odd name': x}")
	d := startDev(t, devCommand(dir, "--listen", "127.0.0.1:0", "--users", "users.yaml"))
	tokens := newDevUser(t, d).logInAtDev(d.url+"/acme", "web", "scope=openid+profile&login_hint=kim")
	payload(t, tokens.field("id_token")).want(http.StatusOK, `"sub":"dev|kim"`, `"name":"Kim"`, `"cost_center":"north"`).lacks("groups").lacks("cpctl_test_user")
	d.wantLog(t, "warning:", "odd name")
}

// An import leads to a login without edits, and a tenant that has a login stays as it is.
func TestDevAdmitsUsersToImportedTenants(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	writeFile(t, dir, "users.yaml", "- {sub: kim, cost_center: north}")
	writeFile(t, dir, "realm.json", `{"realm": "old", "enabled": true, "clients": [
		{"clientId": "wildcard", "secret": "a-secret-of-the-first", "redirectUris": ["*"]},
		{"clientId": "off", "enabled": false, "secret": "a-secret-of-the-second", "redirectUris": ["http://localhost:3000/callback"]},
		{"clientId": "notified", "secret": "a-secret-of-the-third", "redirectUris": ["http://localhost:3000/callback"],
			"attributes": {"backchannel.logout.url": "https://app.acme.test/logout"}}]}`)
	convert := devCommand(dir)
	convert.Args = []string{"cpctl", "import", "realm.json", "--out", "config"}
	if out, err := convert.CombinedOutput(); err != nil {
		t.Fatalf("cpctl import: %v\n%s", err, out)
	}
	writeFile(t, dir, "more.yaml", `
- {kind: client, tenant: old, client_id: shop, first_party: true, identity_providers: [ldap], token_endpoint_auth_method: none,
   client_uri: "http://shop.localhost:3000", redirect_uris: ["http://shop.localhost:3000/cb"], post_logout_redirect_uris: ["http://shop.localhost:3000"]}
- {kind: tenant, slug: strict, login: {upstream: corp, allow: [{groups: eng}]}}
- {kind: client, tenant: strict, client_id: web, first_party: true, redirect_uris: ["http://localhost:3000/callback"]}`)
	d := startDev(t, devCommand(dir, "--listen", "127.0.0.1:0", "-f", "config", "-f", "more.yaml", "--users", "users.yaml"))

	u, old := newDevUser(t, d), d.url+"/old"
	for _, client := range []string{"wildcard", "notified"} {
		tokens := u.logInAtDev(old, client, "scope=openid+profile&login_hint=kim")
		payload(t, tokens.field("id_token")).want(http.StatusOK, `"sub":"dev|kim"`, `"cost_center":"north"`)
		d.wantLog(t, "warning:", "client/old/"+client)
	}
	u.get(old+"/authorize?client_id=shop&response_type=code&scope=openid&redirect_uri=http://shop.localhost:3000/cb&code_challenge_method=S256&code_challenge="+
		oauth2.S256ChallengeFromVerifier(u.verifier)).want(http.StatusFound, "http://shop.localhost:3000/cb?", "code=")
	u.authorizeAtDev(old, "off", "scope=openid&login_hint=kim").want(http.StatusForbidden)
	u.authorizeAtDev(d.url+"/strict", "web", "scope=openid&login_hint=kim").want(http.StatusForbidden)
}

// A harness reads one line of JSON, and may end the command with SIGKILL.
func TestDevPrintsJSON(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	cmd := devCommand(dir, "--listen", "127.0.0.1:0", "-o", "json")
	out, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())
	defer cmd.Wait()
	defer cmd.Process.Kill()
	var facts struct {
		Server  string
		Tenants []struct {
			Endpoint string `json:"token_endpoint"`
			Clients  []map[string]any
		}
	}
	must(t, json.NewDecoder(out).Decode(&facts))
	endpoint, _ := url.Parse(facts.Tenants[0].Endpoint)
	batch := facts.Tenants[0].Clients[0]
	endpoint.User = url.UserPassword(batch["client_id"].(string), batch["client_secret"].(string))
	newUser(t, nil).post(endpoint.String(), "grant_type", "client_credentials").want(http.StatusOK)

	must(t, cmd.Process.Kill())
	poll.Until(t, live.Patience, "the directory is removed", func() bool {
		_, err := os.Stat(filepath.Dir(filepath.Dir(strings.TrimPrefix(facts.Server, "unix:"))))
		return os.IsNotExist(err)
	})
}

func TestDevRejectsBadInput(t *testing.T) {
	t.Parallel()
	const tenant = "kind: tenant\nslug: acme\n---\n"
	for _, c := range []struct{ flags, file, want string }{
		{"--users f", "- {sub: ana}\n- {email: ben@acme.example}", `f:2:.*sub: is missing`},
		{"--users f", "\xff\xfe-\x00 \x00s\x00u\x00b\x00:\x00 \x007\x00\r\x00\n\x00", `f:1:.*sub: must be text`},
		{"--users f", "\ufeff- {sub: ana, email: a@acme.example}\r\n- {sub: ben, email: A@acme.example}", `f:2:.*already identifies another user`},
		{"--users f", "- {sub: ana, email_verified: maybe}", `f:1:.*must be true or false`},
		{"--users f", "- {sub: ana}\n- ben", `f:2:.*not an object`},
		{"--users f", "- {sub: ana}\n- {sub: [ben", `f:2:`},
		{"-f f", tenant + "kind: client\ntenant: acme\nclient_id: a\ngrant_types: [client_credentials]\nscopes: [missing]", `f:8:.*missing`},
		{"-f f", "kind: scope\nname: a", `f:1:.*tenant: is missing`}, // although the context has a tenant
		{"--values f", "A: b", `--values requires -f`},
		{"--listen :8080", "", `requires --url`},
		{"--url http://id.example", "", `--url must use https`},
		{"--data-dir .", "", `--data-dir does not apply`},
	} {
		dir := t.TempDir()
		writeFile(t, dir, "f", c.file)
		must(t, os.MkdirAll(dir+"/.config/cpctl", 0o700))
		writeFile(t, dir, ".config/cpctl/config.yaml", "format_version: '1.0'\ncurrent_context: a\ncontexts: [{name: a, servers: ['unix:none'], tenant: acme}]")
		out, err := devCommand(dir, strings.Fields("--listen 127.0.0.1:0 "+c.flags)...).CombinedOutput()
		if err == nil || !regexp.MustCompile(c.want).Match(out) {
			t.Errorf("%s with %q: got %v, want an error with %s:\n%s", c.flags, c.file, err, c.want, out)
		}
	}
}

// The manifests come from a cluster with https issuers, and the files of the manual are added to them.
func TestDevServesExportedManifests(t *testing.T) {
	t.Parallel()
	const productionMCP = "https://mcp.acme.test/mcp"
	w := newWorld(t, 1)
	w.cpctl("scope", "create", "mcp:tools", "-t", "acme", "--claim", "email")
	w.cpctl("tenant", "update", "acme", "--set", "protected=true", "--set", "registration=open", "--add", "registration_scopes=mcp:tools",
		"--add", `resources={"uri": "`+productionMCP+`"}`, "--set", `settings={"smtp": {"secret_file": "`+w.Dir+`/corp.secret"}}`)
	w.setLogin(`"allow": [{"groups": "eng"}, {"groups": "sales"}], "restrict": [{"resource": "` + productionMCP + `", "allow": [{"groups": "eng"}]}]`)
	w.cpctl("tenant", "create", "robots", "--issuer", "https://id.robots.test", "--set", "key_policy.alg=EdDSA", "--set", "key_policy.auto_rotate=true")
	w.cpctl("client", "create", "job", "-t", "robots", "--set", `workload={"issuer": "https://ci.test", "subject": "job"}`, "--set", "jwks_uri=https://ci.test/jwks")
	w.cpctl("client", "create", "dpop", "-t", "robots", "--grant-type", "client_credentials", "--set", "dpop_bound_access_tokens=true")
	dir := t.TempDir()
	w.cpctl("export", "--out", dir+"/tenants", "--secret-hashes")
	writeFile(t, dir, "tenants/acme/tenant.yaml", strings.ReplaceAll(readFile(t, dir+"/tenants/acme/tenant.yaml"), productionMCP, "${MCP_URL}"))
	files := providertest.ManualBlocks(t, "tokens/dev.md", "Your own tenants", "yaml")
	for i, name := range []string{"tenants/acme/clients/shop.yaml", "local.yaml", "users.yaml"} {
		writeFile(t, dir, name, files[i])
	}
	flags := strings.Fields(providertest.ManualBlocks(t, "tokens/dev.md", "Your own tenants", "sh")[0])[2:]

	t.Run("services", func(t *testing.T) {
		d := startDev(t, devCommand(dir, append(flags, "--listen", "127.0.0.1:0")...))
		u := newDevUser(t, d)
		for tenant, client := range map[string]string{"acme": "batch", "robots": "job"} {
			token := u.devToken(d.url+"/"+tenant, client, "grant_type", "client_credentials").want(http.StatusOK).field("access_token")
			payload(t, token).want(http.StatusOK, `"iss":"`+d.url+"/"+tenant+`"`)
		}
		u.post(strings.Replace(d.url, "://", "://batch:"+w.batchSecret+"@", 1)+"/acme/oauth/token", "grant_type", "client_credentials").want(http.StatusUnauthorized)
		d.wantLog(t, "refused", "client=batch", "the secret is wrong")
		d.wantLog(t, "serves only machines")
		if strings.Contains(readFile(t, d.logFile), "warning:") {
			t.Error("valid manifests cause a warning")
		}
		d.wantLog(t, "dpop (rejected", "dpop_bound_access_tokens")
		u.authorizeAtDev(d.url+"/acme", "shop", "scope=openid&login_hint=ben").want(http.StatusOK, "Allow access?", "For testing only")
	})

	t.Run("people", func(t *testing.T) {
		long.Test(t) // it builds the MCP programs
		address, mcp := live.ReserveAddress(t), filepath.Join(dir, "mcp")
		if out, err := exec.Command("go", "-C", providertest.Repository(t)+"/test/support/providertest/testdata/mcp", "build", "-buildvcs=false", "-o", mcp, ".").CombinedOutput(); err != nil {
			t.Fatalf("build the MCP programs: %v\n%s", err, out)
		}
		server := providertest.Start(t, exec.Command(mcp, "server", "http://"+address+"/acme", "")).Next("ready")
		d := startDev(t, devCommand(dir, append(flags, "--listen", address, "--values", writeFile(t, dir, "mcp.yaml", "MCP_URL: "+server))...))

		callbacks := make(chan string, 1)
		app := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/callback" {
				callbacks <- "http://" + r.Host + r.RequestURI
				fmt.Fprintln(w, "Back at the application")
			}
		}))
		defer app.Close()
		logIn := func(name string) (*providertest.Process, *providertest.Browser) {
			b := providertest.NewBrowser(t)
			client := providertest.Start(t, exec.Command(mcp, "client", server, `{"metadata": {"redirect_uris": ["`+app.URL+`/callback"], "token_endpoint_auth_method": "none"}}`))
			b.Open(client.Next("open"))
			b.Wait("Choose a test user")
			b.Fits("test users")
			b.Click("button[value=" + name + "]")
			return client, b
		}

		client, b := logIn("ana")
		b.Wait("Allow access?")
		b.Click("button[value=yes]")
		b.Wait("Back at the application")
		fmt.Fprintf(client.Input, "%s\ncall\n", <-callbacks)
		payload(t, client.Next("result")).want(http.StatusOK, `"sub":"corp|ana"`, `"aud":["`+server+`"]`, `"email":"ana@acme.example"`)

		_, b = logIn("ben")
		d.wantLog(t, "refused", "corp|ben", "restrict")
		b.Wait(server)
	})
}
