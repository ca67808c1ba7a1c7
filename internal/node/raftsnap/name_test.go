package raftsnap

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/test/support/faultdisk"
)

// A snapshot's name has the time, which stands still here. If a retry took the name of a snapshot that is
// marked as deleted, it would succeed and be deleted too, and Raft would compact the log that it covers.
func TestSnapshotDoesNotReuseTheNameOfADeletedOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := new(faultdisk.Disk)
		s := openStore(t, fs)
		renamed := false
		fs.Set(func(call, _ string) error {
			renamed = renamed || call == "rename"
			if renamed && call == "sync" {
				return unix.EIO
			}
			return nil
		})
		_, err := writeSnapshot(s, 40, 3, testState(40))
		require.ErrorIs(t, err, unix.EIO)

		fs.Set(nil)
		mustWriteSnapshot(t, s, 40, 3)
		assert.Equal(t, []uint64{40}, listed(t, s))
	})
}
