package disk_test

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/test/support/faultdisk"
)

// Whenever the process is killed, at least one complete copy of the directory exists.
func TestMoveCopiesADirectoryThatCannotBeRenamed(t *testing.T) {
	content := append(bytes.Repeat([]byte("entry"), 40<<10), make([]byte, 300<<10)...)
	for n, killed := 0, true; killed; n++ {
		base := t.TempDir()
		from, to := filepath.Join(base, "raft"), filepath.Join(base, "raft.before-2")
		if err := errors.Join(os.MkdirAll(from+"/snapshots", 0o700), os.WriteFile(from+"/raft.db", content, 0o600),
			os.WriteFile(from+"/snapshots/state.bin", []byte("state"), 0o600)); err != nil {
			t.Fatal(err)
		}
		sys := new(faultdisk.Rigid)
		if err := sys.Fix(from); err != nil {
			t.Fatal(err)
		}
		was := sys.KillAfter(n)
		err := disk.Move(sys, from, to)
		if killed = was(); killed != (err != nil) {
			t.Fatalf("killed after %d steps: %v", n, err)
		}

		whole := func(dir string) bool {
			log, err := os.ReadFile(dir + "/raft.db")
			state, stateErr := os.ReadFile(dir + "/snapshots/state.bin")
			return errors.Join(err, stateErr) == nil && bytes.Equal(log, content) && string(state) == "state"
		}
		current := from
		if _, err := os.Lstat(to); err == nil {
			current = to
		}
		assert.True(t, whole(current), "killed after %d steps, %s is incomplete", n, current)
		if _, err := os.Lstat(from); !killed && err == nil {
			t.Error("the original is still there")
		}
	}
}

// Save ignores EINVAL from syncing the directory, but not from syncing the file.
func TestSaveToleratesAnUnsupportedDirectorySync(t *testing.T) {
	path := filepath.Join(t.TempDir(), "node.json")
	synced := 0
	sys := faultdisk.New(func(call, _ string) error {
		if call != "sync" {
			return nil
		}
		if synced++; synced == 1 { // the first sync is of the file, the second of its directory
			return nil
		}
		return unix.EINVAL
	})
	if err := disk.Save(sys, path, []byte("{}")); err != nil || synced != 2 {
		t.Errorf("%d syncs, %v", synced, err)
	}
	if err := disk.Save(sys, path, []byte("{}")); !errors.Is(err, unix.EINVAL) {
		t.Errorf("a file that could not be synced: %v", err)
	}
}
