// Package peers provides what tests need to connect to a node's port: a CA, TLS
// configurations for nodes and users, and connections with deadlines.
package peers

import (
	"crypto/tls"
	"io"
	"net"
	"testing"
	"time"

	"github.com/cpctl/cpctl/internal/base/network"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/pki"
)

// ClusterID is the cluster ID in all certificates that a [CA] issues.
const ClusterID = "wire-test"

// Protocols are the ALPN names for which a peer must have a certificate.
var Protocols = []string{"cpctl-raft/1", "cpctl-rpc/1", "cpctl-stream/1"}

// CA issues certificates for a test.
type CA struct{ *pki.Authority }

// NewCA generates a CA.
func NewCA(t *testing.T) CA {
	t.Helper()
	a, err := pki.NewAuthority(ClusterID, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	return CA{a}
}

// Member issues credentials for a node or a user. A node's ID is its name plus
// "-id".
func (a CA) Member(t *testing.T, role access.Role, name string) pki.Credentials {
	t.Helper()
	id := pki.Identity{Role: role, Name: name, ClusterID: ClusterID, Generation: 1}
	if role == access.Node {
		id.NodeID = name + "-id"
	}
	csr, key, err := pki.NewCSR(name)
	if err != nil {
		t.Fatal(err)
	}
	cert, _, err := a.Sign(csr, id, time.Hour, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	keyPEM, err := pki.EncodeKeyPEM(key)
	if err != nil {
		t.Fatal(err)
	}
	return pki.Credentials{CertPEM: cert, KeyPEM: keyPEM, CAPEM: a.CertPEM()}
}

// ServerTLS returns a server configuration that accepts all [Protocols].
func ServerTLS(t *testing.T, c pki.Credentials) *tls.Config {
	t.Helper()
	cfg, err := pki.ServerTLS(c, ClusterID, 1, func(string) bool { return false }, Protocols)
	if err != nil {
		t.Fatal(err)
	}
	return cfg
}

// ClientTLS returns a client configuration for one protocol. If want is not
// empty, the server must have that node ID.
func ClientTLS(t *testing.T, c pki.Credentials, alpn, want string) *tls.Config {
	t.Helper()
	cfg, err := pki.ClientTLS(c, ClusterID, 1, nil, alpn, want)
	if err != nil {
		t.Fatal(err)
	}
	return cfg
}

// Listen listens on a free loopback port, which is in memory if the test runs in simulated time.
func Listen(t *testing.T) net.Listener {
	t.Helper()
	ln, err := network.For(t.TempDir()).Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return ln
}

// Dial connects to a port. Reads and writes fail after ten seconds.
func Dial(t *testing.T, ln net.Listener) net.Conn {
	t.Helper()
	conn, err := network.For(t.TempDir()).DialContext(t.Context(), "tcp", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	conn.SetDeadline(time.Now().Add(10 * time.Second))
	t.Cleanup(func() { conn.Close() })
	return conn
}

// WantClosed fails unless the other end closes the connection.
func WantClosed(t *testing.T, what string, conn net.Conn) {
	t.Helper()
	conn.SetReadDeadline(time.Now().Add(10 * time.Second)) // the deadline of Dial may have passed
	_, err := io.Copy(io.Discard, conn)
	if timeout, ok := err.(net.Error); ok && timeout.Timeout() {
		t.Errorf("%s: the connection is still open", what)
	}
}

// Echo replies to the first byte of each connection with mark, until ln is
// closed.
func Echo(ln net.Listener, mark byte) {
	for {
		conn, err := ln.Accept()
		if err != nil {
			return
		}
		go func() {
			defer conn.Close()
			if _, err := conn.Read(make([]byte, 1)); err == nil {
				conn.Write([]byte{mark})
			}
		}()
	}
}

// Ask performs a TLS handshake over raw, and returns the mark that [Echo]
// sends.
func Ask(raw net.Conn, cfg *tls.Config) (byte, error) {
	conn := tls.Client(raw, cfg)
	if _, err := conn.Write([]byte{'?'}); err != nil {
		return 0, err
	}
	answer := make([]byte, 1)
	_, err := io.ReadFull(conn, answer)
	return answer[0], err
}

// Patience is how long tests that use this package wait for a condition.
const Patience = 15 * time.Second
