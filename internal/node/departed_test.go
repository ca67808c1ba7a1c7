package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"uuid"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/node/members"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// A node that left or was removed refuses to start again, without having to contact a
// peer.
func TestFormerMemberRefusesToStart(t *testing.T) {
	t.Parallel()
	farewell := store.Errorf(store.CodeDenied, "certificate 0a was revoked: removed by unix/0")
	left := store.Errorf(store.CodeDenied, "certificate 0a was revoked: its node left the cluster, as unix/0 asked")
	for _, tt := range []struct {
		name string
		part func(*Node)
		want error // the error with which it stops
		exit int   // ExitCode of the later start, which ignores store error codes
		is   error // the error from a later start
		says string
	}{
		{
			name: "removed",
			part: func(n *Node) {
				n.Membership.HandleRefusal(cluster.Member{ID: "other"}, fmt.Errorf("%w: %w", members.ErrRemoved, farewell))
			},
			want: members.ErrRemoved,
			exit: 1,
			is:   members.ErrRemoved,
			says: "certificate 0a was revoked: removed by unix/0",
		},
		{
			name: "left, reported by a peer",
			part: func(n *Node) {
				n.Membership.HandleRefusal(cluster.Member{ID: "other"}, fmt.Errorf("%w: %w", members.ErrRemoved, left))
			},
			want: members.ErrLeft,
			exit: 1,
			is:   store.ErrRefused,
			says: "as unix/0 asked",
		},
		{
			name: "left on request",
			part: func(n *Node) {
				done := n.Membership.HoldDeparture()
				// The node must not stop for this error before done is called.
				n.Membership.HandleRefusal(cluster.Member{ID: "other"}, fmt.Errorf("%w: %w", members.ErrRemoved, left))
				n.Membership.Depart("admin/ana")
				done()
			},
			want: members.ErrLeft,
			exit: 1,
			is:   store.ErrRefused,
			says: "requested by admin/ana",
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			simnet.Run(t, func(t *testing.T) {
				c := newTrio(t, "n1")
				n := c.leader()
				tt.part(n)
				c.mu.Lock()
				stops := c.stops["n1"]
				c.mu.Unlock()
				if len(stops) != 1 || !errors.Is(stops[0], tt.want) {
					t.Fatalf("it stops with %v", stops)
				}
				if text := stops[0].Error(); strings.Count(text, "left the cluster") > 1 {
					t.Errorf("the error mentions leaving twice: %s", text)
				}
				c.close("n1")
				n, err := Open(context.Background(), Config{
					Dir:    c.dirs["n1"],
					Name:   "n1",
					Listen: "127.0.0.1:0",
					Log:    slog.New(slog.DiscardHandler),
				})
				if err == nil {
					n.Close()
				}
				var e *store.Error
				require.ErrorIs(t, err, tt.is, "starting again")
				assert.ErrorContains(t, err, tt.says)
				assert.Equal(t, tt.exit, ExitCode(err), "exit code of %v", err)
				require.ErrorAs(t, err, &e)
				assert.Contains(t, e.Hint, "--join")
				assert.Contains(t, e.Hint, "stop its service, move the contents")
			})
		})
	}
}

// The hint for a removed node does not tell the user to remove it first.
func TestRemovedNodeGetsAnAccurateHint(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2")
		gone := c.others()[0]
		serial := gone.ownCertificate.Credentials().ID.Serial
		if _, err := c.removal(cluster.RemoveRequest{Name: gone.Name(), RequestID: uuid.New().String()}); err != nil {
			t.Fatal(err)
		}
		why, removed := c.leader().RejectionFor(serial, gone.ID())
		require.NotNil(t, why)
		assert.True(t, removed, "removed")
		assert.Contains(t, why.Hint, "stop its service, move the contents of its data directory aside")
		assert.NotContains(t, why.Hint, "remove it first")
	})
}

// A node that has lost its data directory cannot rejoin under its old ID or name.
func TestWipedNodeCannotReuseItsIdentity(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2")
		leader := c.leader()
		csr, _, err := pki.NewCSR("n2")
		if err != nil {
			t.Fatal(err)
		}
		for name, n := range c.nodes {
			token := c.makeToken(access.Node, name+"b", "")
			for what, req := range map[string]cluster.EnrolRequest{
				"at a socket": {NodeID: n.ID(), Name: name, CSR: csr, Voter: true},
				"with a token": {
					NodeID: n.ID(),
					Name:   name + "b",
					CSR:    csr,
					Voter:  true,
					Token:  token.ID,
					Secret: token.Secret[:],
				},
			} {
				by := access.Local("0")
				if req.Token != "" {
					by = access.Newcomer(req.Token, "")
				}
				_, err := leader.Issuer.Enrol(c.soon(), req, by)
				assert.ErrorIs(t, err, store.ErrExists, "%s %s, under its old ID", name, what)
				assert.ErrorContains(t, err, "is already used by member", "%s %s, under its old ID", name, what)
			}
			oldName := cluster.EnrolRequest{NodeID: uuid.New().String(), Name: name, CSR: csr, Voter: true, Level: mutation.Level}
			_, err := leader.Issuer.Enrol(c.soon(), oldName, access.Local("0"))
			var e *store.Error
			assert.ErrorIs(t, err, store.ErrExists, "%s under its old name", name)
			if assert.ErrorAs(t, err, &e, "%s under its old name", name) {
				assert.Contains(t, e.Hint, "cpctl cluster remove "+name)
			}
		}
	})
}
