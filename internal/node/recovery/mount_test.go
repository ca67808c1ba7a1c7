//go:build linux && !cpctl_portable

package recovery

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/internal/node/nodedir"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/privilege"
)

func mountRaft(t *testing.T, dir string) {
	privilege.NeedRoot(t, "create a bind mount")
	raftDir := filepath.Join(dir, "raft")
	if err := unix.Mount(raftDir, raftDir, "", unix.MS_BIND, ""); err != nil {
		t.Skipf("cannot create a bind mount: %v", err)
	}
	t.Cleanup(func() { unix.Unmount(raftDir, unix.MNT_DETACH) })
}

// Version 0.9.0 saved its plan before it failed to rename raft/.
func TestFinishAdvisesACopyIfRaftIsMounted(t *testing.T) {
	d := &nodedir.Dir{Path: newDir(t), Disk: disk.Real{}}
	p, _, err := survey(t, d.Path).plan("raft.before-2", time.Now())
	if err := errors.Join(err, d.SaveRecord(File, p), os.Mkdir(d.File(UnfinishedRaft), 0o700)); err != nil {
		t.Fatal(err)
	}
	mountRaft(t, d.Path)
	_, err = Finish(d)
	if refusal, ok := errors.AsType[*store.Error](err); !ok || !strings.Contains(refusal.Hint, "cp -a") {
		t.Errorf("got %v, want the advice to copy the directory", err)
	}
	if finished, err := Finish(&nodedir.Dir{Path: copyOf(t, d.Path), Disk: d.Disk}); finished == nil {
		t.Errorf("the copy's recovery was not finished: %v", err)
	}
}

func TestRecoverRefusesAMountedRaftDirectory(t *testing.T) {
	dir := newDir(t)
	mountRaft(t, dir)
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
