package long

import (
	"runtime"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/test/support/privilege"
)

func TestMemoryIgnoresAnUnsuitableMount(t *testing.T) {
	privilege.NeedRoot(t, "mount file systems")
	// The mounts exist only for this thread, which ends with the test.
	runtime.LockOSThread()
	if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
		t.Skipf("cannot create a mount namespace: %v", err)
	}
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		t.Skipf("cannot make the mounts private: %v", err)
	}

	for _, tt := range []struct {
		name  string
		flags uintptr
		size  string
		want  string
	}{
		{"suitable", 0, "2g", "/dev/shm"},
		{"small", 0, "64m", ""},
		{"noexec", unix.MS_NOEXEC, "2g", ""},
		{"read-only", unix.MS_RDONLY, "2g", ""},
	} {
		if err := unix.Mount("tmpfs", "/dev/shm", "tmpfs", tt.flags, "size="+tt.size); err != nil {
			t.Fatal(err)
		}
		if got := Memory(); got != tt.want {
			t.Errorf("%s: Memory() = %q, want %q", tt.name, got, tt.want)
		}
	}
}
