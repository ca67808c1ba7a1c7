package disk

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// Open opens a directory. It follows symbolic links, because the path comes from the operator.
func Open(path string) (fd int, err error) {
	err = retryInterrupted(func() error {
		fd, err = unix.Open(path, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
		return err
	})
	if err != nil {
		return -1, &os.PathError{Op: "open", Path: path, Err: err}
	}
	return fd, nil
}

// OpenDir opens the subdirectory name in dir, without following symbolic links.
func OpenDir(dir int, name string) (fd int, err error) {
	err = retryInterrupted(func() error {
		fd, err = unix.Openat(dir, name, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
		return err
	})
	return fd, err
}

// OpenFile opens the regular file name in dir with the given open(2) flags. It does not follow
// symbolic links or block on a named pipe.
func OpenFile(dir int, name string, flags int) (fd int, err error) {
	err = retryInterrupted(func() error {
		fd, err = unix.Openat(dir, name, flags|unix.O_NOFOLLOW|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
		return err
	})
	if err != nil {
		return -1, err
	}

	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil || st.Mode&unix.S_IFMT != unix.S_IFREG {
		unix.Close(fd)
		return -1, errors.Join(err, unix.EINVAL)
	}
	return fd, nil
}

// Lstat returns the metadata of name in dir, without following symbolic links.
func Lstat(dir int, name string) (st unix.Stat_t, err error) {
	err = retryInterrupted(func() error { return unix.Fstatat(dir, name, &st, unix.AT_SYMLINK_NOFOLLOW) })
	return st, err
}

// ReadAll reads from the start of a file until b is full or the file ends, and returns the number
// of bytes read.
func ReadAll(fd int, b []byte) (n int, err error) {
	for n < len(b) {
		k, err := unix.Pread(fd, b[n:], int64(n))
		if err == unix.EINTR {
			continue
		}
		if err != nil || k == 0 {
			return n, err
		}
		n += k
	}

	return n, nil
}
