package cli

import "golang.org/x/sys/unix"

// IsMountedFile reports whether path is a regular file that is mounted by itself, as in a container. A rename
// cannot replace such a file.
//
// It returns false if the kernel does not report mounts, as before Linux 5.8. Comparing device numbers instead
// would reject ordinary files on some overlay file systems.
func IsMountedFile(path string) bool {
	var st unix.Statx_t
	if unix.Statx(unix.AT_FDCWD, path, unix.AT_SYMLINK_NOFOLLOW, unix.STATX_TYPE, &st) != nil {
		return false
	}
	return st.Mode&unix.S_IFMT == unix.S_IFREG && st.Attributes&unix.STATX_ATTR_MOUNT_ROOT != 0
}
