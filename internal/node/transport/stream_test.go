package transport

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/internal/node/clusterinfo"
	"github.com/cpctl/cpctl/internal/node/port"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/peers"
	"github.com/cpctl/cpctl/test/support/simnet"
)

func TestRaftAddress(t *testing.T) {
	for _, c := range []struct{ address, id, hostport string }{
		{"n1@127.0.0.1:7700", "n1", "127.0.0.1:7700"},
		{"0198-aa@node.example:1", "0198-aa", "node.example:1"},
		{"n1@[::1]:7700", "n1", "[::1]:7700"},
	} {
		id, hostport, err := clusterinfo.SplitAddress(raft.ServerAddress(c.address))
		assert.NoError(t, err, c.address)
		assert.Equal(t, c.id, id, c.address)
		assert.Equal(t, c.hostport, hostport, c.address)
		if got := clusterinfo.JoinAddress(id, hostport); string(got) != c.address {
			t.Errorf("joined %q, want %q", got, c.address)
		}
	}
	for _, bad := range []string{"", "127.0.0.1:7700", "@127.0.0.1:7700", "n1@", "n1@127.0.0.1", "n1@:7700", "n1@127.0.0.1:", "n1@::1:7700", "n1@a@b:1x@:"} {
		if id, hostport, err := clusterinfo.SplitAddress(raft.ServerAddress(bad)); err == nil || id+hostport != "" {
			t.Errorf("%q = %q, %q, %v; want an error", bad, id, hostport, err)
		}
	}
}

func TestStreamLayerAcceptsNodesOnly(t *testing.T) {
	ca := peers.NewCA(t)
	ln := peers.Listen(t)
	m := port.NewMux(ln, port.Config{TLS: peers.ServerTLS(t, ca.Member(t, access.Node, "n1"))})
	defer m.Close()
	layer := newStreamLayer(t.Context(), Config{Address: clusterinfo.JoinAddress("n1-id", ln.Addr().String()), Listener: m.Listener(port.ProtocolRaft)})
	if got := layer.Addr().String(); got != "n1-id@"+ln.Addr().String() {
		t.Errorf("Addr = %q", got)
	}
	accepted := make(chan net.Conn, 2)
	go func() {
		for {
			conn, err := layer.Accept()
			if err != nil {
				close(accepted)
				return
			}
			accepted <- conn
		}
	}()
	for _, role := range []access.Role{access.Admin, access.Operator, access.Reader} {
		conn := tls.Client(peers.Dial(t, ln), peers.ClientTLS(t, ca.Member(t, role, "ana"), port.ProtocolRaft, "n1-id"))
		if err := conn.Handshake(); err != nil {
			t.Fatal(err)
		}
		peers.WantClosed(t, string(role), conn)
	}
	conn := tls.Client(peers.Dial(t, ln), peers.ClientTLS(t, ca.Member(t, access.Node, "n2"), port.ProtocolRaft, "n1-id"))
	if err := conn.Handshake(); err != nil {
		t.Fatal(err)
	}
	got, ok := <-accepted
	if !ok {
		t.Fatal("the layer ended")
	}
	defer got.Close()
	if id, err := pki.IdentityOf(got.(*inboundConn).Conn.(*tls.Conn).ConnectionState().PeerCertificates[0]); id.Name != "n2" || err != nil {
		t.Errorf("accepted %s, %v", id, err)
	}
	layer.Close()
	if _, ok := <-accepted; ok {
		t.Error("a further connection was accepted")
	}
	a, b := net.Pipe()
	defer a.Close()
	defer b.Close()
	if _, err := port.NodeOf(a); err == nil {
		t.Error("a connection without TLS is a node's")
	}
}

func TestStreamLayerVerifiesTheDialedNode(t *testing.T) {
	simnet.Run(t, func(t *testing.T) {
		ca := peers.NewCA(t)
		ln := peers.Listen(t)
		m := port.NewMux(ln, port.Config{TLS: peers.ServerTLS(t, ca.Member(t, access.Node, "n1"))})
		defer m.Close()
		go peers.Echo(m.Listener(port.ProtocolRaft), 'r')
		n2 := ca.Member(t, access.Node, "n2")
		layer := newStreamLayer(t.Context(), Config{Conns: &port.Conns{Dialer: dialerOf(t.TempDir())}, TLS: func(id string) (*tls.Config, error) {
			if id == "unknown" {
				return nil, errors.New("no such member")
			}
			return pki.ClientTLS(n2, peers.ClusterID, 1, nil, port.ProtocolRaft, id)
		}})
		at := ln.Addr().String()
		silent := peers.Listen(t) // connections enter the backlog but are never accepted
		defer silent.Close()
		for _, c := range []struct {
			fact    string
			address raft.ServerAddress
			says    string // expected error; "" means success
		}{
			{"the node", clusterinfo.JoinAddress("n1-id", at), ""},
			{"another node at the address", clusterinfo.JoinAddress("n3-id", at), "but expected node n3-id"},
			{"a node that is no member", clusterinfo.JoinAddress("unknown", at), "no such member"},
			{"an address with no id", raft.ServerAddress(at), "not of the form"},
			{"one that does not answer", clusterinfo.JoinAddress("n1-id", silent.Addr().String()), "dial node n1-id at"},
		} {
			t.Log(c.fact)
			conn, err := layer.Dial(c.address, CallTimeout)
			if c.says != "" {
				assert.ErrorContains(t, err, c.says, c.fact)
				if conn != nil {
					t.Errorf("%s: Dial returned the connection %v, want nil", c.fact, conn)
				}
				continue
			}
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			conn.SetDeadline(time.Now().Add(10 * time.Second))
			answer := make([]byte, 1)
			if _, err := conn.Write([]byte{'?'}); err != nil {
				t.Fatal(err)
			}
			if _, err := conn.Read(answer); err != nil || answer[0] != 'r' {
				t.Errorf("answer %q, %v", answer, err)
			}
		}
		_, err := layer.Dial(clusterinfo.JoinAddress("n3-id", at), 10*time.Second)
		if !errors.Is(err, store.ErrDenied) {
			t.Errorf("another node: %v, want one of code denied", err)
		}
	})
}

// When a node exceeds its connection limit, its oldest connections are closed. Other
// nodes keep theirs.
func TestStreamLayerLimitsConnectionsPerNode(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		ca := peers.NewCA(t)
		ln := peers.Listen(t)
		m := port.NewMux(ln, port.Config{TLS: peers.ServerTLS(t, ca.Member(t, access.Node, "n1"))})
		defer m.Close()
		layer := newStreamLayer(t.Context(), Config{Listener: m.Listener(port.ProtocolRaft)})
		go func() {
			for {
				conn, err := layer.Accept()
				if err != nil {
					return
				}
				go func() {
					io.Copy(conn, conn)
					conn.Close()
				}()
			}
		}()

		connect := func(who pki.Credentials) net.Conn {
			t.Helper()
			conn := tls.Client(peers.Dial(t, ln), peers.ClientTLS(t, who, port.ProtocolRaft, "n1-id"))
			wantEcho(t, conn) // ensures that this connection is accepted before the next one
			return conn
		}
		other := connect(ca.Member(t, access.Node, "n3"))
		n2 := ca.Member(t, access.Node, "n2")
		const tooMany = 3
		var conns []net.Conn
		for range maxConnections + tooMany {
			conns = append(conns, connect(n2))
		}

		for _, conn := range conns[:tooMany] {
			peers.WantClosed(t, "one of the oldest connections", conn)
		}
		for _, conn := range append(conns[tooMany:], other) {
			wantEcho(t, conn)
		}
	})
}

// wantEcho sends a byte and waits for the answer.
func wantEcho(t *testing.T, conn net.Conn) {
	t.Helper()
	conn.SetDeadline(time.Now().Add(30 * time.Second))
	if _, err := conn.Write([]byte{'?'}); err != nil {
		t.Fatal(err)
	}
	if _, err := conn.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
}
