package config

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/cpctl/cpctl/internal/base/loop"
	"github.com/cpctl/cpctl/internal/base/secretfile"
	"github.com/cpctl/cpctl/internal/files/savefile"
	"github.com/cpctl/cpctl/pkg/store"
)

const (
	maxFile      = 4 << 20 // bytes
	lockInterval = 5 * time.Millisecond
)

// Read reads the config file at path. If the file does not exist, the error matches
// [fs.ErrNotExist]. Read rejects a file that other users can read or write.
func Read(path string) (*File, error) {
	b, err := readPrivate(path)
	if err != nil {
		return nil, err
	}

	f, err := decode(b)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return f, nil
}

// Update reads the file at path, calls change, and writes the result. A missing file is treated as
// empty. If change returns an error, nothing is written. Update holds a lock that excludes other
// processes, and waits for that lock until ctx is done.
func Update(ctx context.Context, path string, change func(*File) error) error {
	return withLock(ctx, path, func(path string) error {
		f, err := Read(path)
		if errors.Is(err, fs.ErrNotExist) {
			f, err = &File{}, nil
		}
		if err != nil {
			return err
		}
		if err := change(f); err != nil {
			return err
		}

		b, err := encode(f)
		if err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
		return savefile.Save(path, b)
	})
}

// withLock calls work while holding the lock for the config file. It locks a separate file that is
// never removed, because the config file itself is replaced by a rename on every write.
func withLock(ctx context.Context, path string, work func(path string) error) error {
	path, err := resolveLink(path)
	if err != nil {
		return err
	}
	if err := checkOwner(path); err != nil {
		return err
	}

	dir := filepath.Dir(path)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return accessError("create", dir, err)
	}

	lock, err := os.OpenFile(path+".lock", os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return accessError("write to", dir, err)
	}
	defer lock.Close()
	for {
		taken, err := tryLock(lock)
		if err != nil {
			return &os.PathError{Op: "lock", Path: lock.Name(), Err: err}
		}
		if taken {
			break
		}
		if !loop.Sleep(ctx, lockInterval) {
			return store.Errorf(store.CodeUnavailable, "%s is in use by another cpctl process", path).WithHint("that process holds the lock on %s.lock", path)
		}
	}

	removeLeftovers(path)
	return work(path)
}

// Alone calls work in at most one process at a time for the given path. If another process is
// already running Alone for that path, Alone returns nil immediately without calling work.
func Alone(path string, work func() error) error {
	path, err := resolveLink(path)
	if err != nil {
		return err
	}
	if err := checkOwner(path); err != nil {
		return err
	}

	lock, err := os.OpenFile(path+".renew", os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return accessError("write to", filepath.Dir(path), err)
	}
	defer lock.Close()
	taken, err := tryLock(lock)
	if err != nil {
		return &os.PathError{Op: "lock", Path: lock.Name(), Err: err}
	}
	if !taken {
		return nil
	}
	return work()
}

// removeLeftovers removes temporary files left by a process that was killed during a write. They
// contain private keys.
func removeLeftovers(path string) {
	dir, name := filepath.Split(path)
	for _, left := range append(listPrefix(dir, savefile.Unsaved+name+"-"), listPrefix(dir, savefile.Unsaved+name+loginInfix)...) {
		os.Remove(left)
	}
}

// listPrefix returns the paths of the files in a directory whose names begin with
// prefix.
func listPrefix(dir, prefix string) (paths []string) {
	entries, _ := os.ReadDir(filepath.Clean(dir)) // cleanup is best effort
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), prefix) {
			paths = append(paths, filepath.Join(dir, e.Name()))
		}
	}
	return paths
}

// resolveLink resolves symbolic links in path, so that a write replaces the target, not the link.
func resolveLink(path string) (string, error) {
	to, err := filepath.EvalSymlinks(path)
	if errors.Is(err, fs.ErrNotExist) {
		return path, nil
	}
	if err != nil {
		return "", accessError("read", path, err)
	}
	return to, nil
}

// readPrivate reads a file, and returns an error if other users have access to it.
func readPrivate(path string) ([]byte, error) {
	f, err := os.OpenFile(path, os.O_RDONLY|dontWait, 0) // do not block on a named pipe, which is rejected below
	if errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	if errors.Is(err, fs.ErrPermission) {
		if err := checkOwner(path); err != nil {
			return nil, err
		}
	}
	if err != nil {
		return nil, accessError("read", path, err)
	}
	defer f.Close()
	st, err := f.Stat()
	switch {
	case err != nil:
		return nil, err
	case !st.Mode().IsRegular():
		return nil, store.Errorf(store.CodeInvalid, "config file %s is not a regular file", path)
	case secretfile.Exposed(path, st):
		return nil, store.Errorf(store.CodeRefused, "%s has mode %04o: other users can read or change its private keys", path, st.Mode().Perm()).
			WithHint("to restrict access, %s\nif others may have read the file, revoke its certificates: cpctl cert revoke SERIAL",
				secretfile.Advice(path, store.ShellWord(path), st))
	case st.Size() > maxFile:
		return nil, store.Errorf(store.CodeInvalid, "config file %s is too large", path)
	}

	return io.ReadAll(io.LimitReader(f, maxFile))
}

// accessError returns the error for a file or directory that this user cannot use.
func accessError(verb, path string, err error) error {
	if pathErr, ok := errors.AsType[*os.PathError](err); ok {
		err = pathErr.Err
	}
	return store.Errorf(store.CodeInvalid, "cannot %s %s: %v", verb, path, err).WithHint("use another config file: --config FILE")
}
