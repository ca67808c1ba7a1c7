package port

import (
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/peers"
)

func TestMuxRoutesByProtocol(t *testing.T) {
	ca := peers.NewCA(t)
	ln := peers.Listen(t)
	m := NewMux(ln, Config{TLS: peers.ServerTLS(t, ca.Member(t, access.Node, "n1"))})
	defer m.Close()
	for i, p := range peers.Protocols {
		go peers.Echo(m.Listener(p), byte('a'+i))
	}
	n2, ana := ca.Member(t, access.Node, "n2"), ca.Member(t, access.Operator, "ana")
	for i, p := range peers.Protocols {
		if got, err := peers.Ask(peers.Dial(t, ln), peers.ClientTLS(t, n2, p, "n1-id")); got != byte('a'+i) || err != nil {
			t.Errorf("a node that asked for %s reached %q, %v", p, got, err)
		}
		got, err := peers.Ask(peers.Dial(t, ln), peers.ClientTLS(t, ana, p, "n1-id"))
		if want := p != ProtocolRaft; (got == byte('a'+i) && err == nil) != want {
			t.Errorf("an operator that asked for %s reached %q, %v; served: %v expected", p, got, err, want)
		}
	}
}

func TestMuxAcceptsAfterTheHandshake(t *testing.T) {
	ca := peers.NewCA(t)
	ln := peers.Listen(t)
	m := NewMux(ln, Config{TLS: peers.ServerTLS(t, ca.Member(t, access.Node, "n1"))})
	defer m.Close()
	l := m.Listener(ProtocolRPC)
	if l.Addr().String() != ln.Addr().String() {
		t.Errorf("the listener is at %s, the port at %s", l.Addr(), ln.Addr())
	}
	client := tls.Client(peers.Dial(t, ln), peers.ClientTLS(t, ca.Member(t, access.Reader, "ci"), ProtocolRPC, ""))
	if err := client.Handshake(); err != nil {
		t.Fatal(err)
	}
	conn, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	state := conn.(*tls.Conn).ConnectionState()
	if !state.HandshakeComplete || state.NegotiatedProtocol != ProtocolRPC {
		t.Fatalf("state = %+v", state)
	}
	if id, err := pki.IdentityOf(state.PeerCertificates[0]); id.String() != "reader/ci" {
		t.Errorf("the peer is %s, %v", id, err)
	}
}

func TestMuxIsolatesABadPeer(t *testing.T) {
	ca, foreign := peers.NewCA(t), peers.NewCA(t)
	ln := peers.Listen(t)
	conns := &Conns{Check: func(c *Conn) error {
		if c.Peer.Name == "eve" {
			panic("no such certificate")
		}
		return nil
	}}
	m := NewMux(ln, Config{TLS: peers.ServerTLS(t, ca.Member(t, access.Node, "n1")), Conns: conns})
	defer m.Close()
	go peers.Echo(m.Listener(ProtocolRPC), 'a')
	good := peers.ClientTLS(t, ca.Member(t, access.Operator, "ana"), ProtocolRPC, "n1-id")

	silent := peers.Dial(t, ln)
	half := peers.Dial(t, ln)
	half.Write([]byte{22, 3, 1}) // the beginning of a handshake
	for _, c := range []struct {
		fact string
		peer func(net.Conn)
	}{
		{"plain HTTP", func(c net.Conn) { c.Write([]byte("GET / HTTP/1.1\r\nHost: x\r\n\r\n")) }},
		{"garbage", func(c net.Conn) { c.Write(make([]byte, 4096)) }},
		{"a certificate from another cluster", func(c net.Conn) {
			cfg := peers.ClientTLS(t, foreign.Member(t, access.Node, "n1"), ProtocolRPC, "")
			cfg.VerifyConnection = nil
			peers.Ask(c, cfg)
		}},
		{"no certificate", func(c net.Conn) {
			peers.Ask(c, &tls.Config{InsecureSkipVerify: true, NextProtos: []string{ProtocolRPC}})
		}},
		{"a protocol without a listener", func(c net.Conn) {
			peers.Ask(c, peers.ClientTLS(t, ca.Member(t, access.Operator, "bob"), ProtocolStream, ""))
		}},
		{"a panic in the check", func(c net.Conn) {
			peers.Ask(c, peers.ClientTLS(t, ca.Member(t, access.Operator, "eve"), ProtocolRPC, ""))
		}},
		{"a reset", func(c net.Conn) { c.(*net.TCPConn).SetLinger(0); c.Close() }},
	} {
		t.Run(c.fact, func(t *testing.T) {
			conn := peers.Dial(t, ln)
			c.peer(conn)
			peers.WantClosed(t, c.fact, conn)
			if got, err := peers.Ask(peers.Dial(t, ln), good); got != 'a' || err != nil {
				t.Errorf("a good peer after it: %q, %v", got, err)
			}
		})
	}
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
	peers.WantClosed(t, "the silent one, after Close", silent)
	peers.WantClosed(t, "the one that began, after Close", half)
}

func TestMuxExplainsThatTLSIsRequired(t *testing.T) {
	ln := peers.Listen(t)
	m := NewMux(ln, Config{TLS: peers.ServerTLS(t, peers.NewCA(t).Member(t, access.Node, "n1"))})
	defer m.Close()
	conn := peers.Dial(t, ln)
	if _, err := io.WriteString(conn, "GET /v1/tenants HTTP/1.1\r\nHost: n1\r\n\r\n"); err != nil {
		t.Fatal(err)
	}
	got, _ := io.ReadAll(conn) // the connection may end with a reset
	if !strings.HasPrefix(string(got), "HTTP/1.0 400 ") || !strings.Contains(string(got), "requires https") {
		t.Errorf("the answer is %q", got)
	}
}

func TestMuxTimesOutASlowHandshake(t *testing.T) {
	ca := peers.NewCA(t)
	ln := peers.Listen(t)
	m := NewMux(ln, Config{TLS: peers.ServerTLS(t, ca.Member(t, access.Node, "n1")), handshakeTimeout: 50 * time.Millisecond, maxHandshakes: 8})
	defer m.Close()
	peers.WantClosed(t, "a peer that says nothing", peers.Dial(t, ln))
}

func TestMuxEvictsTheOldestHandshakeWhenFull(t *testing.T) {
	ca := peers.NewCA(t)
	ln := peers.Listen(t)
	m := NewMux(ln, Config{TLS: peers.ServerTLS(t, ca.Member(t, access.Node, "n1")), handshakeTimeout: time.Hour, maxHandshakes: 2})
	defer m.Close()
	go peers.Echo(m.Listener(ProtocolRPC), 'a')
	entered := func(n int) func() bool {
		return func() bool {
			all := 0
			m.handshakes.Each("", func(net.Conn) { all++ })
			return all == n
		}
	}
	oldest := peers.Dial(t, ln)
	poll.Until(t, peers.Patience, "the first is in handshake", entered(1))
	peers.Dial(t, ln)
	poll.Until(t, peers.Patience, "the second is in handshake", entered(2))
	if got, err := peers.Ask(peers.Dial(t, ln), peers.ClientTLS(t, ca.Member(t, access.Operator, "ana"), ProtocolRPC, "")); got != 'a' || err != nil {
		t.Errorf("a member when all places are taken: %q, %v", got, err)
	}
	peers.WantClosed(t, "the oldest", oldest)
	poll.Until(t, peers.Patience, "only the second is in handshake", entered(1))
}

func TestListenerCanBeReopened(t *testing.T) {
	ca := peers.NewCA(t)
	ln := peers.Listen(t)
	m := NewMux(ln, Config{TLS: peers.ServerTLS(t, ca.Member(t, access.Node, "n1"))})
	defer m.Close()
	cfg := peers.ClientTLS(t, ca.Member(t, access.Node, "n2"), ProtocolRaft, "n1-id")
	first := m.Listener(ProtocolRaft)
	if m.Listener(ProtocolRaft) != first {
		t.Error("an open listener was made twice")
	}
	first.Close()
	if _, err := first.Accept(); !errors.Is(err, net.ErrClosed) {
		t.Errorf("closed: %v", err)
	}
	if _, err := peers.Ask(peers.Dial(t, ln), cfg); err == nil {
		t.Error("a closed listener's protocol is served")
	}
	go peers.Echo(m.Listener(ProtocolRaft), 'b')
	if got, err := peers.Ask(peers.Dial(t, ln), cfg); got != 'b' || err != nil {
		t.Errorf("made again: %q, %v", got, err)
	}
}

func TestMuxCloseClosesListenersAndConnections(t *testing.T) {
	ca := peers.NewCA(t)
	ln := peers.Listen(t)
	m := NewMux(ln, Config{TLS: peers.ServerTLS(t, ca.Member(t, access.Node, "n1"))})
	l := m.Listener(ProtocolRPC)
	waiting := tls.Client(peers.Dial(t, ln), peers.ClientTLS(t, ca.Member(t, access.Operator, "ana"), ProtocolRPC, ""))
	if err := waiting.Handshake(); err != nil {
		t.Fatal(err)
	}
	poll.Until(t, peers.Patience, "the connection waits to be accepted", func() bool { return len(l.(*protoListener).queue) == 1 })
	if err := errors.Join(m.Close(), m.Close()); err != nil {
		t.Errorf("Close = %v", err)
	}
	peers.WantClosed(t, "a connection that nobody accepted", waiting)
	for _, l := range []net.Listener{l, m.Listener(ProtocolRPC), m.Listener(ProtocolRaft)} {
		if _, err := l.Accept(); !errors.Is(err, net.ErrClosed) {
			t.Errorf("Accept = %v, want %v", err, net.ErrClosed)
		}
	}
	if _, err := net.Dial("tcp", ln.Addr().String()); err == nil {
		t.Error("the port is open")
	}
}

func TestMuxStopsWhenItsPortCloses(t *testing.T) {
	ca := peers.NewCA(t)
	ln := peers.Listen(t)
	m := NewMux(ln, Config{TLS: peers.ServerTLS(t, ca.Member(t, access.Node, "n1"))})
	l := m.Listener(ProtocolRPC)
	ln.Close()
	if _, err := l.Accept(); !errors.Is(err, net.ErrClosed) {
		t.Errorf("Accept = %v, want %v", err, net.ErrClosed)
	}
	if err := m.Close(); err != nil {
		t.Errorf("Close = %v", err)
	}
}

// shortOfFiles is a listener whose first Accept calls fail with EMFILE.
type shortOfFiles struct {
	net.Listener
	left atomic.Int32
}

func (s *shortOfFiles) Accept() (net.Conn, error) {
	if s.left.Add(-1) >= 0 {
		return nil, &net.OpError{Op: "accept", Err: syscall.EMFILE}
	}
	return s.Listener.Accept()
}

func TestMuxSurvivesAcceptErrors(t *testing.T) {
	ca := peers.NewCA(t)
	ln := &shortOfFiles{Listener: peers.Listen(t)}
	ln.left.Store(3)
	var log strings.Builder
	m := NewMux(ln, Config{TLS: peers.ServerTLS(t, ca.Member(t, access.Node, "n1")), Log: slog.New(slog.NewTextHandler(&log, nil))})
	go peers.Echo(m.Listener(ProtocolRPC), 'a')
	if got, err := peers.Ask(peers.Dial(t, ln), peers.ClientTLS(t, ca.Member(t, access.Operator, "ana"), ProtocolRPC, "")); got != 'a' || err != nil {
		t.Errorf("after it was short of files: %q, %v", got, err)
	}
	m.Close()
	if got := strings.Count(log.String(), "cannot accept connections"); got != 1 {
		t.Errorf("three errors caused %d warnings, want 1", got)
	}
}

func TestListenerBacklogIsBounded(t *testing.T) {
	l := newProtoListener(nil, 1, time.Hour)
	a, b := net.Pipe()
	defer b.Close()
	conn := tls.Server(a, &tls.Config{})
	for i, want := range []bool{true, false} {
		if got := l.offer(conn); got != want {
			t.Errorf("connection %d: taken = %v, want %v", i+1, got, want)
		}
	}
	if got, err := l.Accept(); got != net.Conn(conn) || err != nil {
		t.Errorf("accepted %v, %v", got, err)
	}
	l.Close()
	if l.offer(conn) {
		t.Error("a closed listener took a connection")
	}
}

// Even an authenticated connection is closed if it waits too long for Accept.
func TestListenerClosesUnacceptedConnections(t *testing.T) {
	l := newProtoListener(nil, 2, 10*time.Millisecond)
	a, b := net.Pipe()
	defer b.Close()
	if !l.offer(tls.Server(a, &tls.Config{})) {
		t.Fatal("it was not taken")
	}
	b.SetDeadline(time.Now().Add(10 * time.Second))
	if _, err := b.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
		t.Errorf("read %v, want the end of the connection", err)
	}
	c, d := net.Pipe()
	defer d.Close()
	fresh := tls.Server(c, &tls.Config{})
	l.wait = time.Hour
	l.offer(fresh)
	if got, err := l.Accept(); got != net.Conn(fresh) || err != nil {
		t.Errorf("accepted %v, %v; want the one that still waits", got, err)
	}
}
