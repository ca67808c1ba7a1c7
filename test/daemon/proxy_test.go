//go:build integration

package daemon

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/loopback"
)

// The configurations for docs/tokens/registration.md run in real proxies, in front of three nodes and two
// replicas of an authorization server. One node and one replica are down.
func TestDocumentedProxyConfigsWork(t *testing.T) {
	t.Parallel()
	for name, command := range map[string]func(t *testing.T, program, snippet, address string) *exec.Cmd{"nginx": nginx, "Caddy": caddy} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			program := need(t, strings.ToLower(name))
			page := read(t, "../../docs/tokens/registration.md")
			snippet := read(t, "../../packaging/proxies/"+map[string]string{"nginx": "nginx-registration.conf", "Caddy": "Caddyfile-registration"}[name])
			patterns := regexp.MustCompile("`(\\S+)` with this one:\n\n```text\n(.*)\n").FindStringSubmatch(page)
			provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.URL.Path == "/" {
					w.WriteHeader(http.StatusNotFound)
				}
				body, _ := io.ReadAll(r.Body)
				fmt.Fprintf(w, "provider %s%s %s", r.Host, r.URL.Path, body)
			}))
			t.Cleanup(provider.Close)

			c := live.Found(t, 3, publicFlags...)
			leader := c.Leader()
			for slug, issuer := range map[string]string{"acme": "https://id.acme.example", "inner": "https://id.inner.example:8443"} {
				c.Must(leader.Server(), "tenant", "create", slug, "--issuer", issuer, "--set", "registration=open", "--set", "key_policy.alg=ES256")
				c.Must(leader.Server(), "key", "rotate", "-t", slug)
			}
			c.Settled()
			keys := func(slug string) string { return read(t, filepath.Join(leader.Data(), "keys", slug, "jwks.json")) }

			// The first upstream is down. It gets an address that no other test will listen on.
			followers := c.Followers()
			followers[0].Kill()
			snippet = strings.NewReplacer(
				"10.0.0.1:7790", loopback.FreeAddress(t), "10.0.0.2:7790", followers[1].HTTP("public HTTP"), "10.0.0.3:7790", leader.HTTP("public HTTP"),
				"10.0.1.1:8080", loopback.FreeAddress(t), "10.0.1.2:8080", provider.Listener.Addr().String(),
			).Replace(snippet)
			const registration = `{"redirect_uris": ["https://app.example/cb"]}`

			// With the first documented configuration, the nodes receive only registration requests.
			address := loopback.FreeAddress(t)
			startProxy(t, command(t, program, snippet, address), address)
			for _, r := range []struct{ path, body string }{
				{"/jwks.json", ""}, {"/.well-known/openid-configuration", ""}, {"/.well-known/oauth-authorization-server/t/acme", ""},
				{"/authorize", ""}, {"/registered", ""}, {"/oauth/token", "code=1"}, {"/oauth/token", "code=2"},
			} {
				want := "provider id.inner.example:8443" + r.path + " " + r.body
				if status, body := throughProxy(t, address, "id.inner.example:8443", "", r.path, r.body); body != want {
					t.Errorf("%s: %d %s, want %s", r.path, status, body, want)
				}
			}
			poll.Until(t, live.Patience, "a node registers a client", func() bool {
				status, _ := throughProxy(t, address, "id.acme.example", "", "/register", registration)
				return status == http.StatusCreated
			})
			if status, body := throughProxy(t, address, "id.acme.example", "", "/register/unknown", ""); status != http.StatusUnauthorized {
				t.Errorf("reading a registration without a token: %d %s", status, body)
			}

			// With the second configuration, the nodes also serve the metadata and the keys.
			address = loopback.FreeAddress(t)
			startProxy(t, command(t, program, strings.Replace(snippet, patterns[1], patterns[2], 1), address), address)

			// Reads succeed from the start, and registrations once the proxy has noticed the failure.
			for i := range 12 {
				if status, body := throughProxy(t, address, "id.acme.example", "", fmt.Sprint("/jwks.json?uncached=", i), ""); status != 200 {
					t.Fatalf("read %d: %d %s", i, status, body)
				}
			}
			for i := range 12 {
				if status, body := throughProxy(t, address, "id.acme.example", "", "/register", registration); status != 201 {
					t.Fatalf("registration %d: %d %s", i, status, body)
				}
			}

			for _, r := range []struct{ name, host, forwarded, path, body, tenant string }{
				{"a caller's X-Forwarded-Host", "id.acme.example", "id.inner.example:8443", "/jwks.json", "", "acme"},
				{"the next caller", "id.acme.example", "", "/jwks.json", "", "acme"},
				{"an issuer with a port", "id.inner.example:8443", "", "/jwks.json", "", "inner"},
				{"X-Forwarded-Host on a host without an issuer", "other.example", "id.acme.example", "/jwks.json", "", ""},
				{"the shortcut", "id.acme.example", "", "/t/inner/jwks.json", "", ""},
				{"the shortcut with another port", "id.acme.example:1", "", "/t/inner/register", registration, ""},
			} {
				status, body := throughProxy(t, address, r.host, r.forwarded, r.path, r.body)
				if r.tenant == "" {
					assert.Equal(t, 404, status, "%s\n%s", r.name, body)
					assert.Contains(t, body, "not_found", "%s: want the response of a node", r.name)
				}
				if r.tenant != "" && body != keys(r.tenant) {
					t.Errorf("%s: %d, want the keys of %s\n%s", r.name, status, r.tenant, body)
				}
			}
		})
	}
}

// nginx returns the command that runs a snippet in nginx, with a cache.
func nginx(t *testing.T, program, snippet, address string) *exec.Cmd {
	if out, err := exec.Command(program, "-v").CombinedOutput(); err != nil {
		t.Skipf("nginx does not run here: %v\n%s", err, out) // an unpacked package may lack its libraries
	}
	dir := t.TempDir()
	upstream, location, _ := strings.Cut(snippet, "\n\n")
	var config strings.Builder
	fmt.Fprintf(&config, "daemon off; master_process off; pid %s/pid; error_log stderr; events {}\nhttp {\naccess_log off;\n", dir)
	for _, kind := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
		fmt.Fprintf(&config, "%s_temp_path %s/%[1]s;\n", kind, dir)
	}
	fmt.Fprintf(&config, "proxy_cache_path %s/cache keys_zone=cache:1m;\n%s\nserver {\nlisten %s;\nproxy_cache cache;\n%s}\n}\n", dir, upstream, address, location)
	return exec.Command(program, "-e", "stderr", "-c", writeConfig(t, dir, config.String()))
}

// caddy returns the command that runs a snippet in Caddy.
func caddy(t *testing.T, program, snippet, address string) *exec.Cmd {
	dir := t.TempDir()
	host, port, _ := strings.Cut(address, ":")
	config := fmt.Sprintf("{\nadmin off\nauto_https off\n}\nhttp://:%s {\nbind %s\n%s}\n", port, host, snippet)
	command := exec.Command(program, "run", "--adapter", "caddyfile", "--config", writeConfig(t, dir, config))
	command.Env = []string{"HOME=" + dir}
	return command
}

func writeConfig(t *testing.T, dir, text string) (path string) {
	t.Helper()
	path = filepath.Join(dir, "config")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// startProxy runs a proxy until the test ends, and waits until it listens.
func startProxy(t *testing.T, proxy *exec.Cmd, address string) {
	t.Helper()
	proxy.Stderr = t.Output()
	if err := proxy.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		proxy.Process.Kill()
		proxy.Wait()
	})
	poll.Until(t, live.Patience, "the proxy listens", func() bool {
		conn, err := net.Dial("tcp", address)
		if err == nil {
			conn.Close()
		}
		return err == nil
	})
}

// throughProxy sends a GET request, or a POST request if there is a body.
func throughProxy(t *testing.T, address, host, forwardedHost, path, body string) (status int, response string) {
	t.Helper()
	method := http.MethodGet
	if body != "" {
		method = http.MethodPost
	}
	req, err := http.NewRequestWithContext(t.Context(), method, "http://"+address+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	req.Host = host
	if forwardedHost != "" {
		req.Header.Set("X-Forwarded-Host", forwardedHost)
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	b, err := io.ReadAll(res.Body)
	if err != nil {
		t.Fatal(err)
	}
	return res.StatusCode, string(b)
}
