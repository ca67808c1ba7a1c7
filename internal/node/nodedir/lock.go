package nodedir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/internal/base/datadir"
	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/pkg/store"
)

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
	name := filepath.Join(path, datadir.LockFile)
	lock, err := os.OpenFile(name, os.O_RDWR, 0)
	if errors.Is(err, os.ErrPermission) || errors.Is(err, unix.EROFS) {
		lock, err = os.Open(name)
	}
	if err != nil {
		return nil, err
	}

	holder, err := datadir.TryLock(lock)
	if errors.Is(err, unix.EWOULDBLOCK) {
		return nil, store.Errorf(store.CodeRefused, "%s is in use by process %s", path, strings.TrimSpace(holder)).
			WithHint("stop that node first; to see its status: cpctl cluster status -s %s", store.ShellWord("unix:"+filepath.Join(path, "cpctl.sock")))
	}
	if err != nil {
		return nil, fmt.Errorf("lock %s: %w", path, err)
	}
	return lock, nil
}
