package node

import (
	"context"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/test/support/simnet"
)

// failsToLoad starts a follower that stores the leader's snapshot. The result lets its loading fail.
func failsToLoad(t *testing.T, c *trio, name string, join bool) (fail func()) {
	t.Helper()
	at := newPausePoint()
	c.between = map[string]func(raft.BatchingFSM) raft.BatchingFSM{
		name: func(m raft.BatchingFSM) raft.BatchingFSM { return heldRestore{m, at, true} },
	}
	c.open(name, join)
	select {
	case <-at.reached:
	case <-time.After(patience):
		t.Fatal("no snapshot is installed")
	}
	return func() { close(at.goOn) }
}

// accepts reports whether any node confirms a read within the time.
func accepts(c *trio, within time.Duration) bool {
	for end := time.Now().Add(within); time.Now().Before(end); time.Sleep(time.Second) {
		for _, n := range c.running() {
			ctx, cancel := context.WithTimeout(context.Background(), time.Second)
			_, err := n.ReadIndex(ctx)
			cancel()
			if err == nil {
				return true
			}
		}
	}
	return false
}

// The only possible leader has been stopped since before the snapshot that the follower has stored was
// known to be committed. It cannot take a newer one until it commits, which needs that follower.
func TestNewLeaderDoesNotWaitForAFollowerThatIsAheadOfItsSnapshot(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2", "n3")
		c.lead("n1")
		c.agree()
		c.close("n3")
		for _, name := range []string{"first", "second", "third"} {
			c.must(tenantNamed(name))
		}
		c.agree()
		dropLog(t, c.node("n2"))
		c.must(tenantNamed("fourth"))
		c.agree()
		dropLog(t, c.node("n1"))
		time.Sleep(time.Second)

		fail := failsToLoad(t, c, "n3", false)
		c.close("n2")
		c.close("n1") // for good
		time.Sleep(time.Second)
		fail()
		time.Sleep(time.Second)
		c.open("n2", false)

		require.True(t, accepts(c, 90*time.Second), "two healthy voters of three accept writes")
		c.must(tenantNamed("fifth"))
		c.agree()
	})
}

// A leader whose log begins at index 1 has gone back to that entry, but the follower has a snapshot and
// an empty log.
func TestFollowerWithASnapshotSurvivesTheFirstEntry(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2")
		c.lead("n1")
		c.must(tenantNamed("first"))
		c.agree()
		dropLog(t, c.node("n1"))
		// Both have the same settings, but the snapshot of n2 is not due yet.
		require.NoError(t, c.node("n2").raft().ReloadConfig(c.node("n1").raft().ReloadableConfig()))
		c.dirs["n3"] = c.dirs["n1"] + "-n3"

		fail := failsToLoad(t, c, "n3", true)
		c.lead("n2")
		time.Sleep(time.Second)
		fail()

		for start := 1; start <= 4; start++ {
			follower := c.node("n3")
			select {
			case <-follower.failed:
				t.Errorf("start %d with a healthy disk: %v", start, follower.failure)
				c.mu.Lock()
				delete(c.nodes, "n3")
				c.mu.Unlock()
				follower.Close()
				c.open("n3", true)
			case <-time.After(time.Minute):
				c.agree()
				return
			}
		}
	})
}
