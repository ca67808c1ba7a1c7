//go:build integration

package attacks

import (
	"errors"
	"net"
	"net/http"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
)

// idle is the number of connections in a flood of idle connections.
const idle = 10_000

// A node keeps at most 256 of 10,000 idle connections open, and still serves
// other clients.
func TestIdleConnectionsDoNotBlockClients(t *testing.T) {
	c := found(t, 1)
	n := c.Nodes[0]
	b := c.write(t)
	before := usageOf(t, n)
	conns := hold(t, c.at(0), idle)
	poll.Until(t, live.Patience, "idle connections keep no more than 256 open in the node", func() bool { return usageOf(t, n).open <= before.open+256+16 })
	ana := c.client(c.user(access.Operator, "ana", ""), 0)
	for range 5 {
		if _, err := ana.Health(t.Context(), false); err != nil {
			t.Errorf("an operator among them: %v", err)
		}
	}
	b.More(t, 20)
	wantBounded(t, n, before, 128)
	for _, conn := range conns {
		conn.Close()
	}
	c.wantNoLeaks(t, b)
}

// hold opens idle connections until it has the requested number or reaches the machine's
// limit.
func hold(t *testing.T, address string, most int) []net.Conn {
	t.Helper()
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		t.Fatal(err)
	}
	if need := uint64(most + 500); limit.Cur < need {
		want := syscall.Rlimit{Cur: need, Max: max(limit.Max, need)}
		if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &want); err != nil {
			t.Logf("only %d files may be open here (ulimit -n): fewer than %d connections are tried", limit.Cur, most)
			most = int(limit.Cur) - 500
		}
	}
	var conns []net.Conn
	t.Cleanup(func() {
		for _, conn := range conns {
			conn.Close()
		}
	})
	for len(conns) < most {
		conn, err := net.Dial("tcp", address)
		if errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) || errors.Is(err, syscall.EADDRNOTAVAIL) {
			t.Logf("the machine has no more than %d connections: %v", len(conns), err)
			break
		}
		if err != nil {
			t.Fatal(err)
		}
		conns = append(conns, conn)
	}
	return conns
}

// An identity is limited to 64 connections across all of its certificates.
// Further ones get an error, and other users are unaffected.
func TestConnectionsAreLimitedPerIdentity(t *testing.T) {
	t.Parallel()
	c := found(t, 3)
	n := c.Nodes[0]
	b := c.write(t)
	before := usageOf(t, n)
	who := []pki.Credentials{c.user(access.Reader, "ci", ""), c.user(access.Reader, "ci", "")} // the second is a renewal of the first
	health := args(t, struct{}{}, nil)
	served, refused := 0, 0
	for i := range 100 {
		w := c.dial(t, who[i%2], 0, live.ProtocolRPC)
		a, err := w.call("Cluster.Health", health)
		switch {
		case err == nil && a.Err == nil && a.Value != nil:
			served++
		case err == nil && a.Err != nil && a.Err.Message == "too many connections from reader/ci: the limit is 64":
			refused++
			wantEnd(t, "a refused connection", w, 10*time.Second)
			w.Close()
		default:
			t.Fatalf("connection %d: %v, %v", i, a, err)
		}
	}
	if served != 64 || refused != 36 {
		t.Errorf("%d connections were served and %d refused, want 64 and 36", served, refused)
	}
	poll.Until(t, live.Patience, "no more than 64 connections are open", func() bool { return usageOf(t, n).open <= before.open+64+16 })
	if _, err := c.client(c.user(access.Reader, "other", ""), 0).Health(t.Context(), false); err != nil {
		t.Errorf("another reader: %v", err)
	}
	for i := range c.Nodes { // covers the leader and the followers
		if _, err := c.client(c.user(access.Operator, "ana", ""), i).Write(t.Context(), renamed("acme", i)); err != nil {
			t.Errorf("a change through node %d: %v", i+1, err)
		}
	}
	b.More(t, 20)
}

// A flood of incomplete TLS handshakes does not lock out other clients.
func TestPartialHandshakesDoNotBlockClients(t *testing.T) {
	t.Parallel()
	c := found(t, 1)
	b := c.write(t)
	before := usageOf(t, c.Nodes[0])
	stop := make(chan struct{})
	var flood sync.WaitGroup
	for range 4 {
		flood.Go(func() {
			for {
				select {
				case <-stop:
					return
				default:
				}
				if conn, err := net.DialTimeout("tcp", c.at(0), time.Second); err == nil {
					conn.Write([]byte{22, 3, 1, 2, 0, 1})
					defer conn.Close()
				} else {
					time.Sleep(10 * time.Millisecond) // the machine has run out of ports or file descriptors
				}
			}
		})
	}
	ana := c.client(c.user(access.Operator, "ana", ""), 0)
	for i := range 5 {
		if _, err := ana.Write(t.Context(), renamed("acme", i)); err != nil {
			t.Errorf("an operator's change: %v", err)
		}
		if err := ana.Close(); err != nil { // forces a new handshake for the next write
			t.Error(err)
		}
	}
	b.More(t, 20)
	close(stop)
	flood.Wait()
	settles(t, c.Nodes[0], before)
	wantBounded(t, c.Nodes[0], before, 160)
	c.wantNoLeaks(t, b)
}

// The public listener keeps at most 512 of thousands of incomplete requests
// open, and still serves other clients.
func TestPartialRequestsDoNotBlockClients(t *testing.T) {
	c := found(t, 1, "--public", "127.0.0.1:0")
	n := c.Nodes[0]
	c.Must(n.Server(), "tenant", "update", "acme", "--set", "registration=open")
	address, before := n.HTTP("public HTTP"), usageOf(t, n)
	half := "POST /t/acme/register HTTP/1.1\r\nHost: x\r\nContent-Length: 65536\r\n\r\n" + strings.Repeat(" ", 60<<10)
	for _, conn := range hold(t, address, 3000) {
		if err := conn.SetWriteDeadline(time.Now().Add(time.Second)); err == nil {
			_, _ = conn.Write([]byte(half)) // this may fail, because the node has closed many of the connections
		}
	}

	answer, err := http.Get("http://" + address + "/t/acme/jwks.json")
	if err != nil || answer.StatusCode != http.StatusOK {
		t.Errorf("beside them: %+v, %v", answer, err)
	}
	if now := usageOf(t, n); now.open > before.open+512+16 {
		t.Errorf("the node has %d files open, and had %d", now.open, before.open)
	}
	wantBounded(t, n, before, 128)
}
