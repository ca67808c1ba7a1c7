package node

import (
	"errors"
	"fmt"
	"testing"

	"github.com/cpctl/cpctl/test/support/simnet"
)

// A deposed leader receives a snapshot that ends within its uncommitted entries. Its raft would
// then reject every append and receive the snapshot forever (hashicorp/raft#697), so the node
// restarts raft.
func TestDeposedLeaderCatchesUpFromASnapshot(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2", "n3")
		c.agree()
		old, others := c.leader(), c.others()
		oldRaft := old.raft()
		for _, n := range others {
			c.network().Cut(old.Name(), n.Name())
			c.network().Cut(n.Name(), old.Name())
		}
		for range 20 { // write directly to Raft, because the node allows only a few uncommitted entries
			oldRaft.Apply([]byte("never committed"), 0)
		}

		// The others take a snapshot and delete the entries that the old leader lacks.
		c.must(tenantNamed("in-the-snapshot"))
		index := c.leader().Image().Index
		for _, n := range others {
			err := errors.Join(n.WaitApplied(c.soon(), index), n.snapshotNow(), n.logs.DeleteRange(1, index-1))
			if err != nil {
				t.Fatal(err)
			}
		}
		for _, n := range others { // Raft also caches the entries in memory
			c.close(n.Name())
			c.open(n.Name(), false)
		}
		c.must(tenantNamed("after-the-snapshot"))
		if last := oldRaft.LastIndex(); last <= index {
			t.Fatalf("the old leader's log ends at %d, want more than the snapshot's index %d", last, index)
		}

		c.network().Heal()
		c.agree()
		if old.raft() == oldRaft {
			t.Error("the old leader did not restart raft")
		}
		for i := range 3 {
			c.must(tenantNamed(fmt.Sprintf("later-%d", i)))
		}
		c.agree()
	})
}
