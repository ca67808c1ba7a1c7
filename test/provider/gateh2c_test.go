//go:build integration && linux

package provider

import (
	"crypto/rand"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/cpctl/cpctl/test/live"
)

// TestPeerGRPC has a real gRPC client and server.
func TestGateForwardsH2C(t *testing.T) {
	t.Parallel()
	w := newGateWorld(t)
	var h2c http.Protocols
	h2c.SetUnencryptedHTTP2(true)
	api := httptest.NewUnstartedServer(http.HandlerFunc(serveTestAPI))
	api.Config.Protocols, api.Config.HTTP2 = &h2c, &http.HTTP2Config{MaxReceiveBufferPerStream: 64 << 10}
	api.Start()
	t.Cleanup(api.Close)
	gates := w.startAPIs(map[string]string{"grpc": proxyTo("h2c://"+api.Listener.Addr().String()) + ", scopes: [api]", "plain": proxyTo(w.api.URL)})
	g, ana, ben := gates["grpc"], w.personToken("", person("ana")), w.personToken("", person("ben"))

	g.send("GET", "/", ana).want(http.StatusOK) // with HTTP/1
	g.client = &http.Client{Transport: &http.Transport{Protocols: &h2c}, Timeout: live.Patience}
	if _, err := g.client.Do(gates["plain"].request("GET", "/", ana)); err == nil {
		t.Error("the listener of an HTTP/1 API accepts h2c")
	}

	grpc := []string{"Content-Type", "application/grpc+proto"}
	g.send("POST", "/", "junk", grpc...).want(http.StatusUnauthorized, "Grpc-Status: 16\r", "Content-Length: 0\r")
	g.send("POST", "/", w.personToken("scope=admin", person("ida")), grpc...).want(http.StatusForbidden, "Grpc-Status: 7\r")
	g.send("POST", "/", "junk", "Content-Type", "application/grpc-web").want(http.StatusUnauthorized).lacks("Grpc-Status")

	// The API never reads these endless uploads, which share a connection with the other calls.
	stall := func(token string) io.ReadCloser {
		r := g.request("POST", "/events", token)
		r.Body = io.NopCloser(rand.Reader)
		response, err := g.client.Do(r)
		must(t, err)
		return response.Body
	}
	revoked, bystander := stall(ana), stall(ben)
	for range 4 {
		r := g.request("POST", "/", ben)
		r.Body = io.NopCloser(strings.NewReader(strings.Repeat("a", 1<<20)))
		g.do(r).want(http.StatusOK, "X-Auth-Subject: corp|ben\r")
	}

	w.cpctl("session", "revoke", "-t", "acme", "--claim", "sub=ana", "--yes", "--wait-all")
	g.probe("/metrics").want(http.StatusOK, "cpctl_gate_open_requests 1\n")
	if _, err := io.ReadAll(revoked); err == nil {
		t.Error("the revoked stream looks complete")
	}

	bystander.Close()
	api.Close()
	g.send("POST", "/", ben, grpc...).want(http.StatusBadGateway, "Grpc-Status: 14\r")
}

func TestGateEndsAGRPCStreamAsItsAPIDoes(t *testing.T) {
	t.Parallel()
	w := newGateWorld(t)
	var h2c http.Protocols
	h2c.SetUnencryptedHTTP2(true)
	var api *httptest.Server
	api = httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/die-at-once" {
			api.CloseClientConnections()
		}
		w.Header().Set("Content-Type", r.Header.Get("Content-Type"))
		http.NewResponseController(w).Flush()
		r.Body.Read(make([]byte, 1))
		switch r.URL.Path {
		case "/die":
			api.CloseClientConnections()
		case "/reset":
			panic(http.ErrAbortHandler)
		}
		w.Header().Set(http.TrailerPrefix+"Grpc-Status", "0")
	}))
	api.Config.Protocols = &h2c
	api.Start()
	t.Cleanup(api.Close)
	g := w.startGate("gate", w.gateToken, "-t", "acme", "--resource", ledger, "--to", "h2c://"+api.Listener.Addr().String())
	client, token := &http.Client{Transport: &http.Transport{Protocols: &h2c}}, w.serviceToken()

	for _, tt := range []struct{ path, contentType, want string }{
		{"/finish", "application/grpc", "0"},
		{"/die", "application/grpc", "14"},
		{"/die-at-once", "application/grpc", "14"},
		{"/reset", "application/grpc", "INTERNAL_ERROR"},
		{"/die", "text/plain", "INTERNAL_ERROR"}, // it must not look complete
	} {
		// The caller keeps its side of the stream open.
		body, upload := io.Pipe()
		defer time.AfterFunc(live.Patience, func() { upload.CloseWithError(errors.New("the stream hangs")) }).Stop()
		r := g.request("POST", tt.path, token, "Content-Type", tt.contentType)
		r.Body = body
		response, err := client.Do(r)
		must(t, err)
		upload.Write([]byte{0})
		_, err = io.ReadAll(response.Body)
		got := response.Header.Get("Grpc-Status") + response.Trailer.Get("Grpc-Status")
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, tt.want) {
			t.Errorf("%s with %s ends with %q, want %s", tt.path, tt.contentType, got, tt.want)
		}
		response.Body.Close()
	}
}
