//go:build integration && linux

package provider

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
)

// stallingConn stops reading when its context is done, like the connection of a suspended process.
type stallingConn struct {
	net.Conn
	stall, test context.Context
}

func (c stallingConn) Read(p []byte) (int, error) {
	if c.stall.Err() != nil {
		<-c.test.Done()
	}
	return c.Conn.Read(p)
}

// newStallingAPI returns an API that never responds at /hang. After start, /flood writes until all buffers on the
// way to the caller are full. Each request then sends a value to full.
func newStallingAPI(t *testing.T) (api *httptest.Server, start func(), full chan struct{}) {
	started, full := make(chan struct{}), make(chan struct{}, 16)
	api = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/hang":
			full <- struct{}{}
			<-t.Context().Done()
		case "/flood":
			var out io.Writer = w
			if r.Header.Get("Upgrade") == "" {
				http.NewResponseController(w).Flush()
			} else {
				conn, _, _ := http.NewResponseController(w).Hijack()
				defer conn.Close()
				io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
				out = conn
			}
			<-started
			blocked := time.AfterFunc(time.Hour, sync.OnceFunc(func() { full <- struct{}{} }))
			defer blocked.Stop()
			for err := error(nil); err == nil; _, err = out.Write(make([]byte, 1<<16)) {
				blocked.Reset(time.Second)
			}
		default:
			serveTestAPI(w, r)
		}
	}))
	start = sync.OnceFunc(func() { close(started) })
	t.Cleanup(api.Close)
	t.Cleanup(start)
	return api, start, full
}

// No caller or API can keep a gate from confirming, and a revocation spares the other streams of an HTTP/2 connection.
func TestGateConfirmsDespiteStalledCallers(t *testing.T) {
	t.Parallel()
	w := newGateWorld(t)
	api, flood, full := newStallingAPI(t)
	w.api = api
	roots, flags := writeCertificate(t, t.TempDir(), "ledger.acme.test")
	g := w.startProxy("gate", flags...)
	ana, ben := w.personToken("", person("ana")), w.personToken("", person("ben"))

	connect := func(stall context.Context, http2 bool) *http.Client {
		return &http.Client{Transport: &http.Transport{
			TLSClientConfig: &tls.Config{RootCAs: roots, ServerName: "ledger.acme.test"}, ForceAttemptHTTP2: http2,
			HTTP2: &http.HTTP2Config{MaxReceiveBufferPerStream: 1 << 30, MaxReceiveBufferPerConnection: 1 << 30},
			DialContext: func(_ context.Context, network, address string) (net.Conn, error) {
				conn, err := net.Dial(network, address)
				return stallingConn{conn, stall, t.Context()}, err
			},
		}}
	}
	open := func(client *http.Client, path, token string, headers ...string) (ended chan error) {
		response, err := client.Do(g.request("GET", path, token, headers...))
		must(t, err)
		ended = make(chan error, 1)
		go func() { _, err := io.Copy(io.Discard, response.Body); ended <- err }()
		return ended
	}
	shared := connect(t.Context(), true)
	revoked, bystander := open(shared, "/events", ana), open(shared, "/events", ben)
	go shared.Do(g.request("GET", "/hang", ana))
	stall, stopReading := context.WithCancel(t.Context())
	open(connect(stall, true), "/flood", ana)
	open(connect(stall, false), "/flood", ana)
	open(connect(stall, false), "/flood", ana, webSocket...)
	for _, client := range []*http.Client{shared, connect(t.Context(), false)} {
		body, upload := io.Pipe()
		defer upload.Close()
		r := g.request("POST", "/hang", ana)
		r.Body = body
		go client.Do(r)
		io.WriteString(upload, "the rest never comes")
	}
	stopReading()
	flood()
	poll.Until(t, live.Patience, "the requests are stuck", func() bool { return len(full) == 6 })

	w.cpctl("session", "revoke", "-t", "acme", "--claim", "sub=ana", "--yes", "--wait-all", "--timeout", "30s")
	g.probe("/metrics").want(http.StatusOK, "cpctl_gate_open_requests 1\n")
	if err := <-revoked; err == nil {
		t.Error("the aborted response looks complete")
	}
	g.client = shared
	g.send("GET", "/", ben).want(http.StatusOK)
	if len(bystander) > 0 {
		t.Errorf("a bystander's stream on the same connection has ended: %v", <-bystander)
	}
}

// An API that begins its response during an upload still receives all of it.
func TestGateForwardsAnUploadDuringTheResponse(t *testing.T) {
	t.Parallel()
	w := newGateWorld(t)
	responding := make(chan struct{})
	w.api = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/early" {
			http.NewResponseController(w).EnableFullDuplex()
			http.NewResponseController(w).Flush()
			close(responding)
		}
		n, err := io.Copy(io.Discard, r.Body)
		fmt.Fprint(w, "received ", n, err)
	}))
	t.Cleanup(w.api.Close)
	g, ana := w.startProxy("gate"), w.personToken("", person("ana"))
	g.client = &http.Client{Transport: new(http.Transport)}

	body, upload := io.Pipe()
	go func() {
		defer upload.Close()
		upload.Write(make([]byte, 1<<10))
		<-responding
		for range 2<<10 - 1 {
			upload.Write(make([]byte, 1<<10))
		}
	}()
	r := g.request("POST", "/early", ana)
	r.Body = body
	g.do(r).want(http.StatusOK, "received 2097152 <nil>")

	r = g.request("POST", "/", ana)
	r.Body = io.NopCloser(strings.NewReader("body"))
	response, err := g.client.Do(r)
	newUser(t, nil).read(response, err).want(http.StatusOK, "received 4 <nil>")
	if response.Close {
		t.Error("the gate does not keep the connection after an ordinary upload")
	}
}

// A caller that has paused its upload learns that the API has refused it, or is down.
func TestGateRespondsDuringAPausedUpload(t *testing.T) {
	t.Parallel()
	w := newGateWorld(t)
	w.api = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Connection", "close") // otherwise this server waits for the body too
		http.Error(w, "later", http.StatusTooManyRequests)
	}))
	t.Cleanup(w.api.Close)
	g, ana := w.startProxy("gate"), w.personToken("", person("ana"))

	send := func(rest string, want int) {
		t.Helper()
		r := g.request("POST", "/", ana)
		conn, err := net.Dial("tcp", r.URL.Host)
		must(t, err)
		defer conn.Close()
		must(t, conn.SetDeadline(time.Now().Add(live.Patience)))
		fmt.Fprintf(conn, "POST / HTTP/1.1\r\nHost: %s\r\nAuthorization: Bearer %s\r\n%s", r.Host, ana, rest)
		response, err := http.ReadResponse(bufio.NewReader(conn), r)
		newUser(t, nil).read(response, err).want(want)
	}
	send("Transfer-Encoding: chunked\r\n\r\n5\r\nstart\r\n", http.StatusTooManyRequests)
	send("Content-Length: 100000\r\n\r\n"+strings.Repeat("x", 10000), http.StatusTooManyRequests)
	w.api.Close()
	send("Content-Length: 5\r\nExpect: 100-continue\r\n\r\n", http.StatusBadGateway)
}

// If the API dies during its response, the gate closes the connection without waiting for the rest of the upload.
func TestGateClosesAnUploadWhoseAPIHasDied(t *testing.T) {
	t.Parallel()
	w := newGateWorld(t)
	die := make(chan struct{})
	w.api = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		conn, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			t.Error(err)
			return
		}
		defer conn.Close()
		fmt.Fprint(conn, "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nfirst\r\n")
		select {
		case <-die:
		case <-t.Context().Done():
		}
	}))
	t.Cleanup(w.api.Close)
	g, ana := w.startProxy("gate"), w.personToken("", person("ana"))

	r := g.request("POST", "/", ana)
	conn, err := net.Dial("tcp", r.URL.Host)
	must(t, err)
	defer conn.Close()
	must(t, conn.SetDeadline(time.Now().Add(live.Patience)))
	// The server would wait for the rest of a body of this length every time, but for a chunked one only in a race.
	fmt.Fprintf(conn, "POST / HTTP/1.1\r\nHost: %s\r\nAuthorization: Bearer %s\r\nContent-Length: 100000\r\n\r\n%s", r.Host, ana, strings.Repeat("x", 10000))
	response, err := http.ReadResponse(bufio.NewReader(conn), r)
	must(t, err)
	_, err = io.ReadFull(response.Body, make([]byte, len("first")))
	must(t, err)

	close(die)
	if _, err := io.ReadAll(response.Body); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("reading the rest of the response: got %v, want a broken connection", err)
	}
}
