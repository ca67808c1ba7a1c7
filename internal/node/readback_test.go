package node

import (
	"bytes"
	"sync/atomic"
	"testing"

	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// corruptingDisk silently corrupts the data written to it.
type corruptingDisk struct {
	disk.FS
	on atomic.Bool
}

func (d *corruptingDisk) Write(fd int, b []byte) error {
	if d.on.Load() && len(b) > 1<<10 { // only the snapshot is written in such large chunks
		b = bytes.Clone(b)
		b[len(b)/2] ^= 1
	}
	return d.FS.Write(fd, b)
}

// Raft compacts the log after a snapshot. If the snapshot is unreadable, the log is
// the only copy of the state.
func TestUnreadableSnapshotIsDiscarded(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		bad := &corruptingDisk{FS: disk.Real{}}
		c := trioIn(t, "")
		c.disk = bad
		c.found("n1")
		n := c.leader()
		c.must(tenantNamed("acme"))

		// 1. The snapshot is discarded, and the node reports the failure.
		bad.on.Store(true)
		if err := n.snapshotNow(); err == nil {
			t.Fatal("a snapshot was taken that cannot be read")
		}
		if mark, err := n.logs.NewestSnapshot(); err != nil || mark.Index != 0 {
			t.Errorf("the log follows the snapshot of entry %d, %v", mark.Index, err)
		}
		if p := n.Progress(); p.Reason != "snapshot" || p.Degraded {
			t.Errorf("reason %q, files degraded %t", p.Reason, p.Degraded)
		}

		// 2. The next snapshot is delayed, even though the disk works again.
		bad.on.Store(false)
		if n.allowSnapshot() == nil || n.snapshotNow() == nil {
			t.Error("the next snapshot did not wait")
		}
		c.must(tenantNamed("globex"))

		// 3. The node restarts without a snapshot, and can then take one.
		c.close("n1")
		n = c.open("n1", false)
		c.must(tenantNamed("initech"))
		if err := n.snapshotNow(); err != nil {
			t.Fatal(err)
		}
		if p := n.Progress(); p.Reason != "" {
			t.Errorf("reason %q", p.Reason)
		}
	})
}
