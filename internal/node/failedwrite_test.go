package node

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/test/support/faultdisk"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// A leader takes a rejection for a mismatch and goes back by one entry. If the follower's log begins
// there, the leader never finds a match again, and has only its older snapshot to offer.
func TestFailedWriteAfterASnapshotIsRetried(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2", "n3")
		c.lead("n1")
		c.agree()
		c.close("n3")
		c.must(tenantNamed("first"))
		c.agree()
		dropLog(t, c.node("n2"))
		c.must(tenantNamed("second"))
		c.must(tenantNamed("third"))
		dropLog(t, c.node("n1"))

		disk := new(faultdisk.Disk)
		c.disk = disk
		follower := c.open("n3", false)
		c.agree()
		time.Sleep(time.Second)

		failed := disk.FailOnce(1, unix.EIO)
		c.lead("n2")
		time.Sleep(time.Second)
		require.True(t, failed(), "a write has failed")
		c.mu.Lock()
		require.Len(t, c.stops["n3"], 1)
		delete(c.nodes, "n3")
		c.mu.Unlock()
		follower.Close()
		offered := newestSnapshotOf(t, c.node("n2"))

		for start := 1; start <= 3; start++ {
			follower = c.open("n3", false)
			select {
			case <-follower.failed:
				t.Errorf("start %d with a healthy disk: %v", start, follower.failure)
				c.close("n3")
			case <-time.After(20 * time.Second):
				c.agree()
				require.Equal(t, offered, newestSnapshotOf(t, c.node("n2")), "the leader needs no new snapshot")
				return
			}
		}
	})
}
