package node

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/node/clusterinfo"
	"github.com/cpctl/cpctl/internal/node/members"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/files"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// keyed returns a cluster of two voters and a non-voter, with one tenant that has
// signing keys.
func keyed(t *testing.T) *trio {
	t.Helper()
	c := newTrio(t, "n1", "n2")
	c.must(tenantNamed("acme"))
	c.must(&mutation.Request{Op: mutation.OpKeyRotate, Tenant: "acme", Alg: "EdDSA"})
	c.quiet["n3"], c.dirs["n3"] = true, filepath.Join(filepath.Dir(c.dirs["n1"]), "n3")
	c.open("n3", true)
	c.until("a third member", func() error {
		if n := len(c.leader().Members()); n != 3 {
			return fmt.Errorf("%d members", n)
		}
		return nil
	})
	c.agree()
	return c
}

func (c *trio) keyFile(name string) string { return filepath.Join(c.dirs[name], "cluster.key") }

func (c *trio) putKeyFile(name string, b []byte) {
	c.t.Helper()
	if err := os.WriteFile(c.keyFile(name), b, 0o600); err != nil {
		c.t.Fatal(err)
	}
}

// A rollover does not wait for an offline non-voter. When the node returns, it
// authenticates with its certificate and fetches the new key.
func TestRekeyReachesANodeThatWasOffline(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := keyed(t)
		before := c.exported("acme")
		c.close("n3")
		r := c.rekey()
		n := c.open("n3", false)
		c.wantOneKey(r.KeyID)
		c.agree()
		if b, err := n.Keys.PrivateJWK(n.Image(), "acme", activeKid(t, n, "acme")); err != nil || string(b) != before {
			t.Errorf("it opens %d bytes (%v)", len(b), err)
		}
	})
}

// A node starts even if its state needs a newer key than cluster.key holds, provided
// that the file has an earlier key of this cluster. It reports the missing key until
// it has fetched it.
func TestRekeyToleratesAnOutdatedKeyFile(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := keyed(t)
		old := files.Read(t, c.keyFile("n3"))
		r := c.rekey()
		c.wantOneKey(r.KeyID)
		c.agree()
		for _, name := range []string{"n2", "n3"} {
			c.close(name)
			c.putKeyFile(name, old)
		}
		c.withheld.Store(&r.KeyID)
		for _, name := range []string{"n2", "n3"} {
			n := c.open(name, false)
			if p := n.Progress(); !p.KeyLess || p.HasKey(mutation.KeyName{ID: r.KeyID, Check: "x"}) {
				t.Errorf("%s says %+v", name, p)
			}
			if ripe := n.Keys.Missing(n.Image()); !ripe {
				t.Errorf("%s says that it has the key", name)
			}
		}
		c.withheld.Store(nil)
		c.wantOneKey(r.KeyID)
		c.agree()

		// A key that never belonged to this cluster is still treated as damage.
		c.close("n3")
		foreign, err := pki.NewClusterKey()
		if err != nil {
			t.Fatal(err)
		}
		c.putKeyFile("n3", foreign.Encode())
		refuses(t, c.dirs["n3"], "cluster.key", "cpctl cluster remove n3")
		c.putKeyFile("n3", append(foreign.Encode(), old...)) // one known key out of two is enough
		c.open("n3", false)
		c.wantOneKey(r.KeyID)
	})
}

// Until the handover, requests that need the key fail as unavailable, so they can be
// retried at the next leader.
func TestLeaderWithoutTheClusterKeyHandsOver(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2", "n3")
		c.must(tenantNamed("acme"))
		old := files.Read(t, c.keyFile("n1"))
		r := c.rekey()
		c.wantOneKey(r.KeyID)
		c.withheld.Store(&r.KeyID)
		var keyless *Node
		leads := c.leader()
		for _, n := range c.running() {
			if n != leads {
				keyless = n
			}
		}
		name := keyless.Name()
		c.close(name)
		c.putKeyFile(name, old)
		keyless = c.open(name, false)
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		defer cancel()
		c.until("the keyless node as leader", func() error {
			l := c.leader()
			if l == keyless {
				return nil
			}
			address := clusterinfo.JoinAddress(keyless.ID(), keyless.Address())
			l.raft().LeadershipTransferToServer(raft.ServerID(keyless.ID()), address).Error()
			if keyless.Leads() {
				rotate := &mutation.Request{ID: "poor", Op: mutation.OpKeyRotate, Tenant: "acme", Alg: "EdDSA"}
				if _, err := keyless.Writer.Write(ctx, rotate, access.Local("0")); !errors.Is(err, store.ErrUnavailable) {
					t.Errorf("a key was made without the cluster key: %v", err)
				}
				return nil
			}
			return errors.New(l.Name() + " leads")
		})
		c.until("another leader", func() error {
			if c.leader() == keyless {
				return errors.New("it still leads")
			}
			return nil
		})
		c.must(&mutation.Request{Op: mutation.OpKeyRotate, Tenant: "acme", Alg: "EdDSA"})
		c.withheld.Store(nil)
		c.wantOneKey(r.KeyID)
		c.agree()
	})
}

func TestMemberWithoutTheClusterKeyIsNotPromoted(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2")
		c.must(tenantNamed("acme"))
		old := files.Read(t, c.keyFile("n1"))
		r := c.rekey()
		c.wantOneKey(r.KeyID)
		c.withheld.Store(&r.KeyID)
		dir := filepath.Join(filepath.Dir(c.dirs["n1"]), "n3")
		c.dirs["n3"] = dir
		c.stale = old // as if it had enrolled just before the old key was retired
		n := c.open("n3", true)
		c.until("a member that has caught up", func() error {
			p, ok := c.leader().latestProgress(n.ID())
			if !ok || p.Applied+members.MaxBehind < c.leader().raft().CommitIndex() || !p.KeyLess {
				return fmt.Errorf("it says %+v", p)
			}
			return nil
		})
		leader := c.leader()
		leader.MemberSet.PromoteReady(leader.currentTerm.Load().over)
		for _, m := range c.leader().Members() {
			if m.Name == "n3" && m.Voter {
				t.Error("it votes without the key")
			}
		}
		c.withheld.Store(nil)
		c.until("its vote", func() error {
			for _, m := range c.leader().Members() {
				if m.Name == "n3" && m.Voter {
					return nil
				}
			}
			return errors.New("it does not vote")
		})
		c.wantOneKey(r.KeyID)
	})
}

// An unresponsive voter blocks the switch to the new key, but not other writes.
// A second caller joins the same rollover, which finishes once that voter is
// removed.
func TestRekeyWaitsForEveryVoter(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2", "n3")
		c.must(tenantNamed("acme"))
		var gone string
		leads := c.leader()
		for _, n := range c.running() {
			if n != leads {
				gone = n.Name()
			}
		}
		c.close(gone)
		first := c.callRekey("first")
		c.until("a leader that has not heard from it for long", func() error {
			if _, ok := c.leader().latestProgress(c.nodeID(gone)); ok {
				return errors.New("it was heard of a moment ago")
			}
			return nil
		})
		joined := c.callRekey(c.callRekey("second").Roll)
		require.Equal(t, "first", joined.Roll, "the second call must join the first rollover")
		require.Equal(t, first.KeyID, joined.KeyID)
		require.Equal(t, mutation.RollBegun, joined.Phase)
		require.False(t, joined.Done, "Done")
		require.Equal(t, []string{gone + " is not responding"}, joined.Waiting)
		c.must(&mutation.Request{Op: mutation.OpKeyRotate, Tenant: "acme", Alg: "EdDSA"})
		c.until("the voter to be removed", func() error {
			_, err := c.leader().MemberSet.Remove(t.Context(), cluster.RemoveRequest{Name: gone}, access.Local("0"))
			return err
		})
		delete(c.dirs, gone)
		done := c.rekey()
		if done.Roll != "first" || done.KeyID != first.KeyID {
			t.Errorf("it came to %+v, begun was %+v", done, first)
		}
		c.wantOneKey(done.KeyID)
	})
}

func (c *trio) nodeID(name string) string {
	for id, r := range c.leader().nodeCertificates() {
		if r.Name == name {
			return id
		}
	}
	return ""
}
