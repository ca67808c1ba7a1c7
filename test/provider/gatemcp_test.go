//go:build integration && linux

package provider

import (
	"bytes"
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
	"sync"
	"testing"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/long"
	"github.com/cpctl/cpctl/test/support/providertest"
)

// sdkClient is a client on the official Go SDK.
type sdkClient struct {
	*providertest.Process
	t *testing.T
}

// startSDKClient lets a client discover the issuer and register. logIn returns the consent page for a URL.
func startSDKClient(t *testing.T, program, server string, logIn func(*user, string) page) sdkClient {
	t.Helper()
	c := sdkClient{providertest.Start(t, exec.Command(program, "client", server,
		`{"metadata": {"redirect_uris": ["`+appCallback+`"], "token_endpoint_auth_method": "none", "grant_types": ["authorization_code", "refresh_token"]}}`)), t}
	fmt.Fprintln(c.Input, approveInBrowser(t, c.Next("open"), logIn))
	return c
}

// approveInBrowser opens an authorization URL in a new browser, and returns the URL with the code.
func approveInBrowser(t *testing.T, address string, logIn func(*user, string) page) (callback string) {
	t.Helper()
	u := newUser(t, http.DefaultTransport)
	u.CheckRedirect = func(next *http.Request, via []*http.Request) error {
		if next.URL.Host != via[0].URL.Host {
			return http.ErrUseLastResponse
		}
		return nil
	}
	consent := logIn(u, address).want(http.StatusOK, "Allow access?")
	return u.post(consent.address, "answer", "yes").want(http.StatusSeeOther, "code=").address
}

// buildMCP returns the path of the MCP server and client.
func buildMCP(t *testing.T) string {
	mcp := filepath.Join(t.TempDir(), "mcp")
	if out, err := exec.Command("go", "-C", providertest.Repository(t)+"/test/support/providertest/testdata/mcp", "build", "-buildvcs=false", "-o", mcp, ".").CombinedOutput(); err != nil {
		t.Fatalf("build the MCP programs: %v\n%s", err, out)
	}
	return mcp
}

func (c sdkClient) wantIdentity(parts ...string) {
	c.t.Helper()
	fmt.Fprintln(c.Input, "call")
	if headers := c.Next("result"); !containsAll(headers, append(parts, "X-Auth-Type:[person]", "X-Auth-Client:[reg-")) || strings.Contains(headers, "Bearer") {
		c.t.Errorf("the server has received %s, want %q and no token", headers, parts)
	}
}

func (c sdkClient) openStream() {
	c.t.Helper()
	fmt.Fprintln(c.Input, "wait")
	c.Next("progress")
}

// startManualProxy runs the shipped configuration for nginx or Caddy, with other addresses.
func startManualProxy(t *testing.T, name, address string, replacements ...string) {
	file := map[string]string{"nginx": "nginx.conf", "Caddy": "Caddyfile"}[name]
	config := readFile(t, providertest.Repository(t)+"/packaging/proxies/"+file)
	runProxy(t, strings.ToLower(name), address, strings.NewReplacer(append(replacements, "127.0.0.1:8000", address)...).Replace(config))
}

// runProxy starts nginx, caddy, traefik or envoy, and waits until it listens.
func runProxy(t *testing.T, name, address, config string) {
	program, err := exec.LookPath(name)
	if err != nil {
		t.Skip(err)
	}
	dir := t.TempDir()
	var cmd *exec.Cmd
	switch name {
	case "nginx":
		if out, err := exec.Command(program, "-v").CombinedOutput(); err != nil {
			t.Skipf("nginx does not run here: %v\n%s", err, out) // an unpacked package may lack its libraries
		}
		for _, kind := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
			config += kind + "_temp_path " + dir + ";\n"
		}
		config = "daemon off; master_process off; pid nginx.pid; events {}\nhttp {\naccess_log off;\n" + config + "}"
		cmd = exec.Command(program, "-p", dir, "-e", "stderr", "-c", writeFile(t, dir, "config", config))
	case "caddy":
		host, _, _ := net.SplitHostPort(address)
		config = "{\nadmin off\n}\n" + strings.Replace(config, "{\n", "{\nbind "+host+"\n", 1)
		cmd = exec.Command(program, "run", "--adapter", "caddyfile", "--config", writeFile(t, dir, "config", config))
		cmd.Env = []string{"HOME=" + dir, "GOMAXPROCS=8"} // with more threads than cores, races are more likely
	case "traefik":
		cmd = exec.Command(program, "--providers.file.filename="+writeFile(t, dir, "routes.yaml", config), "--entrypoints.web.address="+address,
			"--global.checknewversion=false", "--global.sendanonymoususage=false")
	case "envoy":
		cmd = exec.Command(program, "-c", writeFile(t, dir, "envoy.yaml", config), "--concurrency", "1", "--disable-hot-restart", "-l", "error")
	}
	providertest.Start(t, cmd)
	poll.Until(t, live.Patience, name+" listens", func() bool {
		conn, err := net.Dial("tcp", address)
		return err == nil && conn.Close() == nil
	})
}

// Go's server closes a request's body when the response begins. If Caddy's last read of that body comes later, Caddy drops
// the connection to the API. With a size limit, it remembers the end of the body instead of reading it again. Without one,
// only a small fraction of the responses fail, so the test needs many.
func TestCaddyfileKeepsStreamedResponsesWhole(t *testing.T) {
	long.Soak(t)
	const callers, requests = 32, 300
	var received [callers]chan struct{}
	mux := http.NewServeMux()
	mux.HandleFunc("/check", func(http.ResponseWriter, *http.Request) {}) // a gate that admits everyone
	for i := range callers {
		received[i] = make(chan struct{}, 1)
		mux.HandleFunc(fmt.Sprint("/", i), func(w http.ResponseWriter, r *http.Request) {
			io.Copy(io.Discard, r.Body)
			io.WriteString(w, "first ")
			http.NewResponseController(w).Flush()
			select {
			case <-received[i]:
				io.WriteString(w, "last")
			case <-r.Context().Done():
			}
		})
	}
	api := httptest.NewServer(mux)
	defer api.Close()
	address, backend := live.ReserveAddress(t), api.Listener.Addr().String()
	startManualProxy(t, "Caddy", address, "127.0.0.1:8081", backend, "127.0.0.1:3000", backend)

	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: callers}, Timeout: live.Patience}
	defer client.CloseIdleConnections()
	var group sync.WaitGroup
	for i := range callers {
		group.Go(func() {
			for range requests {
				response, err := client.Post(fmt.Sprintf("http://%s/%d", address, i), "text/plain", strings.NewReader("call"))
				if err != nil {
					t.Error(err)
					return
				}
				received[i] <- struct{}{}
				body, err := io.ReadAll(response.Body)
				response.Body.Close()
				if err != nil || string(body) != "first last" {
					t.Errorf("body = %q, %v; want %q", body, err, "first last")
					return
				}
			}
		})
	}
	group.Wait()
}

func TestGateProtectsAnMCPServer(t *testing.T) {
	long.Test(t) // it builds the MCP programs
	t.Parallel()
	mcp := buildMCP(t)
	server := providertest.Start(t, exec.Command(mcp, "plain", "127.0.0.1:0", "/mcp")).Next("ready")

	w := newWorld(t, 1)
	p := startReplica(t, append(w.newMirror(), "--register-node", w.Nodes[0].HTTP("public HTTP"))...)
	w.cpctl("tenant", "update", "acme", "--set", "issuer="+p.url, "--set", "gated=true", "--set", "registration=open", "--add", "registration_scopes=api")
	gateToken := w.GateToken("mcp", "-t", "acme")
	addResource := func(address string) (resource string) {
		resource = "http://" + address + "/mcp"
		w.cpctl("tenant", "update", "acme", "--add", `resources={"uri": "`+resource+`"}`, "--wait")
		return resource
	}
	logIn := func(t *testing.T, resource, name string) sdkClient {
		c := startSDKClient(t, mcp, resource, func(u *user, address string) page { return u.get(w.sso.authenticate(u.get(address), person(name))) })
		c.wantIdentity("X-Auth-Subject:[corp|"+name+"]", "X-Auth-Email:["+name+"@acme.test]", "X-Auth-Scope:[api]")
		return c
	}

	for _, name := range []string{"nginx", "Caddy"} {
		address := live.ReserveAddress(t)
		resource := addResource(address)
		w.cpctl("client", "update", "batch", "-t", "acme", "--add", "audience="+resource, "--wait")
		g := w.startGate(name, gateToken, "-t", "acme", "--resource", resource, "--scope", "api", "--withdraw-on-stop", "--cors-origin", "https://app.test")
		t.Run(name, func(t *testing.T) {
			startManualProxy(t, name, address, "127.0.0.1:8081", strings.TrimPrefix(g.url, "http://"), "127.0.0.1:3000", strings.TrimPrefix(server, "http://"))
			ida := logIn(t, resource, strings.ToLower(name))
			logIn(t, resource, "ben").openStream() // the proxy does not buffer it

			proxy := &gateProcess{t: t, url: "http://" + address, client: g.client}
			proxy.send("GET", "/mcp", "junk").want(http.StatusUnauthorized, "invalid_token", "Access-Control-Allow-Origin: *")
			proxy.send("GET", "/mcp", "", "Origin", "https://app.test").want(http.StatusUnauthorized, "Allow-Origin: https://app.test", "Allow-Credentials: true")
			proxy.send("OPTIONS", "/mcp", "", "Access-Control-Request-Method", "POST").want(http.StatusNoContent)
			proxy.send("POST", "/mcp", "", "Access-Control-Request-Method", "POST", "X-Forwarded-Method", "OPTIONS").want(http.StatusUnauthorized)

			// A service has no email address, so the proxy must remove the caller's.
			token := newUser(t, http.DefaultTransport).post(strings.Replace(p.url, "://", "://batch:"+w.batchSecret+"@", 1)+"/oauth/token", "grant_type", "client_credentials")
			r := proxy.request("POST", "/mcp", token.field("access_token"), "Content-Type", "application/json", "Accept", "application/json, text/event-stream",
				"X-Auth-Email", "forged", "X_Auth_Email", "forged", "X.Auth.Email", "forged", "X-Auth-Type", "forged", "Connection", "X-Auth-Subject")
			r.Body = io.NopCloser(strings.NewReader(`{"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": {"name": "token"}}`))
			if got := proxy.do(r).want(http.StatusOK, "X-Auth-Subject:[batch]", "X-Auth-Type:[service]"); strings.Contains(got.text, "forged") {
				t.Errorf("the server has received a caller's header: %s", got.text)
			}

			// Another instance of the proxy is in front of an API that redirects to its own address.
			api := httptest.NewServer(http.HandlerFunc(redirectToSelf))
			defer api.Close()
			other := live.ReserveAddress(t)
			startManualProxy(t, name, other, "127.0.0.1:8081", strings.TrimPrefix(g.url, "http://"), "127.0.0.1:3000", api.Listener.Addr().String())
			proxy.url = "http://" + other
			r = proxy.request("POST", "/mcp?rest=/mcp/", token.field("access_token"))
			r.Body = io.NopCloser(bytes.NewReader(make([]byte, 2<<20)))
			proxy.do(r).want(http.StatusCreated, "Location: "+proxy.url+"/mcp/\r")
			proxy.send("GET", "/mcp?rest=0/", token.field("access_token")).want(http.StatusCreated, api.Listener.Addr().String()+"0/\r")
			if name == "nginx" { // which would turn any failure of the gate into 500
				other = live.ReserveAddress(t)
				startManualProxy(t, name, other, "127.0.0.1:8081", live.ReserveAddress(t), "127.0.0.1:3000", api.Listener.Addr().String())
				proxy.url = "http://" + other
				proxy.send("GET", "/mcp", token.field("access_token")).want(http.StatusServiceUnavailable)
			}

			w.cpctl("session", "revoke", "-t", "acme", "--claim", "sub="+strings.ToLower(name), "--yes", "--wait-all")
			fmt.Fprintln(ida.Input, "call")
			ida.Next("open") // the client starts another login
		})
		g.Stop()
	}

	t.Run("cpctl dev", func(t *testing.T) {
		d := startDev(t, devCommand(t.TempDir(), "--listen", "127.0.0.1:0", "--gate", server+"/mcp"))
		d.wantLog(t, "Give your MCP client this URL")
		log, err := os.ReadFile(d.logFile)
		must(t, err)
		resource := regexp.MustCompile(`this URL:\s+(\S+)`).FindSubmatch(log)[1]
		c := startSDKClient(t, mcp, string(resource), func(u *user, address string) page { return u.get(address + "&login_hint=ana") })
		c.wantIdentity("X-Auth-Subject:[dev|ana]", "X-Auth-Email:[ana@acme.example]", "X-Auth-Scope:[mcp:tools]")
	})

	address := live.ReserveAddress(t)
	resource := addResource(address)
	g := w.startGate("direct", gateToken, "--listen", address, "-t", "acme", "--resource", resource, "--scope", "api", "--to", server)
	ana, ben := logIn(t, resource, "ana"), logIn(t, resource, "ben")
	ana.openStream()
	ben.openStream()
	p.Kill()
	poll.Until(t, live.Patience, "only the streams are open", func() bool { return strings.Contains(g.probe("/metrics").text, "cpctl_gate_open_requests 2\n") })

	w.cpctl("session", "revoke", "-t", "acme", "--claim", "email=ana@acme.test", "--yes", "--wait-all")
	g.probe("/metrics").want(http.StatusOK, "cpctl_gate_open_requests 1\n")
	ana.Next("failed")
	newUser(t, http.DefaultTransport).get(server + "/release")
	if result := ben.Next("result"); result != "released" {
		t.Errorf("the bystander's stream has ended with %q", result)
	}
}
