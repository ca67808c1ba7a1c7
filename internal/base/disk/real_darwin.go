package disk

import "golang.org/x/sys/unix"

// exchange fails with ENOTSUP on a file system that cannot swap names; see rename(2) and [CannotMove].
func exchange(a int, name string, b int, otherName string) error {
	return unix.RenameatxNp(a, name, b, otherName, unix.RENAME_SWAP)
}

// fsync also flushes the drive's cache, which fsync(2) does not do on macOS; see fcntl(2). Like
// os.File.Sync, it settles for fsync(2) only on a file system that has nothing stronger.
func fsync(fd int) error {
	if _, err := unix.FcntlInt(uintptr(fd), unix.F_FULLFSYNC, 0); err != unix.ENOTSUP {
		return err
	}
	return unix.Fsync(fd)
}

func datasync(fd int) error { return fsync(fd) }
