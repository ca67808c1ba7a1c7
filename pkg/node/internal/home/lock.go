package home

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/pkg/disk"
	"github.com/cpctl/cpctl/pkg/store"
)

// lockDir locks a data directory and writes the process ID to the lock file.
func lockDir(path string) (*os.File, error) {
	lock, err := os.OpenFile(filepath.Join(path, "lock"), os.O_RDWR|os.O_CREATE|unix.O_CLOEXEC, 0o600)
	if err != nil {
		return nil, err
	}

	holder, err := lockFile(lock)
	if errors.Is(err, unix.EWOULDBLOCK) {
		return nil, fmt.Errorf("the data directory %s is in use by process %s", path, holder)
	}
	if err != nil {
		return nil, fmt.Errorf("lock %s: %w", path, err)
	}

	// Write the PID before truncating, so that no new disk block is needed. Errors are ignored so
	// that the node starts on a full or broken disk: the lock works without the PID, and other
	// processes merely read a wrong or empty one.
	pid := fmt.Sprint(os.Getpid())
	if _, err := lock.WriteAt([]byte(pid), 0); err == nil {
		lock.Truncate(int64(len(pid)))
	}
	return lock, nil
}

// lockFile locks an open file and closes it on failure. If another process holds the lock, it
// returns that process's ID and EWOULDBLOCK.
func lockFile(lock *os.File) (holder string, err error) {
	err = unix.Flock(int(lock.Fd()), unix.LOCK_EX|unix.LOCK_NB)
	if err == nil {
		return "", nil
	}
	pid, _ := io.ReadAll(io.LimitReader(lock, 20))
	lock.Close()
	return string(pid), err
}

// OpenExisting locks the data directory of a node that is not running. It changes
// nothing in the directory. A copy of a data directory may have no lock file and needs
// none, because no node runs on it.
func OpenExisting(path string) (*Dir, error) {
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, os.ErrNotExist):
		return nil, store.Errorf(store.CodeInvalid, "%s: no such directory", path)
	case err != nil:
		return nil, err
	case !info.IsDir():
		return nil, store.Errorf(store.CodeInvalid, "%s is not a directory", path)
	}

	d := &Dir{Path: filepath.Clean(path), Disk: disk.Real{}}
	d.lock, err = lockExisting(d.Path)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	return d, nil
}

// CheckFree returns an error if path cannot be a data directory or is in use by a running node.
func CheckFree(path string) error {
	if err := checkPath(path); err != nil {
		return err
	}

	lock, err := lockExisting(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}

	return (&Dir{lock: lock}).Close()
}

// lockExisting locks a data directory using its existing lock file, without writing to the file. It
// still opens the file for writing, because NFS requires that for an exclusive lock. If the file
// cannot be opened for writing, no node can be running in the directory.
func lockExisting(path string) (*os.File, error) {
	name := filepath.Join(path, "lock")
	lock, err := os.OpenFile(name, os.O_RDWR, 0)
	if errors.Is(err, os.ErrPermission) || errors.Is(err, unix.EROFS) {
		lock, err = os.Open(name)
	}
	if err != nil {
		return nil, err
	}

	holder, err := lockFile(lock)
	if errors.Is(err, unix.EWOULDBLOCK) {
		return nil, store.Errorf(store.CodeRefused, "%s is in use by process %s", path, strings.TrimSpace(holder)).
			WithHint("stop that node first; to see its status: cpctl cluster status -s %s", store.ShellWord("unix:"+filepath.Join(path, "cpctl.sock")))
	}
	if err != nil {
		return nil, fmt.Errorf("lock %s: %w", path, err)
	}
	return lock, nil
}
