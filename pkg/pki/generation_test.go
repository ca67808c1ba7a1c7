package pki

import (
	"crypto/tls"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/store"
)

const (
	firstRecovery  = "019aa000-0000-7000-8000-000000000001" // a UUIDv7 from 2025-11-20
	secondRecovery = "019aa000-0000-7000-8000-000000000002"
)

func of(id Identity, generation uint64, recovery string) Identity {
	id.Generation, id.Recovery = generation, recovery
	return id
}

// Two nodes can connect only if they have the same generation and recovery ID. User
// certificates stay valid after a recovery, but a user with a newer certificate
// rejects a node of an older generation.
func TestHandshakeChecksTheRecoveryGeneration(t *testing.T) {
	a := newAuthority(t, testCluster)
	n1, n2, ana := node("n1"), node("n2"), operator("ana")
	for _, c := range []struct {
		fact           string
		server, client Identity
		says           string // expected error on either side; "" if the handshake succeeds
		later          bool   // whether the rejection reveals a later recovery
	}{
		{"nodes of one recovery", of(n1, 2, firstRecovery), of(n2, 2, firstRecovery), "", false},
		{"a node that was left behind calls", of(n1, 2, firstRecovery), of(n2, 1, ""), "this cluster was recovered as generation 2 on 2025-11-20", true},
		{"a node that was left behind is called", of(n1, 1, ""), of(n2, 2, firstRecovery), "this cluster was recovered as generation 2 on 2025-11-20", true},
		{"nodes of two recoveries", of(n1, 2, firstRecovery), of(n2, 2, secondRecovery), "belongs to generation 2", false},
		{"a node whose generation nobody has recovered", of(n1, 2, firstRecovery), of(n2, 2, ""), "belongs to a different recovery", false},
		{"a person from before", of(n1, 2, firstRecovery), ana, "", false},
		{"a person from before, after two", of(n1, 3, secondRecovery), of(ana, 2, firstRecovery), "", false},
		{"a person of today", of(n1, 2, firstRecovery), of(ana, 2, firstRecovery), "", false},
		{"a person of today goes to a node that was left behind", of(n1, 1, ""), of(ana, 2, firstRecovery), "(generation 1) predates a disaster recovery: this cluster was recovered as generation 2 on 2025-11-20", false},
		{"a person of the other recovery", of(n1, 2, firstRecovery), of(ana, 2, secondRecovery), "belongs to a different recovery", false},
	} {
		t.Run(c.fact, func(t *testing.T) {
			sc, _ := member(t, a, c.server, time.Now())
			cc, _ := member(t, a, c.client, time.Now())
			server := must[*tls.Config](t)(ServerTLS(sc, testCluster, c.server.Generation, none, []string{"cpctl-rpc/1"}))
			client := must[*tls.Config](t)(ClientTLS(cc, testCluster, c.client.Generation, none, "cpctl-rpc/1", ""))
			_, serverErr, clientErr := shake(t, server, client)
			if c.says == "" {
				if serverErr != nil || clientErr != nil {
					t.Errorf("server %v, client %v", serverErr, clientErr)
				}
				return
			}
			// The client verifies first, so the server gets no useful error.
			var other *OtherGeneration
			require.ErrorAs(t, clientErr, &other, "the client's error; the server's is %v", serverErr)
			require.ErrorIs(t, clientErr, store.ErrDenied, "the client's error")
			if !c.later {
				require.ErrorContains(t, clientErr, c.says, "the client's error")
			}
			// If the client skips verification, the server rejects it.
			client.VerifyConnection = nil
			_, serverErr, clientErr = shake(t, server, client)
			require.ErrorAs(t, serverErr, &other, "the server's error")
			require.ErrorIs(t, serverErr, store.ErrDenied, "the server's error")
			require.Error(t, clientErr, "the client's error")
			var behind *OtherGeneration
			for _, e := range []*OtherGeneration{{Own: c.server, Peer: c.client}, {Own: c.client, Peer: c.server}} {
				if e.Later() {
					behind = e
				}
			}
			if c.later {
				require.NotNil(t, behind, "the excluded node's error")
				assert.Contains(t, behind.Error(), c.says)
				assert.Contains(t, behind.refusal().Hint, "move the contents of its data directory aside")
			}
		})
	}
}

func TestRecoveryIDEncodesItsTime(t *testing.T) {
	before := time.Now().Add(-time.Second)
	id := NewRecovery()
	assert.WithinRange(t, RecoveredAt(id), before, time.Now(), "RecoveredAt(%q)", id)
	assert.Regexp(t, recoveryPattern(), id)
	for _, bad := range []string{"", "x", "0198f0c2-6a1e-4c3b-9a55-0d1f5b7d2f10"} {
		if at := RecoveredAt(bad); !at.IsZero() {
			t.Errorf("%q was made at %v", bad, at)
		}
	}
	for _, s := range []string{"", "x", "2.", "2.x", "2." + strings.ToUpper(firstRecovery), "." + firstRecovery, "2." + firstRecovery + ".", "-1"} {
		if n, r, err := parseGeneration(s); err == nil {
			t.Errorf("%q is generation %d, recovery %q", s, n, r)
		}
	}
	two := of(node("n1"), 2, firstRecovery)
	if got, err := parseURI(two.uri()); err != nil || got != two {
		t.Errorf("%s is %+v, %v", two.uri(), got, err)
	}
}
