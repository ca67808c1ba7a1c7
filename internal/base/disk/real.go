package disk

import (
	"io"

	"golang.org/x/sys/unix"
)

// Real implements [FS] with real system calls.
type Real struct{}

var _ FS = Real{}

// retryInterrupted retries a system call as long as it fails with EINTR, which the Go runtime's own
// signals can cause.
func retryInterrupted(call func() error) error {
	for {
		if err := call(); err != unix.EINTR {
			return err
		}
	}
}

// Mkdir creates a directory.
func (Real) Mkdir(dir int, name string, mode uint32) error {
	return retryInterrupted(func() error { return unix.Mkdirat(dir, name, mode) })
}

// Create creates a file and opens it.
func (Real) Create(dir int, name string, mode uint32) (fd int, err error) {
	err = retryInterrupted(func() error {
		fd, err = unix.Openat(dir, name, unix.O_CREAT|unix.O_EXCL|unix.O_RDWR|unix.O_NOFOLLOW|unix.O_CLOEXEC, mode)
		return err
	})
	return fd, err
}

// Write writes all of b at the current position of a file.
func (Real) Write(fd int, b []byte) error {
	for len(b) > 0 {
		n, err := unix.Write(fd, b)
		switch {
		case err == unix.EINTR:
		case err != nil:
			return err
		case n == 0:
			return io.ErrShortWrite
		default:
			b = b[n:]
		}
	}

	return nil
}

// Pwrite writes all of b at an offset of a file.
func (Real) Pwrite(fd int, b []byte, offset int64) error {
	for len(b) > 0 {
		n, err := unix.Pwrite(fd, b, offset)
		switch {
		case err == unix.EINTR:
		case err != nil:
			return err
		case n == 0:
			return io.ErrShortWrite
		default:
			b, offset = b[n:], offset+int64(n)
		}
	}

	return nil
}

// Truncate sets the size of a file.
func (Real) Truncate(fd int, size int64) error {
	return retryInterrupted(func() error { return unix.Ftruncate(fd, size) })
}

// Rename renames a file or directory, replacing any file or empty directory at the destination.
func (Real) Rename(from int, name string, to int, newName string) error {
	return retryInterrupted(func() error { return unix.Renameat(from, name, to, newName) })
}

// Exchange atomically swaps two directory entries.
func (Real) Exchange(a int, name string, b int, otherName string) error {
	return retryInterrupted(func() error { return exchange(a, name, b, otherName) })
}

// Unlink removes a directory entry that is not itself a directory.
func (Real) Unlink(dir int, name string) error {
	return retryInterrupted(func() error { return unix.Unlinkat(dir, name, 0) })
}

// Rmdir removes an empty directory.
func (Real) Rmdir(dir int, name string) error {
	return retryInterrupted(func() error { return unix.Unlinkat(dir, name, unix.AT_REMOVEDIR) })
}

// Chmod sets the permission bits of an open file or directory.
func (Real) Chmod(fd int, mode uint32) error {
	return retryInterrupted(func() error { return unix.Fchmod(fd, mode) })
}

// Chown sets the group of an open file or directory.
func (Real) Chown(fd int, gid int) error {
	return retryInterrupted(func() error { return unix.Fchown(fd, -1, gid) })
}

// Sync flushes an open file or directory to disk.
func (Real) Sync(fd int) error {
	return retryInterrupted(func() error { return fsync(fd) })
}

// Datasync flushes the content of an open file to disk.
func (Real) Datasync(fd int) error {
	return retryInterrupted(func() error { return datasync(fd) })
}
