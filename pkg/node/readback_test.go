package node

import (
	"bytes"
	"sync/atomic"
	"testing"

	"github.com/cpctl/cpctl/pkg/disk"
	"github.com/cpctl/cpctl/test/simnet"
)

// forgetfulDisk keeps other bytes than it was given, and returns no error.
type forgetfulDisk struct {
	disk.FS
	on atomic.Bool
}

func (d *forgetfulDisk) Write(fd int, b []byte) error {
	if d.on.Load() && len(b) > 1<<10 { // of the files that are written here, only the archive is so long
		b = bytes.Clone(b)
		b[len(b)/2] ^= 1
	}
	return d.FS.Write(fd, b)
}

// Raft cuts the log behind a snapshot. If the snapshot cannot be read, the log is all there is.
func TestASnapshotThatCannotBeReadBackIsNotUsed(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		bad := &forgetfulDisk{FS: disk.Real{}}
		c := trioIn(t, "")
		c.disk = bad
		c.found("n1")
		n := c.leader()
		c.must(tenantNamed("acme"))

		// 1. The snapshot is not used, and the node says so.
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

		// 2. The next one waits for a while, also when the disk is good again.
		bad.on.Store(false)
		if n.allowSnapshot() == nil || n.snapshotNow() == nil {
			t.Error("the next snapshot did not wait")
		}
		c.must(tenantNamed("globex"))

		// 3. A restart does without the snapshot, and then there is one.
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
