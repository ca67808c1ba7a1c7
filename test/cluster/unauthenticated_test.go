//go:build integration

package cluster

import (
	"bufio"
	"crypto/tls"
	"encoding/json"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/test/live"
)

// The port rejects unauthenticated peers before it decodes their requests, and
// the node keeps working.
func TestPortRejectsUnauthenticatedPeers(t *testing.T) {
	t.Parallel()
	c, other := found(t, 1), found(t, 1)
	n := c.Nodes[0]
	foreign, err := tls.LoadX509KeyPair(filepath.Join(other.Nodes[0].Dir, "tls", "node.crt"), filepath.Join(other.Nodes[0].Dir, "tls", "node.key"))
	if err != nil {
		t.Fatal(err)
	}
	own, err := tls.LoadX509KeyPair(filepath.Join(n.Dir, "tls", "node.crt"), filepath.Join(n.Dir, "tls", "node.key"))
	if err != nil {
		t.Fatal(err)
	}
	before := c.Settled()
	address := before.Nodes[0].Address

	// This is a valid write, in the format that nodes send to each other.
	write, err := newFrame(1, "Peer.Write", map[string]any{"actor": "unix/0", "timeout_ms": 2000, "args": mutation.Request{
		ID: "stranger", NoTime: true, Op: mutation.OpTenantCreate, Tenant: "stranger", Name: "stranger",
	}})
	if err != nil {
		t.Fatal(err)
	}
	with := func(certificate *tls.Certificate, version uint16, protocols ...string) *tls.Config {
		c := &tls.Config{MaxVersion: version, NextProtos: protocols, InsecureSkipVerify: true} // the attacker does not verify the server
		if certificate != nil {
			// Send the certificate even if the server asks for another CA.
			c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return certificate, nil }
		}
		return c
	}
	const raft = "cpctl-raft/1"
	const tls12 = tls.VersionTLS12
	tests := []struct {
		name    string
		config  *tls.Config // nil for plain TCP
		payload []byte
		want    string // substring of the expected error; "" for any
	}{
		{"plain HTTP", nil, []byte("GET / HTTP/1.1\r\nHost: cpctl\r\n\r\n"), badRequest},
		{"write without TLS", nil, write, ""},
		{"Unix socket protocol", nil, append([]byte(live.ProtocolRPC+"\n"), write...), ""},
		{"zero bytes", nil, make([]byte, 64<<10), ""},
		{"TLS 1.2, with a certificate of the cluster", with(&own, tls12, live.ProtocolRPC), write, "protocol version not supported"},
		{"TLS 1.2, with a certificate of another", with(&foreign, tls12, live.ProtocolRPC), write, "protocol version not supported"},
		{"without a certificate", with(nil, 0, live.ProtocolRPC), write, "certificate required"},
		{"a node of another cluster, for rpc", with(&foreign, 0, live.ProtocolRPC), write, "unknown certificate authority"},
		{"a node of another cluster, for a stream", with(&foreign, 0, live.ProtocolStream), write, "unknown certificate authority"},
		{"a node of another cluster, for raft", with(&foreign, 0, raft), write, "unknown certificate authority"},
		{"a certificate of the cluster, for no protocol", with(&own, 0), write, badRequest}, // no ALPN means HTTP
		{"a certificate of the cluster, for an unknown protocol", with(&own, 0, "h2"), write, "no application protocol"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			switch err := probe(t, address, tt.config, tt.payload); {
			case err == nil:
				t.Error("was answered")
			case errors.Is(err, syscall.ECONNRESET), errors.Is(err, syscall.EPIPE): // the reset arrived before the TLS alert
			case !strings.Contains(err.Error(), tt.want):
				t.Errorf("sent away with %q, want %q", err, tt.want)
			}
		})
	}

	// As a control, a frame with a member's certificate gets a response.
	if err := probe(t, address, with(&own, 0, live.ProtocolRPC), mustFrame(t, "Peer.Progress")); err != nil {
		t.Errorf("a member was refused: %v", err)
	}

	// Idle connections do not lock out members.
	for range 300 {
		conn, err := net.Dial("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
	}
	if err := probe(t, address, with(&own, 0, live.ProtocolRPC), mustFrame(t, "Peer.Progress")); err != nil {
		t.Errorf("a member was kept out: %v", err)
	}

	if !n.Running() {
		t.Fatalf("the node ended with exit %d", n.ExitCode())
	}
	if after := c.Settled(); after.CommitIndex != before.CommitIndex || after.Nodes[0].StateDigest != before.Nodes[0].StateDigest {
		t.Errorf("a stranger changed the state: %+v, it was %+v", after, before)
	}
	if r := c.Cpctl(n.Server(), nil, "tenant", "get", "stranger"); r.Exit != 3 {
		t.Errorf("tenant get stranger: exit %d\n%s%s", r.Exit, r.Stdout, r.Stderr)
	}
	c.Must(n.Server(), "tenant", "create", "goes-on")
	if _, err := os.Stat(filepath.Join(n.Data(), "tenants", "goes-on", "tenant.json")); err != nil {
		t.Error(err)
	}
}

// probe connects and sends a payload. It returns nil if the response is
// anything other than a TLS alert or an HTTP 400.
func probe(t *testing.T, address string, config *tls.Config, payload []byte) error {
	t.Helper()
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(live.Patience)); err != nil {
		t.Fatal(err)
	}
	if config == nil {
		return probePlaintext(conn, payload)
	}
	over := tls.Client(conn, config)
	if err := over.Handshake(); err != nil {
		return err
	}
	// In TLS 1.3, the client's handshake completes before the server has checked
	// its certificate.
	_, writeErr := over.Write(payload)
	response := bufio.NewReader(over)
	first, err := response.Peek(1)
	if err != nil {
		return timedOut(t, errors.Join(err, writeErr))
	}
	if first[0] != 'H' {
		return nil
	}
	line, _ := response.ReadString('\n') // an HTTP status line
	if !strings.Contains(line, badRequest) {
		return nil
	}
	return errors.New(line)
}

// badRequest is part of the status line of an HTTP 400 response.
const badRequest = " 400 Bad Request"

// probePlaintext is [probe] without TLS. A TLS alert is a record of type 21
// (RFC 8446, section 5.1).
func probePlaintext(conn net.Conn, payload []byte) error {
	if _, err := conn.Write(payload); err != nil {
		return err
	}
	response, err := io.ReadAll(conn)
	switch {
	case strings.Contains(string(response), badRequest):
		return errors.New(badRequest)
	case len(response) > 0 && (response[0] != 21 || len(response) != 7):
		return nil
	case err == nil:
		return io.EOF
	}
	return err
}

// timedOut fails the test if err is a timeout, because the node must close
// rejected connections. It returns err.
func timedOut(t *testing.T, err error) error {
	t.Helper()
	if errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("neither answered nor sent away within %s", live.Patience)
	}
	return err
}

// mustFrame encodes a request without arguments.
func mustFrame(t *testing.T, method string) []byte {
	t.Helper()
	b, err := newFrame(1, method, map[string]any{"timeout_ms": 5000, "args": json.RawMessage(`{}`)})
	if err != nil {
		t.Fatal(err)
	}
	return b
}
