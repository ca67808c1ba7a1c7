package nodedir

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/cpctl/cpctl/internal/base/datadir"
	"github.com/cpctl/cpctl/internal/base/disk"
)

func TestOpenRejectsALockThatIsASymbolicLink(t *testing.T) {
	const content = "an unrelated file"
	dir, target := t.TempDir(), filepath.Join(t.TempDir(), "target")
	if err := os.WriteFile(target, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(target, filepath.Join(dir, "lock")); err != nil {
		t.Fatal(err)
	}

	if _, err := Open(disk.Real{}, dir, false); err == nil || !strings.Contains(err.Error(), "is a symbolic link") {
		t.Errorf("Open returned %v, want an error about the link", err)
	}
	if got, err := os.ReadFile(target); string(got) != content {
		t.Errorf("the target contains %q (error %v), want %q", got, err, content)
	}
}

// A child process holds its parent's file descriptors between fork and exec.
func TestDirLockIsNotHeldByAForkedChild(t *testing.T) {
	dir := t.TempDir()
	stop := make(chan struct{})
	var starting sync.WaitGroup
	defer starting.Wait()
	defer close(stop)
	for range 4 {
		starting.Go(func() {
			for {
				select {
				case <-stop:
					return
				default:
					exec.Command("true").Run() // only the fork matters, not the result
				}
			}
		})
	}

	for range 1500 {
		lock, err := datadir.Lock(dir)
		if err != nil {
			t.Fatal(err)
		}
		if err := (&Dir{lock: lock}).Close(); err != nil {
			t.Fatal(err)
		}
		if err := CheckFree(dir); err != nil {
			t.Fatal(err)
		}
	}
}
