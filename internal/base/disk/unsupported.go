package disk

import (
	"errors"

	"golang.org/x/sys/unix"
)

// CannotMove reports whether a rename or exchange failed because the file system does not support
// it. overlayfs cannot rename a directory that is part of a container image (EXDEV). NFS and some
// other file systems cannot exchange names (EINVAL, ENOSYS, ENOTSUP).
func CannotMove(err error) bool {
	for _, errno := range []unix.Errno{unix.EXDEV, unix.EINVAL, unix.ENOSYS, unix.ENOTSUP} {
		if errors.Is(err, errno) {
			return true
		}
	}
	return false
}

// SyncNames flushes the entries of an open directory to disk. It ignores EINVAL, which is returned
// by file systems that cannot sync directories.
func SyncNames(fs FS, dir int) error {
	err := fs.Sync(dir)
	if errors.Is(err, unix.EINVAL) {
		return nil
	}
	return err
}
