package node

import (
	"crypto/tls"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/activity/audit"
	"github.com/cpctl/cpctl/internal/node/port"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/peers"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// Automatic actions are logged too, exactly once, by the leader.
func TestAuditLogsTheLeadersAutomaticActions(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2")
		c.must(tenantNamed("acme"))
		for range 3 {
			c.must(&mutation.Request{Op: mutation.OpKeyRotate, Tenant: "acme", Alg: "ES256"})
		}
		c.clock.Store(int64(26 * time.Hour))
		want := []audit.Event{
			{Actor: "system", Type: "member.promote", Target: "node/n2", Result: "ok"},
			{
				Actor:     "system",
				Type:      "key.retire",
				Target:    "keyset/acme",
				Index:     1,
				Revision:  1,
				Result:    "ok",
				TenantUID: c.leader().Image().TenantUID("acme"),
			},
		}
		c.until("both audit events", func() error {
			c.mu.Lock()
			defer c.mu.Unlock()
			for _, e := range want {
				if c.recorded[e] == 0 {
					return errors.New(e.Type + " is not")
				}
			}
			return nil
		})
		c.close("n1")
		c.close("n2")
		for e, n := range c.recorded {
			if n != 1 || !slices.Contains(want, e) {
				t.Errorf("%d times %+v", n, e)
			}
		}
	})
}

// The leader renews its own certificate without an RPC, so the usual audit logging of
// calls does not cover it.
func TestAuditLogsTheLeadersOwnRenewal(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1")
		before := c.serials()
		c.clock.Store(int64(61 * day))
		c.renewed(before)
		c.close("n1")
		if len(c.recorded) != 1 {
			t.Errorf("audit events: %v", c.recorded)
		}
		for e, n := range c.recorded {
			assert.Equal(t, 1, n, "count of %+v", e)
			assert.Equal(t, "node/n1", e.Actor)
			assert.Equal(t, before["n1"], e.Serial)
			assert.Equal(t, "cert.renew", e.Type)
			assert.Equal(t, "node/n1", e.Target)
			assert.Equal(t, audit.OK, e.Result)
			assert.Len(t, e.Message, len("certificate ")+32)
		}
	})
}

// A refused connection is reported only if the caller has a certificate from this
// cluster.
func TestAuditNamesRefusedCertificateHolders(t *testing.T) {
	ca, foreign := peers.NewCA(t), peers.NewCA(t)
	ln := peers.Listen(t)
	eve := ca.Member(t, access.Operator, "eve")
	revoked, err := eve.Identity()
	if err != nil {
		t.Fatal(err)
	}
	isRevoked := func(serial string) bool { return serial == revoked.Serial }
	cfg, err := pki.ServerTLS(ca.Member(t, access.Node, "n1"), peers.ClusterID, 1, isRevoked, peers.Protocols)
	if err != nil {
		t.Fatal(err)
	}
	var mu sync.Mutex
	var reported []string
	n := &Node{cfg: Config{Refused: func(by access.Actor, protocol string, err error) {
		mu.Lock()
		defer mu.Unlock()
		reported = append(reported, by.String()+" "+protocol+" "+err.Error())
		if by.Serial == "" || by.Source == "" {
			t.Errorf("%+v has no serial or no source", by)
		}
	}}}
	m := port.NewMux(ln, port.Config{TLS: cfg, Refused: n.tellRefused})
	defer m.Close()
	go peers.Echo(m.Listener(port.ProtocolRPC), 'a')
	m.Listener(port.ProtocolRaft)

	noTLS := peers.Dial(t, ln)
	noTLS.Write([]byte("GET / HTTP/1.1\r\n\r\n"))
	stranger := peers.ClientTLS(t, foreign.Member(t, access.Operator, "mallory"), port.ProtocolRPC, "")
	stranger.VerifyConnection = nil
	peers.Ask(peers.Dial(t, ln), stranger)
	peers.Ask(peers.Dial(t, ln), &tls.Config{InsecureSkipVerify: true, NextProtos: []string{port.ProtocolRPC}})
	// There is no listener for this protocol.
	peers.Ask(peers.Dial(t, ln), peers.ClientTLS(t, ca.Member(t, access.Node, "n2"), port.ProtocolStream, ""))
	peers.Ask(peers.Dial(t, ln), peers.ClientTLS(t, eve, port.ProtocolRPC, ""))
	peers.Ask(peers.Dial(t, ln), peers.ClientTLS(t, ca.Member(t, access.Operator, "ana"), port.ProtocolRaft, ""))
	valid := peers.ClientTLS(t, ca.Member(t, access.Operator, "ana"), port.ProtocolRPC, "")
	if got, err := peers.Ask(peers.Dial(t, ln), valid); got != 'a' || err != nil {
		t.Errorf("a valid caller: %q, %v", got, err)
	}
	poll.Until(t, peers.Patience, "both refusals are reported", func() bool {
		mu.Lock()
		defer mu.Unlock()
		return len(reported) >= 2
	})
	m.Close() // waits for all handshakes
	slices.Sort(reported)
	require.Len(t, reported, 2)
	assert.Regexp(t, "^operator/ana cpctl-raft/1 ", reported[0])
	assert.Contains(t, reported[1], "operator/eve cpctl-rpc/1 the certificate "+revoked.Serial)
}
