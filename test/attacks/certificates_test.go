//go:build integration

package attacks

import (
	"crypto/tls"
	"errors"
	"io"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/live"
)

// The TLS port rejects certificates that are from another CA, outside their validity period,
// from another recovery generation, or not allowed for the protocol.
func TestInvalidCertificatesAreRejected(t *testing.T) {
	t.Parallel()
	c := found(t, 1)
	b := c.write(t)
	before := usageOf(t, c.Nodes[0])
	ana := pki.Identity{Role: access.Admin, Name: "ana", ClusterID: c.id, Generation: 1}
	n9 := pki.Identity{Role: access.Node, Name: "n9", NodeID: "id-9", ClusterID: c.id, Generation: 1}
	twin, err := pki.NewAuthority(c.id, time.Now()) // another CA with the same cluster ID
	if err != nil {
		t.Fatal(err)
	}
	later := ana
	later.Generation = 2
	now := time.Now()
	for _, tt := range []struct {
		name      string
		who       pki.Credentials
		protocols []string
		want      string // the TLS alert; "" if the connection is just closed
	}{
		{"an authority that calls itself this cluster's", certify(t, twin, ana, now), people, "unknown certificate authority"},
		{"a node of such an authority", certify(t, twin, n9, now), all, "unknown certificate authority"},
		{"expired", certify(t, c.ca, ana, now.Add(-2*time.Hour)), people, "expired certificate"},
		{"a node's, expired", certify(t, c.ca, n9, now.Add(-2*time.Hour)), all, "expired certificate"},
		{"not valid yet", certify(t, c.ca, ana, now.Add(2*time.Hour)), people, "expired certificate"},
		{"of another generation", certify(t, c.ca, later, now), people, "bad certificate"},
		{"an admin's, for raft", c.user(access.Admin, "ana", ""), raft, ""},
		{"an operator's, for raft", c.user(access.Operator, "ana", ""), raft, ""},
		{"a reader's, for raft", c.user(access.Reader, "ana", ""), raft, ""},
		{"an operator's, for a protocol that is none", c.user(access.Operator, "ana", ""), []string{"h2"}, "no application protocol"},
	} {
		for _, protocol := range tt.protocols {
			err := c.probe(t, tt.who, protocol)
			if err == nil {
				t.Errorf("%s: was answered on %s", tt.name, protocol)
			} else if explained := tt.want != "" && strings.Contains(err.Error(), tt.want); !ended(err) && !explained {
				t.Errorf("%s: sent away from %s with %q, want %q", tt.name, protocol, err, tt.want)
			}
		}
	}
	// As a control, the same frame gets a response with a valid certificate.
	if err := c.probe(t, certify(t, c.ca, ana, now), live.ProtocolRPC); err != nil {
		t.Errorf("a good certificate: %v", err)
	}
	// The cluster has no record of issuing that certificate, so its holder can neither read nor
	// write.
	unknown := rpc.NewClient(rpc.Options{Servers: []string{c.at(0)}, Credentials: new(certify(t, c.ca, ana, now))})
	defer unknown.Close()
	_, wrote := unknown.Write(t.Context(), &mutation.Request{Op: mutation.OpTenantCreate, Name: "initech"})
	_, read := unknown.Get(t.Context(), cluster.GetRequest{Kind: "tenant", Name: "acme"})
	_, listed := unknown.Status(t.Context())
	for what, err := range map[string]error{"wrote": wrote, "read": read, "saw the members": listed} {
		if !errors.Is(err, store.ErrDenied) || !strings.Contains(err.Error(), "is unknown to this cluster") {
			t.Errorf("an admin that nobody let in %s: %v", what, err)
		}
	}
	unknown.Close()
	b.More(t, 5)
	settles(t, c.Nodes[0], before)
}

var (
	raft   = []string{"cpctl-raft/1"}
	people = []string{live.ProtocolRPC, live.ProtocolStream}
	all    = append(people, raft...)
)

// ended reports whether the peer closed or reset the connection.
func ended(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
}

// probe sends a request for the given protocol, and returns nil if any response
// arrives.
func (c *target) probe(t *testing.T, who pki.Credentials, protocol string) error {
	t.Helper()
	payload := framed(1, "Cluster.Health", args(t, struct{}{}, nil))
	if protocol == raft[0] {
		payload = append([]byte{1}, 0x80) // RequestVote with an empty msgpack map
	}
	own, err := tls.X509KeyPair(who.CertPEM, who.KeyPEM)
	if err != nil {
		t.Fatal(err)
	}
	conn, err := tls.Dial("tcp", c.at(0), &tls.Config{InsecureSkipVerify: true, NextProtos: []string{protocol},
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &own, nil }})
	if err != nil {
		return err
	}
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(20 * time.Second))
	if _, err := conn.Write(payload); err != nil {
		return err
	}
	_, err = io.ReadFull(conn, make([]byte, 1))
	return err
}
