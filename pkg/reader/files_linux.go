//go:build !cpctl_portable

package reader

import (
	"os"
	"strings"
	"syscall"
)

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
	if syscall.Fstat(int(d), &here) != nil || syscall.Lstat(path, &there) != nil {
		return false
	}
	return here.Dev == there.Dev && here.Ino == there.Ino
}

func (d dir) close() { syscall.Close(int(d)) }

// invalid returns a dir on which every operation fails. It replaces a dir that is about to be closed,
// because the descriptor number may be reused.
func (dir) invalid() dir { return -1 }

// open opens a file within d, or a directory if flags has O_DIRECTORY. It uses O_NONBLOCK so that
// opening a named pipe does not block.
func (d dir) open(path string, flags int) (int, error) {
	const always = syscall.O_RDONLY | syscall.O_NOFOLLOW | syscall.O_NONBLOCK | syscall.O_CLOEXEC
	at := int(d)
	for {
		part, rest, more := strings.Cut(path, "/")
		how := flags
		if more {
			how = syscall.O_DIRECTORY
		}
		fd, err := retryInterrupted(func() (int, error) {
			return syscall.Openat(at, part, how|always, 0)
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
	if err := checkFile(path, st.Mode&syscall.S_IFMT == syscall.S_IFREG, st.Size); err != nil {
		return nil, err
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

// applied reads the current record from the marker file in d.
func (d dir) applied() (appliedRecord, error) {
	fd, err := d.open(appliedName, 0)
	if err != nil {
		return appliedRecord{}, markerError(err)
	}
	defer syscall.Close(fd)
	var st syscall.Stat_t
	if err := syscall.Fstat(fd, &st); err != nil {
		return appliedRecord{}, pathError(appliedName, err)
	}

	r, err := stableRecord(func(b []byte) (int, error) {
		return retryInterrupted(func() (int, error) { return syscall.Pread(fd, b, 0) })
	})
	r.inode = st.Ino
	return r, err
}
