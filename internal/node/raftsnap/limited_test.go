package raftsnap

import (
	"errors"
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/internal/base/disk"
)

// A snapshot that would use the disk space reserved for the log fails with ENOSPC, at
// its start or midway, and leaves no files.
func TestSnapshotLeavesDiskSpaceForTheLog(t *testing.T) {
	s := openStore(t, disk.Real{})
	for after := range 4 {
		checks := 0
		limited := &Limited{SnapshotStore: s, HasRoom: func(int) bool { checks++; return checks <= after }}
		sink, err := limited.Create(1, 40, 3, testMembers, 39, nil)
		state := make([]byte, checkBytes)
		for err == nil {
			if _, err = sink.Write(state); err != nil {
				if cerr := sink.Cancel(); cerr != nil {
					t.Error(cerr)
				}
			}
		}
		if !errors.Is(err, unix.ENOSPC) || checks != after+1 {
			t.Errorf("%v after %d checks", err, checks)
		}
		if left, err := os.ReadDir(s.path); err != nil || len(left) > 0 {
			t.Errorf("%v is left, %v", left, err)
		}
	}
	limited := &Limited{SnapshotStore: s, HasRoom: func(int) bool { return true }}
	sink, err := limited.Create(1, 40, 3, testMembers, 39, nil)
	if err == nil {
		_, err = sink.Write(testState(40))
	}
	if err == nil {
		err = sink.Close()
	}
	assert.NoError(t, err, "with enough disk space")
	assert.Equal(t, []uint64{40}, listed(t, s))
}
