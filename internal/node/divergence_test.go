package node

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"uuid"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/activity/audit"
	"github.com/cpctl/cpctl/internal/node/check"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// A node whose state differs from the majority's detects that, and serves nothing,
// even after a restart, until an operator repairs it.
func TestDivergedNodeServesNothingUntilRepaired(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2", "n3")
		c.must(tenantNamed("acme"))
		d := c.causeDivergence("n3", "n1")
		n3 := c.node("n3")
		require.Equal(t, "Monday", shownName(n3))
		require.NotEqual(t, d.Right, d.Digest, "the digest of n3 must differ from the majority's")
		require.NotZero(t, d.Index, "Index")
		require.False(t, d.Repair, "Repair")
		silent(t, n3)
		c.until("the mark on the disk", func() error {
			if !marked(c.dirs["n3"]) {
				return context.DeadlineExceeded
			}
			return nil
		})
		assert.ErrorContains(t, n3.raft().Snapshot().Error(), check.ErrNoSnapshot.Error(),
			"a snapshot of the wrong state")
		c.until("the leader to refuse to hand over to it", func() error {
			_, err := c.leader().Handover.Choose("n3")
			if err == nil || !strings.Contains(err.Error(), "a state that differs from the majority's") {
				return fmt.Errorf("chosen: %v", err)
			}
			return nil
		})
		files := tree(t, c.dirs["n3"])
		c.must(clientNamed("acme", "web")) // the others still accept writes
		for _, n := range others(c, "n3") {
			assert.NoError(t, n.Readable(), n.Name())
			assert.Empty(t, n.Progress().Reason, n.Name())
		}
		c.until("n3 to apply it", func() error { return n3.fsm.Wait(context.Background(), c.leader().Image().Index) })
		if tree(t, c.dirs["n3"]) != files {
			t.Error("n3 published files while diverged")
		}

		// Replaying the log now yields the correct state, but the node still serves
		// nothing.
		c.close("n3")
		n3 = c.open("n3", false)
		if d := c.awaitDivergence("n3"); d.Repair || n3.Image().Get("tenants/acme/tenant.json") == nil {
			t.Errorf("after a restart: %+v", d)
		}
		silent(t, n3)
		if tree(t, c.dirs["n3"]) != files {
			t.Error("the files of n3 were written by a restart")
		}
		self := n3.Check(context.Background(), false)
		assert.NotNil(t, self.Drift, "Drift")
		require.Len(t, self.Faults, 1)
		assert.Equal(t, check.StateFault, self.Faults[0].Path)
		assert.False(t, self.Faults[0].Repaired, "Repaired")
		assert.Empty(t, self.Hint)

		repaired(c, "n3")
		c.restarted("n3")
		c.must(clientNamed("acme", "api"))
		c.agree()
		repair := audit.Event{
			Actor:    "system",
			Type:     "state.repair",
			Target:   "node/n3",
			Index:    1,
			Revision: 1,
			Result:   "ok",
			Message:  "from node n1",
		}
		if n := c.recorded[repair]; n != 1 {
			t.Errorf("the repair was logged %d times: %v", n, c.recorded)
		}
	})
}

// repaired repairs a node and checks that no trace of the diverged state remains.
func repaired(c *trio, name string) {
	c.t.Helper()
	n := c.node(name)
	c.until("the repair of "+name, func() error {
		self := n.Check(context.Background(), true)
		for _, f := range self.Faults { // empty if a failed attempt has since succeeded in the background
			done := n.Divergence() == nil
			assert.Equal(c.t, check.StateFault, f.Path, name)
			assert.Equal(c.t, done, f.Repaired, "Repaired of %s", name)
			assert.Equal(c.t, done, self.Drift == nil, "whether %s reports no divergence: %+v", name, self)
			c.t.Logf("%s: %s", name, f.Problem)
		}
		if n.Divergence() != nil {
			return errors.New("it is not done")
		}
		return nil
	})
	if marked(c.dirs[name]) {
		c.t.Errorf("the mark of %s is left", name)
	}
	c.agree()
	if err := n.Readable(); err != nil {
		c.t.Errorf("%s after its repair: %v", name, err)
	}
	if digests := snapshotsOf(c.t, n); len(digests) != 1 {
		c.t.Errorf("%s has %d snapshots", name, len(digests))
	}
	wantMembers(c.t, n, len(n.Members()))
	if err := n.raft().Snapshot().Error(); err != nil && !errors.Is(err, raft.ErrNothingNewToSnapshot) {
		assert.ErrorContains(c.t, err, "still catching up after startup", "a snapshot of %s after its repair", name)
	}
}

func TestDivergedLeaderTransfersLeadership(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2", "n3")
		c.must(tenantNamed("acme"))
		c.causeDivergence("n2", "n2")
		c.until("another leader", func() error {
			if n := c.leader(); n.Name() == "n2" {
				return errors.New("it still leads")
			}
			return nil
		})
		silent(t, c.node("n2"))
		c.must(clientNamed("acme", "web"))
		for _, n := range others(c, "n2") {
			if got := shownName(n); got != "Sunday" || n.Divergence() != nil {
				t.Errorf("%s has %q, %+v", n.Name(), got, n.Divergence())
			}
		}
		repaired(c, "n2")
		if got := shownName(c.node("n2")); got != "Sunday" {
			t.Errorf("the repaired node has %q", got)
		}
	})
}

// If no majority agrees on a state, the nodes keep serving and report the split.
func TestDivergenceWithoutAMajorityIsOnlyReported(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2")
		c.must(tenantNamed("acme"))
		heard := c.corruptEntries("Sunday", "Monday", "n2")
		c.restarted("n2")
		c.lead("n1")
		heard.Store(true)
		c.must(described("Sunday"))
		c.until("an alarm at both", func() error {
			for _, n := range c.running() {
				if p := n.Progress(); !p.Split || p.Drifted || p.Degraded {
					return fmt.Errorf("%s: split %v, diverged %v, degraded %v", n.Name(), p.Split, p.Drifted, p.Degraded)
				}
			}
			return nil
		})
		heard.Store(false)
		for _, n := range c.running() {
			if err := n.Readable(); err != nil || marked(c.dirs[n.Name()]) {
				t.Errorf("%s: %v, marked %v", n.Name(), err, marked(c.dirs[n.Name()]))
			}
			assert.NoError(t, n.divergence.Repair(context.Background()), "%s: a repair without a majority", n.Name())
			want := map[string]string{"n1": "Sunday", "n2": "Monday"}[n.Name()]
			assert.Equal(t, want, shownName(n), "%s after a repair without a majority", n.Name())
		}
		c.must(described("Friday"))
		c.until("the end of the alarm", func() error {
			for _, n := range c.running() {
				if p := n.Progress(); p.Split {
					return fmt.Errorf("%s: %s", n.Name(), p.StateDigest)
				}
			}
			return nil
		})
		c.agree()
	})
}

// A non-voter's state is compared with that of the voters.
func TestDivergenceIsDetectedOnANonVoter(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1")
		c.quiet["n2"] = true
		c.dirs["n2"] = filepath.Join(filepath.Dir(c.dirs["n1"]), "n2")
		heard := c.corruptEntries("Sunday", "Monday", "n2")
		c.open("n2", true)
		c.must(tenantNamed("acme"))
		c.agree()
		heard.Store(true)
		c.must(described("Sunday"))
		c.awaitDivergence("n2")
		heard.Store(false)
		if n := c.leader(); n.Name() != "n1" || n.Progress().Split {
			t.Errorf("%s leads, %+v", n.Name(), n.Progress())
		}
		c.until("the leader to keep the vote from it", func() error {
			for _, m := range c.leader().Members() {
				why := c.leader().MemberSet.NotReady(c.leader().currentTerm.Load().over, m)
				if m.Name == "n2" && (why == nil || why.Reason != "its state differs from the majority's") {
					return fmt.Errorf("%+v", why)
				}
			}
			return nil
		})
		repaired(c, "n2")
	})
}

// A repair needs a majority to confirm the fetched state. It keeps retrying until
// then, even across a restart.
func TestRepairOfADivergedNodeWaitsForAMajority(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2", "n3")
		c.must(tenantNamed("acme"))
		c.causeDivergence("n3", "n1")
		c.close("n2")
		n3 := c.node("n3")
		err := n3.divergence.Repair(context.Background())
		assert.ErrorIs(t, err, store.ErrUnavailable, "with one other voter")
		assert.ErrorContains(t, err, "of 3 voters confirmed the fetched state", "with one other voter")
		silent(t, n3)
		c.close("n3")
		n3 = c.open("n3", false)
		if d := n3.Divergence(); d == nil || !d.Repair {
			t.Errorf("after a restart: %+v", d)
		}
		silent(t, n3)
		c.open("n2", false)
		c.until("the repair that was asked for", func() error {
			if d := n3.Divergence(); d != nil {
				return fmt.Errorf("%+v", d)
			}
			return nil
		})
		c.agree()
	})
}

// Telling a peer that it was removed can stop it permanently, so a node whose
// state has diverged must not do that.
func TestDivergedNodeNeverReportsPeersAsRemoved(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2", "n3")
		n, gone := c.leader(), c.leader()
		for _, m := range c.running() {
			if m != n {
				gone = m
			}
		}
		serial := gone.ownCertificate.Credentials().ID.Serial
		if _, err := c.removal(cluster.RemoveRequest{Name: gone.Name(), RequestID: uuid.New().String()}); err != nil {
			t.Fatal(err)
		}
		if why, removed := n.RejectionFor(serial, gone.ID()); why == nil || !removed {
			t.Errorf("%v, removed: %v", why, removed)
		}
		n.divergence.Report(cluster.Drift{Index: 1})
		if why, removed := n.RejectionFor(serial, gone.ID()); why == nil || removed {
			t.Errorf("with a wrong state: %v, removed: %v", why, removed)
		}
	})
}
