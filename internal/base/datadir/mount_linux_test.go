//go:build !cpctl_portable

package datadir

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/test/support/privilege"
)

// withoutSources makes the first n sources of mount IDs fail, as on an old kernel.
func withoutSources(t *testing.T, n int) {
	for i, source := range mountIDSources[:n] {
		t.Cleanup(func() { mountIDSources[i] = source })
		mountIDSources[i] = func(int, string) (uint64, bool) { return 0, false }
	}
}

func isMounted(path string) (bool, error) {
	parent, err := os.Open(filepath.Dir(path))
	if err != nil {
		return false, err
	}
	defer parent.Close()
	return IsMountPoint(int(parent.Fd()), filepath.Base(path))
}

func TestIsMountPoint(t *testing.T) {
	dir := t.TempDir()
	if err := os.Symlink("/proc", dir+"/link"); err != nil {
		t.Fatal(err)
	}
	for n, method := range []string{"statx", "fdinfo", "device numbers"} {
		withoutSources(t, n)
		for path, want := range map[string]bool{"/proc": true, dir: false, dir + "/link": false} {
			if got, err := isMounted(path); err != nil || got != want {
				t.Errorf("with %s, IsMountPoint(%s) = %t, %v; want %t", method, path, got, err, want)
			}
		}
		if _, err := isMounted(dir + "/missing"); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("with %s, IsMountPoint(missing) = %v, want ErrNotExist", method, err)
		}
	}
}

func TestIsMountPointFindsABindMountWithoutStatx(t *testing.T) {
	privilege.NeedRoot(t, "mount a directory")
	runtime.LockOSThread() // never unlocked, so no other test runs in this namespace
	if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
		t.Skipf("cannot create a mount namespace: %v", err)
	}
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		t.Skipf("cannot make the mounts private: %v", err)
	}
	dir := t.TempDir()
	if err := unix.Mount(t.TempDir(), dir, "", unix.MS_BIND, ""); err != nil {
		t.Fatal(err)
	}
	defer unix.Unmount(dir, unix.MNT_DETACH)

	withoutSources(t, 1)
	if got, err := isMounted(dir); err != nil || !got {
		t.Errorf("IsMountPoint = %t, %v; want true", got, err)
	}
}
