package datadir

import (
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

func TestIsMountPoint(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "plain"), 0o700); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]bool{"/proc": true, dir + "/plain": false} {
		parent, err := unix.Open(filepath.Dir(name), unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := IsMountPoint(parent, filepath.Base(name)); err != nil || got != want {
			t.Errorf("%s is a mount point: %v, %v, want %v", name, got, err, want)
		}
		unix.Close(parent)
	}
}
