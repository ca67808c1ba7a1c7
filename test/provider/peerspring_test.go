//go:build integration && linux

package provider

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/long"
	"github.com/cpctl/cpctl/test/support/providertest"
)

// shortLivedJVM has the options with which a JVM starts fastest.
const shortLivedJVM = "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Xmx768m"

// installedAt returns a directory that .ci/tools has put in an environment variable, or skips the test.
func installedAt(t *testing.T, variable string) string {
	t.Helper()
	if os.Getenv(variable) == "" {
		t.Skip(variable + " is not set; see .ci/tools")
	}
	return os.Getenv(variable)
}

// startJVM starts a server, and waits until its output has the text ready.
func startJVM(t *testing.T, cmd *exec.Cmd, ready string) (stop func()) {
	t.Helper()
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	must(t, err)
	defer log.Close()
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = log, log, &syscall.SysProcAttr{Setpgid: true}
	must(t, cmd.Start())
	exited := make(chan struct{})
	go func() {
		cmd.Wait()
		close(exited)
	}()
	stop = sync.OnceFunc(func() {
		syscall.Kill(-cmd.Process.Pid, syscall.SIGTERM)
		<-exited
	})
	t.Cleanup(func() {
		if stop(); t.Failed() {
			t.Log(readFile(t, log.Name()))
		}
	})
	poll.Until(t, 10*time.Minute, cmd.Path+" is ready", func() bool {
		select {
		case <-exited:
			t.Fatalf("%s has exited", cmd.Path)
		default:
		}
		return strings.Contains(readFile(t, log.Name()), ready)
	})
	return stop
}

// springApp is a Spring Boot application that consists of one class.
type springApp struct{ version, class, source, config string }

func (a springApp) start(t *testing.T, address string, env ...string) {
	t.Helper()
	dir := t.TempDir()
	classPath := dir + ":" + filepath.Join(installedAt(t, "CPCTL_TEST_SPRING"), a.version, "*")
	writeFile(t, dir, "application.yaml", a.config)
	host, port, _ := strings.Cut(address, ":")
	compile := exec.Command("javac", "--release", "25", "-proc:none", "-cp", classPath, "-d", dir, writeFile(t, dir, a.class+".java", a.source))
	run := exec.Command("java", "-cp", classPath, "-Djava.io.tmpdir="+dir, "example."+a.class, "--server.address="+host, "--server.port="+port)
	compile.Env = append(os.Environ(), "JAVA_TOOL_OPTIONS="+shortLivedJVM)
	run.Env = append(compile.Environ(), env...)
	if out, err := compile.CombinedOutput(); err != nil {
		t.Fatalf("compile %s: %v\n%s", a.class, err, out)
	}
	startJVM(t, run, "Started "+a.class)
}

// frontProxy is a reverse proxy whose backend can change.
type frontProxy struct {
	*httptest.Server
	backend atomic.Value // a URL without a path
}

func newFrontProxy(t *testing.T) *frontProxy {
	p := &frontProxy{}
	p.Server = httptest.NewServer(&httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.Out.URL.Scheme, r.Out.URL.Host, _ = strings.Cut(p.backend.Load().(string), "://")
	}})
	t.Cleanup(p.Close)
	return p
}

// newUserUntil returns a user who follows all redirects, except to URLs with the given prefix.
func newUserUntil(t *testing.T, prefix string) *user {
	u := newUser(t, http.DefaultTransport)
	u.CheckRedirect = func(next *http.Request, previous []*http.Request) error {
		if strings.HasPrefix(next.URL.String(), prefix) || len(previous) > 20 {
			return http.ErrUseLastResponse
		}
		return nil
	}
	return u
}

func getWithToken(t *testing.T, address, token string) page {
	t.Helper()
	r, err := http.NewRequest(http.MethodGet, address, nil)
	must(t, err)
	r.Header.Set("Authorization", "Bearer "+token)
	u := newUser(t, http.DefaultTransport)
	return u.read(u.Do(r))
}

// TestPeerSpring runs the manual's settings for Spring with an ordinary tenant.
func TestPeerSpring(t *testing.T) {
	long.Peer(t)
	const ok, api = http.StatusOK, "https://api.acme.example"
	front := newFrontProxy(t)
	w := newEmptyWorld(t)
	w.cpctl("tenant", "create", "acme", "--issuer", front.URL, "--set", `login={"upstream": "corp", "allow": [{"groups": "eng"}]}`)
	w.cpctl("key", "rotate", "-t", "acme")
	w.cpctl("client", "create", "batch", "-t", "acme", "--grant-type", "client_credentials", "--add", "audience="+api, "--add", "audience="+ledger,
		"--secret-out", w.Dir+"/batch.secret")
	w.batchSecret = strings.TrimSpace(readFile(t, w.Dir+"/batch.secret"))
	front.backend.Store(startReplica(t, w.newMirror()...).url)
	bean := providertest.ManualBlocks(t, "tokens/relying-parties.md", "Spring APIs", "java")[0]
	source := strings.Replace(readFile(t, "testdata/spring/Manual.java"), "// The test inserts the manual's bean here.",
		strings.ReplaceAll(bean, "https://id.acme.example", front.URL), 1)

	for _, version := range []string{"3.5", "4.2"} {
		t.Run(version, func(t *testing.T) {
			address, client, secretFile := live.ReserveAddress(t), "web-"+version, filepath.Join(t.TempDir(), "secret")
			app := "http://" + address
			w.cpctl("client", "create", client, "-t", "acme", "--redirect-uri", app+"/login/oauth2/code/acme", "--redirect-uri", appCallback,
				"--set", "first_party=true", "--add", "audience="+api, "--secret-out", secretFile, "--wait")
			secret := strings.TrimSpace(readFile(t, secretFile))
			springApp{version, "Manual", source, fmt.Sprintf(
				"spring.security.oauth2.client: {provider.acme.issuer-uri: %q, registration.acme: {client-id: %s, client-secret: %q, scope: openid}}",
				front.URL, client, secret)}.start(t, address)

			u := newUserUntil(t, w.sso.URL)
			allowNoPKCE := func() { w.cpctl("client", "update", client, "-t", "acme", "--set", "require_pkce=false", "--wait") }
			if version == "3.5" {
				u.get(app+"/oauth2/authorization/acme").want(ok, "Invalid credentials")
				allowNoPKCE()
			}
			u.get(w.sso.authenticate(u.get(app+"/oauth2/authorization/acme"), ssoLogin{})).want(ok, "Hello, corp|u1")

			serviceToken := func(resource string) string {
				return u.post(front.URL+"/oauth/token", "grant_type", "client_credentials", "client_id", "batch", "client_secret", w.batchSecret,
					"resource", resource).want(ok).field("access_token")
			}
			getWithToken(t, app, serviceToken(api)).want(ok, "Hello, batch")
			getWithToken(t, app, serviceToken(ledger)).want(http.StatusUnauthorized)

			allowNoPKCE()
			u.CheckRedirect = newUserUntil(t, appCallback).CheckRedirect
			code := u.get(front.URL + "/authorize?" + codeRequest(client)).parameter("code")
			tokens := u.post(front.URL+"/oauth/token", "grant_type", "authorization_code", "code", code, "redirect_uri", appCallback,
				"client_id", client, "client_secret", secret).want(ok, "id_token")
			getWithToken(t, app, tokens.field("access_token")).want(ok, "Hello, corp|u1")
			getWithToken(t, app, tokens.field("id_token")).want(http.StatusUnauthorized)
		})
	}
}

// codeRequest returns the query of a login without PKCE.
func codeRequest(client string) string {
	return url.Values{"client_id": {client}, "response_type": {"code"}, "scope": {"openid"}, "redirect_uri": {appCallback}}.Encode()
}
