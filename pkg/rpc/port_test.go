package rpc

import (
	"crypto/tls"
	"net"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/cpctl/cpctl/internal/base/network"
	"github.com/cpctl/cpctl/internal/rpc/wire"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/pki"
)

const testCluster = "c-1"

func newAuthority(t *testing.T) *pki.Authority {
	t.Helper()
	ca, err := pki.NewAuthority(testCluster, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	return ca
}

// member returns credentials that are valid for an hour, starting at from.
func member(t *testing.T, ca *pki.Authority, role access.Role, name string, generation uint64,
	from time.Time) pki.Credentials {
	t.Helper()
	id := pki.Identity{Role: role, Name: name, ClusterID: testCluster, Generation: generation}
	if role == access.Node {
		id.NodeID = name + "-id"
	}
	csr, key, err := pki.NewCSR(name)
	if err != nil {
		t.Fatal(err)
	}
	cert, _, err := ca.Sign(csr, id, time.Hour, from)
	if err != nil {
		t.Fatal(err)
	}
	keyPEM, err := pki.EncodeKeyPEM(key)
	if err != nil {
		t.Fatal(err)
	}
	return pki.Credentials{CertPEM: cert, KeyPEM: keyPEM, CAPEM: ca.CertPEM()}
}

// port is a TLS listener that serves a fake node.
type port struct {
	address string
	host    string // on the simulated network

	mu    sync.Mutex
	conns []net.Conn
}

// openPort serves f over TLS with the given credentials.
func openPort(t *testing.T, f *fake, own pki.Credentials, change func(*tls.Config), revoked func(string) bool) *port {
	t.Helper()
	id, err := own.Identity()
	if err != nil {
		t.Fatal(err)
	}
	if revoked == nil {
		revoked = func(string) bool { return false }
	}
	cfg, err := pki.ServerTLS(own, testCluster, id.Generation, revoked, []string{wire.ProtocolRPC, wire.ProtocolStream})
	if err != nil {
		t.Fatal(err)
	}
	if change != nil {
		change(cfg)
	}
	dir := t.TempDir()
	l, err := network.For(dir).Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}

	accepted := map[string]*handover{
		wire.ProtocolRPC:    newHandover(l.Addr()),
		wire.ProtocolStream: newHandover(l.Addr()),
	}
	f.port, f.streams = accepted[wire.ProtocolRPC], accepted[wire.ProtocolStream]
	serveFake(t, f)

	p := &port{address: l.Addr().String(), host: filepath.Base(dir)}
	var done sync.WaitGroup
	done.Go(func() {
		for {
			raw, err := l.Accept()
			if err != nil {
				return
			}
			p.mu.Lock()
			p.conns = append(p.conns, raw)
			p.mu.Unlock()
			done.Go(func() {
				conn := tls.Server(raw, cfg)
				if conn.Handshake() != nil {
					raw.Close()
					return
				}
				accepted[conn.ConnectionState().NegotiatedProtocol].give(conn)
			})
		}
	})
	t.Cleanup(func() { l.Close(); p.cut(); done.Wait() })
	return p
}

// handover is a listener for connections that were accepted elsewhere.
type handover struct {
	addr   net.Addr
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

func newHandover(addr net.Addr) *handover {
	return &handover{addr: addr, conns: make(chan net.Conn), closed: make(chan struct{})}
}

func (h *handover) give(conn net.Conn) {
	select {
	case h.conns <- conn:
	case <-h.closed:
		conn.Close()
	}
}

func (h *handover) Accept() (net.Conn, error) {
	select {
	case conn := <-h.conns:
		return conn, nil
	case <-h.closed:
		return nil, net.ErrClosed
	}
}

func (h *handover) Addr() net.Addr { return h.addr }

func (h *handover) Close() error {
	h.once.Do(func() { close(h.closed) })
	return nil
}

// cut closes all connections.
func (p *port) cut() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.conns {
		c.Close()
	}
	p.conns = nil
}

// unusedAddress returns an address on which nothing listens. The simulated network never assigns its port again.
func unusedAddress(t *testing.T) string {
	t.Helper()
	l := listen(t, "tcp", "127.0.0.1:0")
	l.Close()
	return l.Addr().String()
}

func clientOf(t *testing.T, own *pki.Credentials, servers ...string) *Client {
	c := NewClient(Options{Servers: servers, Credentials: own})
	t.Cleanup(func() { c.Close() })
	return c
}
