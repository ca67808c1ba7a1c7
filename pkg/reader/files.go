package reader

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"
)

// maxFile is the maximum size of a published file. Archives have the same limit for documents.
const maxFile = 4 << 20

// dir is the file descriptor of an open directory. Paths within it are opened one element at a
// time, without following symbolic links.
type dir int

// openData opens data/. Symbolic links are followed in the parent path, but not for data/ itself.
func openData(path string) (dir, error) {
	fd, err := retryInterrupted(func() (int, error) {
		return syscall.Open(path, syscall.O_RDONLY|syscall.O_DIRECTORY|syscall.O_NOFOLLOW|syscall.O_CLOEXEC, 0)
	})
	return dir(fd), err
}

// isAt reports whether path still refers to d.
func (d dir) isAt(path string) bool {
	var here, there syscall.Stat_t
	return syscall.Fstat(int(d), &here) == nil && syscall.Lstat(path, &there) == nil && here.Dev == there.Dev && here.Ino == there.Ino
}

func (d dir) close() { syscall.Close(int(d)) }

// open opens a file within d, or a directory if flags has O_DIRECTORY. It uses O_NONBLOCK so that
// opening a named pipe does not block.
func (d dir) open(path string, flags int) (int, error) {
	at := int(d)
	for {
		part, rest, more := strings.Cut(path, "/")
		how := flags
		if more {
			how = syscall.O_DIRECTORY
		}
		fd, err := retryInterrupted(func() (int, error) {
			return syscall.Openat(at, part, how|syscall.O_RDONLY|syscall.O_NOFOLLOW|syscall.O_NONBLOCK|syscall.O_CLOEXEC, 0)
		})
		if at != int(d) {
			syscall.Close(at)
		}
		if err != nil || !more {
			return fd, err
		}
		at, path = fd, rest
	}
}

// read returns the content of a file.
func (d dir) read(path string) ([]byte, error) {
	fd, err := d.open(path, 0)
	if err != nil {
		return nil, pathError(path, err)
	}
	defer syscall.Close(fd)
	var st syscall.Stat_t
	if err := syscall.Fstat(fd, &st); err != nil {
		return nil, pathError(path, err)
	}
	if st.Mode&syscall.S_IFMT != syscall.S_IFREG {
		return nil, damaged(path, "is not a regular file")
	}
	if st.Size > maxFile {
		return nil, damaged(path, "is too large (%d bytes, limit is %d)", st.Size, maxFile)
	}

	b := make([]byte, st.Size+1) // the extra byte detects a file that has grown
	n := 0
	for n < len(b) {
		m, err := retryInterrupted(func() (int, error) { return syscall.Read(fd, b[n:]) })
		if err != nil {
			return nil, pathError(path, err)
		}
		if m == 0 {
			return b[:n], nil
		}
		n += m
	}

	return nil, damaged(path, "grew while being read, so a program other than the node is writing to it")
}

// list returns the names in a directory. The error wraps fs.ErrNotExist if there is no directory.
func (d dir) list(path string) ([]string, error) {
	fd, err := d.open(path, syscall.O_DIRECTORY)
	if err != nil {
		return nil, pathError(path, err)
	}
	f := os.NewFile(uintptr(fd), path)
	defer f.Close()
	names, err := f.Readdirnames(-1)
	return names, pathError(path, err)
}

// retryInterrupted retries a system call as long as it fails with EINTR.
func retryInterrupted(call func() (int, error)) (int, error) {
	for {
		if n, err := call(); err != syscall.EINTR {
			return n, err
		}
	}
}

// pathError adds the path and an explanation to an error.
func pathError(path string, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, syscall.ELOOP), errors.Is(err, syscall.ENOTDIR):
		return damaged(path, "has a symbolic link or non-directory in its path")
	case errors.Is(err, syscall.EACCES):
		return fmt.Errorf("data/%s: %w; this process must belong to the group set with cpctl node --files-group", path, err)
	}

	return fmt.Errorf("data/%s: %w", path, err)
}

// damaged returns an error that wraps ErrDamaged.
func damaged(path, format string, args ...any) error {
	return fmt.Errorf("data/%s %s: %w", path, fmt.Sprintf(format, args...), ErrDamaged)
}
