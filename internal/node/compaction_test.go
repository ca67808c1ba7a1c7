package node

import (
	"errors"
	"fmt"
	"testing"

	"github.com/cpctl/cpctl/internal/node/raftlog"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/long"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// Raft alone would keep thousands of entries, whatever their size. A node that was
// down during the restore receives a snapshot instead of the entries.
func TestLogIsCompactedAfterARestore(t *testing.T) {
	long.Test(t)
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := trioIn(t, "")
		c.keptLog = 200 << 10
		c.found("n1", "n2", "n3")
		var away *Node
		leads := c.leader()
		for _, n := range c.running() {
			if n != leads {
				away = n
			}
		}
		c.agree()
		behind := away.Image().Index
		c.close(away.Name())
		c.large(30)
		archive := archiveOf(t, c.leader())
		c.emptied()
		for { // retry, because a two-node quorum can lose its leader on a slow machine
			_, err := restoreArchive(c.leader(), archive, "r", false)
			if err == nil {
				break
			}
			if !errors.Is(err, store.ErrUnavailable) && !errors.Is(err, store.ErrUnknown) {
				t.Fatal(err)
			}
		}
		for i := range raftlog.MinEntries + 10 { // the minimum number of entries that the log keeps
			c.must(tenantNamed(fmt.Sprintf("later-%d", i)))
		}
		c.until("a short log on both", func() error {
			for _, n := range c.running() {
				first, err := n.logs.FirstIndex()
				if err != nil {
					t.Fatal(err)
				}
				if first <= behind+1 || n.logs.Excess(n.cfg.keptLog) > 0 {
					return fmt.Errorf("that of %s begins at %d, with %d bytes of old entries",
						n.Name(), first, n.logs.Excess(n.cfg.keptLog))
				}
			}
			return nil
		})
		c.open(away.Name(), false)
		c.agree()
		for _, name := range []string{"n1", "n2", "n3"} {
			c.close(name)
			c.open(name, false)
		}
		c.agree()
		if img := c.leader().Image(); img.Get(store.TenantPath("large-29")) == nil {
			t.Error("what was restored is gone")
		}
	})
}

// Raft counts only entries, but a few entries can hold many changes, all of which a
// restart would have to replay.
func TestSnapshotIsTakenAfterManyChanges(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := trioIn(t, "")
		c.replay = 30
		c.found("n1")
		n := c.leader()
		for i := range 25 {
			c.must(tenantNamed(fmt.Sprintf("few-%d", i))) // each also creates its standard scopes
		}
		c.until("a snapshot", func() error {
			mark, err := n.logs.NewestSnapshot()
			if err == nil && mark.Index == 0 {
				err = errors.New("there is none")
			}
			return err
		})
		c.until("few changes behind it", func() error {
			if n.fsm.SnapshotDue(false) {
				return errors.New("another one is due")
			}
			return nil
		})
	})
}
