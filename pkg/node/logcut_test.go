package node

import (
	"errors"
	"fmt"
	"testing"

	"github.com/cpctl/cpctl/pkg/node/internal/raftlog"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/long"
	"github.com/cpctl/cpctl/test/simnet"
)

// TestALogIsCutBehindARestore: raft itself would keep thousands of entries, however
// large. A node that was away meanwhile gets the snapshot in their place.
func TestALogIsCutBehindARestore(t *testing.T) {
	long.Test(t)
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := trioIn(t, "")
		c.keptLog = 500 << 10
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
		for { // by whoever leads: a slow machine may lose a leader of two
			_, err := restoreArchive(c.leader(), archive, "r", false)
			if err == nil {
				break
			}
			if !errors.Is(err, store.ErrUnavailable) && !errors.Is(err, store.ErrUnknown) {
				t.Fatal(err)
			}
		}
		for i := range raftlog.MinEntries + 10 { // these stay
			c.must(tenantNamed(fmt.Sprintf("later-%d", i)))
		}
		c.until("a short log on both", func() error {
			for _, n := range c.running() {
				first, err := n.logs.FirstIndex()
				if err != nil {
					t.Fatal(err)
				}
				if first <= behind+1 || n.logs.Excess(n.cfg.keptLog) > 0 {
					return fmt.Errorf("that of %s begins at %d, with %d bytes of old entries", n.Name(), first, n.logs.Excess(n.cfg.keptLog))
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

// Raft counts entries: a few of them may have changed the whole state many times, and a
// start would do all of that again.
func TestASnapshotIsTakenAfterManyChanges(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := trioIn(t, "")
		c.replay = 30
		c.found("n1")
		n := c.leader()
		for i := range 25 {
			c.must(tenantNamed(fmt.Sprintf("few-%d", i))) // each brings its scopes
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
