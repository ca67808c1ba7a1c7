package secretfile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/test/support/privilege"
)

func TestSecretFileReadableByOthersIsDetected(t *testing.T) {
	privilege.NeedRoot(t, "mount file systems")
	// The mounts exist only for this thread, which ends with the test.
	runtime.LockOSThread()
	if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
		t.Skipf("cannot create a mount namespace: %v", err)
	}
	check := func(errs ...error) {
		t.Helper()
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
	}
	check(unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""))

	const user = 1000
	for _, tt := range []struct {
		name       string
		owner      int
		mode       fs.FileMode
		fileSystem string // ramfs stands in for a disk
		readOnly   bool
		advice     string // empty if the file is accepted
	}{
		{"private file", user, 0o600, "ramfs", false, ""},
		{"systemd credential", 0, 0o440, "ramfs", true, ""},
		{"shared by root", 0, 0o640, "ramfs", false, ""},
		{"Kubernetes Secret with fsGroup", 0, 0o440, "tmpfs", true, ""},
		{"Kubernetes Secret with the default mode", 0, 0o644, "tmpfs", true, ""},
		{"Docker secret", user, 0o444, "ramfs", true, ""},
		{"shared by a user", user, 0o640, "ramfs", false, "run: chmod 600 FILE"},
		{"writable by a group", 0, 0o660, "ramfs", false, "run: chmod 600 FILE"},
		{"readable by all", 0, 0o444, "tmpfs", false, "run: chmod 600 FILE"},
		{"in a service's view of /etc", user, 0o644, "ramfs", true, "change the source of this read-only mount"},
	} {
		dir := t.TempDir()
		path := filepath.Join(dir, "token")
		check(unix.Mount("none", dir, tt.fileSystem, 0, ""))
		check(os.WriteFile(path, nil, 0o600), os.Chown(path, tt.owner, user), os.Chmod(path, tt.mode))
		if tt.readOnly {
			check(unix.Mount("", dir, "", unix.MS_REMOUNT|unix.MS_BIND|unix.MS_RDONLY, ""))
		}
		info, err := os.Stat(path)
		check(err)

		if exposed := Exposed(path, info); exposed != (tt.advice != "") {
			t.Errorf("%s: Exposed = %t", tt.name, exposed)
		} else if got := Advice(path, "FILE", info); exposed && !strings.HasPrefix(got, tt.advice) {
			t.Errorf("%s: Advice = %q, want %q", tt.name, got, tt.advice)
		}
		check(unix.Unmount(dir, 0))
	}
}
