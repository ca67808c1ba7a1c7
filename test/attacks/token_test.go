//go:build integration

package attacks

import (
	"errors"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/live"

	"crypto/tls"
)

// token creates a token through a node's socket.
func (c *target) token(t *testing.T, role access.Role, name string, more ...string) pki.Token {
	t.Helper()
	r := c.Must(c.Servers(0), append([]string{"token", "create", "--role", string(role), "--name", name}, more...)...)
	token, err := pki.ParseToken([]byte(strings.TrimSpace(string(r.Stdout))))
	if err != nil {
		t.Fatal(err)
	}
	return token
}

// Enrollment rejects a token that was already used, altered, revoked, or issued
// for another kind of caller.
func TestEnrollmentRejectsReusedOrAlteredTokens(t *testing.T) {
	t.Parallel()
	c := found(t, 2)
	b := c.write(t)
	servers := []string{c.at(0), c.at(1)}
	csr := func() []byte {
		b, _, err := pki.NewCSR("x")
		if err != nil {
			t.Fatal(err)
		}
		return b
	}
	ana := csr()
	token := c.token(t, access.Operator, "ana")
	first, err := rpc.Enrol(t.Context(), nil, servers, token, cluster.EnrolRequest{CSR: ana})
	if err != nil {
		t.Fatal(err)
	}
	if len(first.ClusterKey) != 0 {
		t.Error("a person was given the cluster key")
	}
	again, err := rpc.Enrol(t.Context(), nil, servers, token, cluster.EnrolRequest{CSR: ana})
	if err != nil || string(again.CertPEM) != string(first.CertPEM) {
		t.Errorf("the same request again, as after a lost answer: %v", err)
	}
	altered, forged, elsewhere := token, c.token(t, access.Operator, "bob"), token
	altered.Secret[0] ^= 1
	forged.ID = token.ID
	elsewhere.CA[0] ^= 1
	open := c.token(t, access.Operator, "carl")
	for name, try := range map[string]struct {
		token pki.Token
		req   cluster.EnrolRequest
	}{
		"the same token for another key":          {token, cluster.EnrolRequest{CSR: csr()}},
		"with another secret":                     {altered, cluster.EnrolRequest{CSR: csr()}},
		"with the secret of another":              {forged, cluster.EnrolRequest{CSR: csr()}},
		"of another authority":                    {elsewhere, cluster.EnrolRequest{CSR: csr()}},
		"a person's token for a node":             {open, cluster.EnrolRequest{CSR: csr(), NodeID: "4e1b6a52-5a39-4d34-9c5e-0b8b2d1f0a11", Name: "carl", Voter: true}},
		"a node's token with a node's id as path": {c.token(t, access.Node, "n9"), cluster.EnrolRequest{CSR: csr(), NodeID: "../../n1", Name: "n9"}},
		"a node's token for a person":             {c.token(t, access.Node, "n8"), cluster.EnrolRequest{CSR: csr()}},
	} {
		if e, err := rpc.Enrol(t.Context(), nil, servers, try.token, try.req); !errors.Is(err, store.ErrDenied) && !errors.Is(err, store.ErrInvalid) {
			t.Errorf("Enrol(%s) = %v, %v; want ErrDenied or ErrInvalid", name, e, err)
		}
	}
	c.Must(c.Servers(0), "token", "revoke", "--yes", open.ID)
	if _, err := rpc.Enrol(t.Context(), nil, servers, open, cluster.EnrolRequest{CSR: csr()}); !errors.Is(err, store.ErrDenied) {
		t.Errorf("a token that was revoked: %v", err)
	}
	b.More(t, 5)
}

// Enrollment connections that are idle, slow or oversized are closed, and do
// not block a legitimate enrollment.
func TestEnrollmentSurvivesSlowAndIdleConnections(t *testing.T) {
	t.Parallel()
	c := found(t, 1)
	b := c.write(t)
	before := usageOf(t, c.Nodes[0])
	token := c.token(t, access.Reader, "ci")
	enter := func() net.Conn {
		conn, err := tls.Dial("tcp", c.at(0), pki.NewcomerTLS(token.CA, live.ProtocolEnrol))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		return conn
	}
	gib := enter()
	gib.Write([]byte{0x40, 0, 0, 0, '{'})
	wantEnd(t, "a newcomer's request of 1 GiB", gib, 4*time.Second)
	slow := enter()
	gone := make(chan struct{})
	go func() {
		tick := time.NewTicker(time.Second)
		defer tick.Stop()
		for _, payload := range append([]byte{0, 0, 4, 0}, make([]byte, 1024)...) {
			if _, err := slow.Write([]byte{payload}); err != nil {
				return
			}
			select {
			case <-tick.C:
			case <-gone:
				return
			}
		}
	}()
	var idle []net.Conn
	for range 500 {
		idle = append(idle, enter())
	}
	csr, _, err := pki.NewCSR("x")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := rpc.Enrol(t.Context(), nil, []string{c.at(0)}, token, cluster.EnrolRequest{CSR: csr}); err != nil {
		t.Errorf("an honest newcomer among them: %v", err)
	}
	wantEnd(t, "a newcomer that sends a byte a second", slow, 10*time.Second)
	close(gone)
	b.More(t, 5)
	for _, conn := range idle {
		wantEnd(t, "a newcomer that says nothing", conn, 10*time.Second)
		conn.Close()
	}
	settles(t, c.Nodes[0], before)
	wantBounded(t, c.Nodes[0], before, 64)
	c.wantNoLeaks(t, b)
}
