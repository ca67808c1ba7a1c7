//go:build integration && linux

package provider

import (
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/long"
	"github.com/cpctl/cpctl/test/support/tempdir"
)

// startAPIs starts a gate without --listen, unless the flags have it. It returns a client for each API with its own
// listener, and under the empty name, one for --listen. The entries get the tenant and the resource.
func (w gateWorld) startAPIs(entries map[string]string, flags ...string) map[string]*gateProcess {
	w.t.Helper()
	var file string
	for name, fields := range entries {
		file += fmt.Sprintf("%s: {tenant: acme, resource: %q, %s}\n", name, ledger, fields)
	}
	monitor := live.ReserveAddress(w.t)
	process, urls := w.StartGate("gate", w.gateToken, append(flags, "--http", monitor, "--apis", writeFile(w.t, w.Dir, "apis.yaml", file))...)
	gates := map[string]*gateProcess{}
	for item := range strings.FieldsSeq(urls) {
		name, url, named := strings.Cut(item, "=")
		if !named {
			name, url = "", item
		}
		gates[name] = &gateProcess{Mirror: process, t: w.t, url: url, monitor: monitor, client: &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}}
	}
	return gates
}

// proxyTo returns the fields of an entry that forwards requests.
func proxyTo(target string) string { return fmt.Sprintf("listen: '127.0.0.1:0', to: %q", target) }

// socketPath is short enough for a Unix socket, unlike a path in t.TempDir.
func socketPath(t *testing.T) string {
	dir := tempdir.Short(t)
	return filepath.Join(dir, "api.sock")
}

func TestGateKeepsTheSettingsOfItsAPIsApart(t *testing.T) {
	t.Parallel()
	w := newGateWorld(t)
	socket, ana := socketPath(t), w.personToken("", person("ana"))
	gates := w.startAPIs(map[string]string{
		"a":      proxyTo(w.api.URL) + ", pass_token: true, cors_origins: [https://app.test], optional_scopes: [admin]",
		"admin":  "scopes: [admin], cors_origins: [https://app.test]",
		"own":    "listen: '127.0.0.1:0'",
		"shared": "scopes: [api]",
		"z":      proxyTo("unix:" + socket),
	}, "--listen", "127.0.0.1:0")
	shared, a, own, z := gates[""], gates["a"], gates["own"], gates["z"]

	z.probe("/readyz").want(http.StatusOK) // although one API is down
	z.send("GET", "/", ana).want(http.StatusBadGateway)
	a.send("GET", "/", ana).want(http.StatusOK, "Authorization: Bearer "+ana)
	listener, err := net.Listen("unix", socket)
	must(t, err)
	defer listener.Close()
	mux := http.NewServeMux()
	mux.HandleFunc("/", serveTestAPI)
	mux.HandleFunc("/redirect", redirectToSelf)
	go http.Serve(listener, mux)
	z.send("GET", "/check/a", ana).want(http.StatusOK, "GET /check/a for localhost with", "X-Auth-Subject: corp|ana\r").lacks(ana)
	z.send("GET", "/redirect?rest=/b", ana).want(http.StatusCreated, "Location: https://ledger.acme.test/b\r")

	origin := []string{"Origin", "https://app.test", "Access-Control-Request-Method", "POST"}
	a.send("GET", "/", "", origin...).want(http.StatusUnauthorized, `scope="admin"`, "Allow-Credentials")
	z.send("GET", "/", "", origin...).want(http.StatusUnauthorized).lacks("scope=").lacks("Allow-Credentials")
	shared.send("GET", "/check/admin", "", origin...).want(http.StatusUnauthorized, "Allow-Credentials")
	shared.send("GET", "/check/shared", "", origin...).want(http.StatusUnauthorized).lacks("Allow-Credentials")
	shared.send("OPTIONS", "/mcp", "", origin...).want(http.StatusNoContent).lacks("Allow-Credentials") // Host names no API

	for path, status := range map[string]int{
		"/check/shared/": 200, "/check/shared/check/admin?a=b": 200, "/check/admin/check/shared": 403, "/check/sharedx/": 404,
		"/check/shared/../admin": 404, "/check/shared%2Fx": 404, "/check/a": 404, "/check/own": 404, "/check": 404,
	} {
		shared.send("POST", path, ana).want(status)
	}
	shared.send("GET", "/check/shared/.well-known/oauth-protected-resource/mcp", "").want(http.StatusUnauthorized)
	for path, status := range map[string]int{"/check": 200, "/check/own/mcp": 200, "/check/": 404, "/check/mcp": 404, "/check/shared": 404} {
		own.send("GET", path, ana).want(status)
	}
}

func TestGateClosesTheStreamsOfEveryAPI(t *testing.T) {
	t.Parallel()
	w := newGateWorld(t)
	entries := map[string]string{"a": "listen: '127.0.0.1:0'", "b": proxyTo(w.api.URL), "z": proxyTo(w.api.URL)}
	gates := w.startAPIs(entries, "--withdraw-on-stop")
	b, z, ben := gates["b"], gates["z"], w.personToken("", person("ben"))
	bystander := z.open(ben, webSocket...)

	// A gate also sweeps by itself, so one round could pass by chance.
	for _, name := range []string{"ana", "eve", "ida"} {
		token := w.personToken("", person(name))
		streams := []openStream{z.open(token), z.open(token, webSocket...), b.open(token)}
		w.cpctl("session", "revoke", "-t", "acme", "--claim", "sub="+name, "--yes", "--wait-all")
		for i, stream := range streams {
			if !stream.isClosed() {
				t.Errorf("stream %d of %s is open after --wait-all", i, name)
			}
		}
	}
	if bystander.isClosed() {
		t.Error("a bystander's stream has ended")
	}

	must(t, syscall.Kill(z.PID(), syscall.SIGTERM))
	z.Ends(0)
	if !strings.Contains(z.Output(), "level=WARN msg=\"aborted a request") {
		t.Errorf("the WebSocket was not aborted before the goodbye:\n%s", z.Output())
	}

	t.Run("max age", func(t *testing.T) {
		long.Test(t) // it waits for the files to age
		z := w.startAPIs(entries, "--max-age", "10s")["z"]
		events := z.open(ben)
		w.Nodes[0].Kill()
		poll.Until(t, live.Patience, "the stream ends", events.isClosed)
		z.send("GET", "/", ben).want(http.StatusServiceUnavailable)
	})
}

func TestGateAdvertisesOptionalScopesWithoutRequiringThem(t *testing.T) {
	t.Parallel()
	w := newGateWorld(t)
	w.cpctl("tenant", "update", "acme", "--set", `registration_scopes=["api", "admin"]`, "--set", `resources=[{"uri": "`+ledger+`"}]`)
	w.restrict(`{"scope": "admin", "allow": [{"groups": "owners"}]}`)
	g := w.startProxy("gate", "--optional-scope", "admin,api", "--optional-scope", "root typo")

	g.send("GET", "/", "").want(http.StatusUnauthorized, `scope="api admin root typo"`)
	g.send("GET", "/.well-known/oauth-protected-resource/mcp", "").want(http.StatusOK, `"scopes_supported":["api","admin","root","typo"]`)
	g.send("GET", "/", w.personToken("scope=api+admin", person("ana", "owners"))).want(http.StatusOK, "X-Auth-Scope: api admin\r")
	g.send("GET", "/", w.personToken("scope=api+admin", person("ben"))).want(http.StatusOK, "X-Auth-Scope: api\r")
	g.send("GET", "/", w.personToken("scope=admin", person("ida", "owners"))).want(http.StatusForbidden)

	g.Logs("self-registered clients cannot get an optional scope.* scope=root")
	g.Logs("lacks an optional scope.* scope=typo")
	if strings.Contains(g.Output(), "scope=admin") {
		t.Errorf("the gate warns about a scope that clients can get:\n%s", g.Output())
	}
}
