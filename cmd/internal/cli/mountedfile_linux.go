package cli

import (
	"cmp"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/internal/base/datadir"
)

// IsMountedFile reports whether path is a regular file that is mounted by itself, as in a container. A rename
// cannot replace such a file.
//
// It returns false if neither statx nor /proc reports mounts, as in older versions of gVisor. Comparing device
// numbers instead would reject ordinary files on some overlay file systems.
func IsMountedFile(path string) bool {
	if info, err := os.Lstat(path); err != nil || !info.Mode().IsRegular() {
		return false
	}
	var st unix.Statx_t
	err := unix.Statx(unix.AT_FDCWD, path, unix.AT_SYMLINK_NOFOLLOW, unix.STATX_TYPE, &st)
	if err == nil && st.Attributes_mask&unix.STATX_ATTR_MOUNT_ROOT != 0 { // since Linux 5.8
		return st.Attributes&unix.STATX_ATTR_MOUNT_ROOT != 0
	}

	dir, name := filepath.Split(path)
	parent, err := unix.Open(cmp.Or(dir, "."), unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		return false
	}
	defer unix.Close(parent)
	mounted, _ := datadir.HasOwnMountID(parent, name)
	return mounted
}
