package recovery

import (
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/pkg/store"
)

func TestRecoverRefusesAMountedRaftDirectory(t *testing.T) {
	dir := newDir(t)
	raftDir := filepath.Join(dir, "raft")
	if err := unix.Mount(raftDir, raftDir, "", unix.MS_BIND, ""); err != nil {
		t.Skipf("mounting needs root: %v", err)
	}
	t.Cleanup(func() { unix.Unmount(raftDir, unix.MNT_DETACH) })

	s := survey(t, dir)
	before, _ := filepath.Glob(dir + "/*")
	if _, err := s.Recover(time.Now()); !errors.Is(err, store.ErrRefused) || !strings.Contains(err.Error(), "mount point") {
		t.Fatalf("got %v, want a refusal", err)
	}
	if after, _ := filepath.Glob(dir + "/*"); !slices.Equal(before, after) {
		t.Errorf("the directory had %q, and now has %q", before, after)
	}
	if _, err := survey(t, copyOf(t, dir)).Recover(time.Now()); err != nil {
		t.Errorf("recovering a copy, as the hint advises: %v", err)
	}
}
