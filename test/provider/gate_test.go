//go:build integration && linux

package provider

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/long"
)

// gateWorld adds an API without authentication code, for "cpctl gate" to protect.
type gateWorld struct {
	middlewareWorld
	api       *httptest.Server
	gateToken string
}

func newGateWorld(t *testing.T) gateWorld {
	w := gateWorld{middlewareWorld: newMiddlewareWorld(t), api: httptest.NewServer(http.HandlerFunc(serveTestAPI))}
	t.Cleanup(w.api.Close)
	w.gateToken = w.GateToken("ledger", "-t", "acme")
	return w
}

// serveTestAPI serves an event stream, echoes after an upgrade, or returns the request.
func serveTestAPI(w http.ResponseWriter, r *http.Request) {
	switch {
	case r.Header.Get("Upgrade") != "":
		conn, buffered, _ := http.NewResponseController(w).Hijack()
		defer conn.Close()
		fmt.Fprintf(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: %s\r\n\r\nfirst\n", r.Header.Get("Upgrade"))
		io.Copy(conn, buffered)
	case r.URL.Path == "/events":
		w.Header().Set("Content-Type", "text/event-stream")
		io.WriteString(w, "first\n")
		http.NewResponseController(w).Flush()
		<-r.Context().Done()
	default:
		body, _ := io.ReadAll(r.Body)
		fmt.Fprintf(w, "%s %s for %s with %q and trailers %v\n", r.Method, r.RequestURI, r.Host, body, r.Trailer)
		r.Header.Write(w)
	}
}

// gateProcess is a running "cpctl gate".
type gateProcess struct {
	*live.Mirror
	t            testing.TB
	url, monitor string
	client       *http.Client
}

func (w *world) startGate(name, tokenFile string, flags ...string) *gateProcess {
	w.t.Helper()
	return w.startWrappedGate(nil, name, tokenFile, flags...)
}

// startWrappedGate is startGate with a command prefix, which may be nil.
func (w *world) startWrappedGate(wrap []string, name, tokenFile string, flags ...string) *gateProcess {
	w.t.Helper()
	g := &gateProcess{t: w.t, monitor: live.ReserveAddress(w.t), client: &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}}
	g.Mirror = w.AddGate(name, tokenFile, slices.Concat([]string{"--listen", live.ReserveAddress(w.t), "--http", g.monitor}, flags)...)
	g.Wrap = wrap
	g.Start()
	g.url = strings.TrimPrefix(g.Ready(), "ready: ")
	return g
}

// restart returns when a load balancer can use the gate again.
func (g *gateProcess) restart() {
	g.t.Helper()
	g.Stop()
	g.Start()
	g.Ready()
	poll.Until(g.t, live.Patience, "the gate is ready", func() bool { return g.probe("/readyz").status == http.StatusOK })
}

// startProxy starts a gate that forwards to the API.
func (w gateWorld) startProxy(name string, flags ...string) *gateProcess {
	w.t.Helper()
	return w.startGate(name, w.gateToken, append(flags, "-t", "acme", "--resource", ledger, "--scope", "api", "--to", w.api.URL)...)
}

func (g *gateProcess) request(method, path, token string, headers ...string) *http.Request {
	r, err := http.NewRequestWithContext(g.t.Context(), method, g.url+path, nil)
	must(g.t, err)
	if token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	for i := 0; i < len(headers); i += 2 {
		r.Header[headers[i]] = append(r.Header[headers[i]], headers[i+1])
	}
	return r
}

// do returns the response's headers and body.
func (g *gateProcess) do(r *http.Request) page {
	g.t.Helper()
	response, err := g.client.Do(r)
	must(g.t, err)
	defer response.Body.Close()
	var text strings.Builder
	response.Header.Write(&text)
	_, err = io.Copy(&text, response.Body)
	must(g.t, err)
	return page{t: g.t, status: response.StatusCode, text: text.String()}
}

func (g *gateProcess) send(method, path, token string, headers ...string) page {
	g.t.Helper()
	return g.do(g.request(method, path, token, headers...))
}

func (g *gateProcess) probe(path string) page {
	g.t.Helper()
	return newUser(g.t, http.DefaultTransport).get("http://" + g.monitor + path)
}

// openStream is a response that has begun. Nothing reads it in the background.
type openStream struct {
	net.Conn
	t testing.TB
}

var webSocket = []string{"Connection", "Upgrade", "Upgrade", "websocket"}

func (g *gateProcess) open(token string, headers ...string) openStream {
	g.t.Helper()
	r := g.request("GET", "/events", token, headers...)
	conn, err := net.Dial("tcp", r.URL.Host)
	must(g.t, err)
	g.t.Cleanup(func() { conn.Close() })
	conn.SetDeadline(time.Now().Add(live.Patience))
	must(g.t, r.Write(conn))
	for lines := bufio.NewScanner(conn); lines.Text() != "first"; {
		if !lines.Scan() || strings.HasPrefix(lines.Text(), "HTTP/1.1 4") {
			g.t.Fatalf("the stream has not begun: %q, %v", lines.Text(), lines.Err())
		}
	}
	return openStream{conn, g.t}
}

// isClosed waits far less than the interval at which a gate sweeps by itself.
func (s openStream) isClosed() bool {
	s.SetReadDeadline(time.Now().Add(50 * time.Millisecond))
	_, err := io.Copy(io.Discard, s)
	timeout, ok := err.(net.Error)
	return !ok || !timeout.Timeout()
}

func TestGateForwardsOnlyItsOwnIdentityHeaders(t *testing.T) {
	t.Parallel()
	w := newGateWorld(t)
	g, ana := w.startProxy("gate"), w.personToken("", person("ana"))

	const metadata = "/.well-known/oauth-protected-resource/mcp"
	g.send("GET", "/mcp", "").want(http.StatusUnauthorized, `resource_metadata="https://ledger.acme.test`+metadata)
	g.send("GET", "/check", "junk").want(http.StatusUnauthorized, "invalid_token")
	g.send("GET", "/mcp", w.personToken("scope=admin", person("ben"))).want(http.StatusForbidden, "insufficient_scope")
	g.send("GET", metadata, "").want(http.StatusOK, `"authorization_servers":["`+issuer)
	g.send("OPTIONS", "/mcp", "", "Access-Control-Request-Method", "POST").want(http.StatusNoContent)
	g.send("GET", "/", w.serviceToken()).want(http.StatusOK, "X-Auth-Subject: batch\r", "X-Auth-Type: service\r", "X-Auth-Email: \r")

	r := g.request("POST", "/a%2Fb/../c?x=1;y=2", ana, "X-Auth-Email", "forged", "x-auth-subject", "forged", "X_Auth_Email", "forged", "X.Auth.Email", "forged",
		"X-Auth-Groups", "forged", "X-Forwarded-Host", "forged", "X-Author", "kept", "X-Forwarded-For", "192.0.2.1",
		"Connection", "X-Auth-Subject, X-Auth-Email, Upgrade", "Upgrade", "h2c")
	r.Body, r.ContentLength, r.Trailer = io.NopCloser(strings.NewReader("body")), -1, http.Header{"X-Auth-Scope": {"forged"}}
	got := g.do(r).want(http.StatusOK, `POST /a%2Fb/../c?x=1;y=2 for `+w.api.Listener.Addr().String()+` with "body" and trailers map[]`,
		"X-Auth-Subject: corp|ana\r", "X-Auth-Type: person\r", "X-Auth-Client: app\r", "X-Auth-Scope: api\r", "X-Auth-Email: ana@acme.test\r",
		"X-Author: kept\r", "X-Forwarded-For: 192.0.2.1, 127.", "X-Forwarded-Host: ledger.acme.test\r", "X-Forwarded-Proto: https\r")
	if strings.Contains(got.text, "forged") || strings.Contains(got.text, ana) {
		t.Errorf("the API has received a caller's header or the token:\n%s", got.text)
	}

	roots, flags := writeCertificate(t, t.TempDir(), "ledger.acme.test")
	secure := w.startProxy("secure", append(flags, "--pass-token")...)
	secure.client.Transport = &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots, ServerName: "ledger.acme.test"}, ForceAttemptHTTP2: true}
	secure.send("GET", "/", ana).want(http.StatusOK, "Authorization: Bearer "+ana)
	secure.probe("/metrics").want(http.StatusOK, "cpctl_gate_certificate_expiry_timestamp_seconds ")

	w.api.Close()
	g.send("GET", "/", ana).want(http.StatusBadGateway)
	g.probe("/readyz").want(http.StatusOK, "ready: gate of acme")
	g.probe("/metrics").want(http.StatusOK, `{result="admitted"} 3`, `{result="unauthorized"} 2`, `{result="forbidden"} 1`, `{result="undecided"} 0`,
		"cpctl_gate_api_errors_total 1", "cpctl_mirror_connected 1")
}

func TestGateAnswersSubrequests(t *testing.T) {
	t.Parallel()
	w := newGateWorld(t)
	apis := writeFile(t, w.Dir, "apis.yaml", "\ufeffledger: {tenant: acme, resource: '"+ledger+"', scopes: [api]}\r\n"+
		"ledger-admin: {tenant: acme, resource: '"+ledger+"', scopes: [admin]}\r\n"+
		"typo: {tenant: acme, resource: '"+ledger+"', scopes: [adnim]}\r\n"+
		"wiki: {tenant: acme, resource: 'https://wiki.acme.test/mcp'}\r\nother: {tenant: beta, resource: 'https://beta.test'}\r\n")
	many, one := w.startGate("many", w.gateToken, "--apis", apis), w.startGate("one", w.gateToken, "-t", "acme", "--resource", ledger)
	ana, preflight := w.personToken("", person("ana")), []string{"Access-Control-Request-Method", "POST", "X-Forwarded-Method", "OPTIONS"}

	one.send("POST", "/check", ana).want(http.StatusOK, "X-Auth-Subject: corp|ana\r")
	many.send("GET", "/check/ledger", ana, "X-Auth-Email", "forged").want(http.StatusOK, "X-Auth-Email: ana@acme.test\r")
	many.send("GET", "/check/ledger-admin?scope=api", ana).want(http.StatusForbidden)
	many.send("GET", "/check/wiki?resource="+url.QueryEscape(ledger), ana, "X-Forwarded-Host", "ledger.acme.test").want(http.StatusUnauthorized)
	many.send("GET", "/check/other", ana).want(http.StatusServiceUnavailable)
	many.Logs("does not include it.* tenant=beta")
	many.Logs("lacks a required scope.* scope=adnim")
	many.probe("/readyz").want(http.StatusOK)
	one.send("OPTIONS", "/check", "", preflight...).want(http.StatusUnauthorized)
	many.send("OPTIONS", "/check/ledger", "", preflight...).want(http.StatusUnauthorized)
	for _, path := range []string{"/check", "/check/", "/check/unknown", "/check/wiki/../ledger", "/check/../.well-known/oauth-protected-resource/mcp"} {
		many.send("GET", path, ana).want(http.StatusNotFound)
		many.send("OPTIONS", path, "", preflight...).want(http.StatusNotFound)
	}
	one.send("GET", "/check/ledger", ana).want(http.StatusNotFound)
	one.send("GET", "/mcp", ana).want(http.StatusNotFound)
	one.send("OPTIONS", "/mcp", "", preflight...).want(http.StatusNoContent)
	for _, host := range []string{"ledger.acme.test", "wiki.acme.test"} {
		r := many.request("GET", "/.well-known/oauth-protected-resource/mcp", "")
		r.Host = host
		many.do(r).want(http.StatusOK, `"resource":"https://`+host+`/mcp"`)
	}
}

func TestGateClosesStreamsBeforeItConfirms(t *testing.T) {
	t.Parallel()
	w := newGateWorld(t)
	g := w.startProxy("gate")
	tokens := map[string]string{}
	for _, name := range []string{"ana", "eve", "ida", "ben"} {
		tokens[name] = w.personToken("", person(name))
	}
	w.p.Kill()
	events, socket := g.open(tokens["ben"]), g.open(tokens["ben"], webSocket...)

	for _, name := range []string{"ana", "eve", "ida"} {
		streams := []openStream{g.open(tokens[name]), g.open(tokens[name], webSocket...)}
		w.cpctl("session", "revoke", "-t", "acme", "--claim", "sub="+name, "--yes", "--wait-all")
		if !streams[0].isClosed() || !streams[1].isClosed() {
			t.Errorf("a stream of %s is open after --wait-all", name)
		}
		g.send("GET", "/", tokens[name]).want(http.StatusUnauthorized)
	}
	io.WriteString(socket, "echo\n")
	if line, err := bufio.NewReader(socket).ReadString('\n'); line != "echo\n" || events.isClosed() {
		t.Errorf("a bystander's stream has ended: %q, %v", line, err)
	}

	// A gate whose own token is revoked can no longer decide.
	token, err := pki.ParseToken([]byte(readFile(t, w.gateToken)))
	must(t, err)
	w.cpctl("token", "revoke", token.ID, "--yes")
	poll.Until(t, live.Patience, "the streams end", func() bool { return events.isClosed() && socket.isClosed() })
	g.send("GET", "/", tokens["ben"]).want(http.StatusServiceUnavailable)
	g.probe("/readyz").want(http.StatusServiceUnavailable, "revoked")
}

func TestGateDrainsAndWithdraws(t *testing.T) {
	t.Parallel()
	w := newGateWorld(t)
	g, ana := w.startProxy("gate", "--withdraw-on-stop", "--shutdown-delay", "3s"), w.personToken("", person("ana"))
	socket := g.open(ana, webSocket...)
	body, upload := io.Pipe()
	r, response := g.request("POST", "/", ana), make(chan *http.Response, 1)
	r.Body = body
	go func() { got, _ := g.client.Do(r); response <- got }()
	io.WriteString(upload, "before ")
	poll.Until(t, live.Patience, "the upload has begun", func() bool { return strings.Contains(g.probe("/metrics").text, "cpctl_gate_open_requests 2") })

	must(t, syscall.Kill(g.PID(), syscall.SIGTERM))
	poll.Until(t, live.Patience, "/readyz fails", func() bool { return strings.Contains(g.probe("/readyz").text, "stopping") })
	g.send("GET", "/", ana).want(http.StatusOK)
	poll.Until(t, live.Patience, "the listener is closed", func() bool {
		conn, err := net.Dial("tcp", r.URL.Host)
		return err != nil || conn.Close() != nil
	})
	io.WriteString(upload, "after")
	upload.Close()
	got := <-response
	if got == nil {
		t.Fatal("the request in progress has failed")
	}
	newUser(t, nil).read(got, nil).want(http.StatusOK, "before after")

	g.Ends(0)
	if !socket.isClosed() || !strings.Contains(g.Output(), "aborted a request") {
		t.Errorf("the WebSocket was not aborted before the goodbye:\n%s", g.Output())
	}
	w.cpctl("client", "disable", "app", "-t", "acme", "--wait-all")
}

func TestGateStartsWithoutTheCluster(t *testing.T) {
	t.Parallel()
	w := newGateWorld(t)
	g, ana, ben := w.startProxy("gate"), w.personToken("", person("ana")), w.personToken("", person("ben"))
	g.Stop()
	w.cpctl("session", "revoke", "-t", "acme", "--claim", "sub=ana", "--yes")
	r, err := live.Run(w.Dir, nil, "client", "disable", "batch", "-t", "acme", "--wait-all", "--timeout", "2s", "-s", w.Servers(0))
	if must(t, err); r.Exit == 0 {
		t.Error("--wait-all does not count a stopped gate")
	}

	// The stored copy still accepts Ana, so the gate must wait for the node.
	node := w.Nodes[0]
	node.Pause()
	g.Start()
	g.Logs("serving the stored copy")
	pid := node.PID()
	defer time.AfterFunc(200*time.Millisecond, func() { syscall.Kill(pid, syscall.SIGCONT) }).Stop()
	g.send("GET", "/", ana).want(http.StatusUnauthorized)
	node.Resume()

	g.Stop()
	node.Kill()
	g.Start()
	g.Ready()
	g.send("GET", "/", ana).want(http.StatusUnauthorized)
	g.send("GET", "/", ben).want(http.StatusOK)
	g.probe("/readyz").want(http.StatusOK, "not connected")

	t.Run("max age", func(t *testing.T) {
		long.Test(t) // it waits for the files to age
		g.Kill()
		g.Flags = append(g.Flags, "--max-age", "10s")
		node.Start()
		g.Start()
		g.Ready()
		poll.Until(t, live.Patience, "the gate is ready", func() bool { return g.probe("/readyz").status == http.StatusOK })
		events := g.open(ben)
		node.Kill()
		poll.Until(t, live.Patience, "the stream ends", events.isClosed)
		g.send("GET", "/", ben).want(http.StatusServiceUnavailable)
		g.probe("/readyz").want(http.StatusServiceUnavailable, "stale")

		// The node cannot tell a lost gate from one that is cut off.
		g.Kill()
		node.Start()
		w.Await(node)
		poll.Until(t, live.Patience, "the gate no longer counts", func() bool {
			r, err := live.Run(w.Dir, nil, "client", "disable", "batch", "-t", "acme", "--wait-all", "-s", w.Servers(0))
			return err == nil && r.Exit == 0
		})
	})
}
