//go:build integration && linux

package provider

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
)

// redirectToSelf builds a URL from the request's headers, as Starlette does.
func redirectToSelf(w http.ResponseWriter, r *http.Request) {
	io.Copy(io.Discard, r.Body)
	scheme := "http"
	if r.Header.Get("X-Forwarded-Proto") != "" {
		scheme = "https"
	}
	w.Header().Set("Location", scheme+"://"+r.Host+r.URL.Query().Get("rest"))
	w.WriteHeader(http.StatusCreated) // so that the client does not follow it
}

func TestGateFollowsTheLifeOfItsAPI(t *testing.T) {
	t.Parallel()
	w := newGateWorld(t)
	var crashes, conns atomic.Int32
	address := live.ReserveAddress(t)
	g := w.startGate("gate", w.gateToken, "-t", "acme", "--resource", ledger, "--to", "http://"+address, "--cors-origin", "HTTPS://App.test:443/")
	token := w.serviceToken()

	// The API is not listening yet.
	g.probe("/readyz").want(http.StatusServiceUnavailable, "waiting for the API")
	g.probe("/metrics").want(http.StatusOK, "cpctl_mirror_ready 1", `cpctl_gate_tenant_gated{tenant="acme"} 1`)
	listed := []string{"Access-Control-Allow-Origin: https://app.test\r", "Access-Control-Allow-Credentials: true"}
	for status, token := range map[int]string{http.StatusBadGateway: token, http.StatusUnauthorized: "junk"} {
		g.send("GET", "/", token, "Origin", "https://app.test").want(status, listed...)
		g.send("GET", "/", token, "Origin", "https://app.test.other.test").want(status, "Access-Control-Allow-Origin: *").lacks("Credentials")
	}
	g.send("OPTIONS", "/", "", "Origin", "https://app.test", "Access-Control-Request-Method", "PUT", "Access-Control-Request-Headers", "authorization,x-a").
		want(http.StatusNoContent, append(listed, "Allow-Methods: PUT", "Allow-Headers: authorization,x-a")...)

	listener, err := net.Listen("tcp", address)
	must(t, err)
	api := &httptest.Server{Listener: listener, Config: &http.Server{
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/crash" {
				crashes.Add(1)
				panic(http.ErrAbortHandler)
			}
			redirectToSelf(w, r)
			io.WriteString(w, "key "+r.Header.Get("Idempotency-Key"))
		}),
		ConnState: func(_ net.Conn, state http.ConnState) {
			conns.Add(map[http.ConnState]int32{http.StateNew: 1, http.StateClosed: -1}[state])
		},
	}}
	api.Start()
	defer api.Close()
	g.probe("/readyz").want(http.StatusOK)
	g.send("POST", "/?rest=/mcp/", token, "Idempotency-Key", "k1").want(http.StatusCreated, "Location: https://ledger.acme.test/mcp/\r", "key k1")

	// The gate reuses that connection, and does not repeat the request on another.
	g.send("POST", "/crash", token, "Idempotency-Key", "k2").want(http.StatusBadGateway)
	if n := crashes.Load(); n != 1 {
		t.Errorf("the API has received the POST %d times", n)
	}
	g.send("POST", "/", token).want(http.StatusCreated)
	poll.Until(t, 30*time.Second, "the gate closes its idle connection", func() bool { return conns.Load() == 0 })

	api.Close()
	w.change("tenant update acme --set gated=false")
	g.probe("/readyz").want(http.StatusOK)
	g.probe("/metrics").want(http.StatusOK, `cpctl_gate_tenant_gated{tenant="acme"} 0`)
}

// The tool call can finish only if the streams have ended before the gate cuts off all requests.
func TestGateEndsNotificationsButNotToolCallsWhenItStops(t *testing.T) {
	t.Parallel()
	w := newGateWorld(t)
	finish := make(chan struct{})
	w.api = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/silent" {
			w.Header().Set("Content-Type", "text/event-stream; charset=utf-8")
			http.NewResponseController(w).Flush()
		}
		select {
		case <-finish:
			io.WriteString(w, "result")
		case <-r.Context().Done():
		}
	}))
	t.Cleanup(w.api.Close)
	g, token := w.startProxy("gate"), w.serviceToken()
	open := func(method, path string, headers ...string) (outcome chan string) {
		outcome, r := make(chan string, 1), g.request(method, path, token, headers...)
		go func() {
			response, err := g.client.Do(r)
			if err != nil {
				outcome <- "no response"
				return
			}
			defer response.Body.Close()
			body, err := io.ReadAll(response.Body)
			outcome <- fmt.Sprintf("%q %v", body, err)
		}()
		return outcome
	}
	begun := func(method string, headers ...string) io.Reader {
		response, err := g.client.Do(g.request(method, "/", token, headers...))
		must(t, err)
		return response.Body
	}
	streams := []io.Reader{
		begun("GET", "Mcp-Session-Id", "1"),
		begun("GET", "Mcp-Protocol-Version", "2025-06-18", "Accept", "text/event-stream"),
		begun("POST", "Mcp-Method", "subscriptions/listen"),
	}
	exports := []io.Reader{begun("GET"), begun("GET", "Accept", "text/event-stream")}
	silent, call := open("GET", "/silent", "Accept", "text/event-stream"), open("POST", "/", "Mcp-Method", "tools/call", "Mcp-Session-Id", "1")
	poll.Until(t, live.Patience, "the requests have begun", func() bool { return strings.Contains(g.probe("/metrics").text, "cpctl_gate_open_requests 7") })

	must(t, syscall.Kill(g.PID(), syscall.SIGTERM))
	for i, stream := range streams {
		if _, err := io.ReadAll(stream); err != nil {
			t.Errorf("stream %d has failed: %v", i, err)
		}
	}
	for i, export := range exports {
		if _, err := io.ReadAll(export); err == nil {
			t.Errorf("export %d was cut off, but looks complete", i)
		}
	}
	if got := <-silent; got != "no response" {
		t.Errorf("the stream without a header has ended with %s", got)
	}
	close(finish)
	if got := <-call; got != `"result" <nil>` {
		t.Errorf("the tool call has ended with %s", got)
	}
	g.Ends(0)
}

func TestGateKeepsStreamsAtTheLimitOfOpenFiles(t *testing.T) {
	t.Parallel()
	w := newGateWorld(t)
	const maxFiles = 200
	g := &gateProcess{t: t, url: "http://" + live.ReserveAddress(t), client: &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}}
	address, token := strings.TrimPrefix(g.url, "http://"), w.serviceToken()
	g.Mirror = w.AddGate("gate", w.gateToken, "--listen", address, "-t", "acme", "--resource", ledger, "--to", w.api.URL)
	g.Wrap = []string{"sh", "-c", fmt.Sprintf(`ulimit -n %d; exec "$0" "$@"`, maxFiles)}
	g.Start()
	g.Ready()
	streams := []openStream{g.open(token), g.open(token, webSocket...)}

	// Idle connections make room for requests.
	for range maxFiles {
		conn, err := net.Dial("tcp", address)
		must(t, err)
		defer conn.Close()
	}
	g.send("GET", "/", token).want(http.StatusOK)

	// Streams do not.
	var others []io.Closer
	for range maxFiles {
		response, err := g.client.Do(g.request("GET", "/events", token, webSocket...))
		if err != nil {
			break
		}
		if others = append(others, response.Body); response.StatusCode != http.StatusSwitchingProtocols {
			break
		}
	}
	g.Logs("too many connections")
	w.cpctl("tenant", "update", "acme", "--display-name", "Acme", "--wait-all") // the gate must write and read files
	if slices.ContainsFunc(streams, openStream.isClosed) {
		t.Errorf("a stream has ended:\n%s", g.Output())
	}
	for _, other := range others {
		other.Close()
	}
	poll.Until(t, live.Patience, "there is room again", func() bool {
		response, err := g.client.Do(g.request("GET", "/", token))
		return err == nil && response.Body.Close() == nil && response.StatusCode == http.StatusOK
	})
}

func TestGateIsLenientOnlyIfTheAPIDoesNotSeeTheToken(t *testing.T) {
	t.Parallel()
	w := newGateWorld(t)
	hiding, passing := w.startProxy("hiding", "--stream-grace", "1s"), w.startProxy("passing", "--pass-token")
	checking := w.startGate("checking", w.gateToken, "-t", "acme", "--resource", ledger, "--scope", "api")
	token := w.serviceToken()

	var key jose.JSONWebKey
	must(t, key.UnmarshalJSON([]byte(readFile(t, w.Dir+"/keys1/acme.jwk"))))
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: key}, nil)
	must(t, err)
	justExpired := func() string {
		claims := regexp.MustCompile(`"exp":\d+`).ReplaceAllString(payload(t, token).text, fmt.Sprint(`"exp":`, time.Now().Unix()))
		signed, err := signer.Sign([]byte(claims))
		must(t, err)
		text, _ := signed.CompactSerialize()
		return text
	}
	poll.Until(t, live.Patience, "a token that has just expired is admitted", func() bool {
		return hiding.send("GET", "/", justExpired()).status == http.StatusOK && checking.send("GET", "/check", justExpired()).status == http.StatusOK
	})
	passing.send("GET", "/", justExpired()).want(http.StatusUnauthorized)
	poll.Until(t, live.Patience, "a stream begins", func() bool {
		response, err := hiding.client.Do(hiding.request("GET", "/events", justExpired()))
		return err == nil && response.StatusCode == http.StatusOK // the end of the test closes it
	})
	hiding.Logs("aborted a request.*expired") // long before the default of --stream-grace

	w.change("client update batch -t acme --add scopes=admin")
	token = w.serviceToken()
	hiding.send("GET", "/", token).want(http.StatusOK, "admin")
	w.change("client update batch -t acme --remove scopes=admin")
	hiding.send("GET", "/", token).want(http.StatusOK, "X-Auth-Scope: api\r")
	passing.send("GET", "/", token).want(http.StatusUnauthorized)
	checking.send("GET", "/check", token).want(http.StatusUnauthorized)
}
