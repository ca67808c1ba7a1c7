package disk

import (
	"errors"
	"io"
	"math"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// MakeAll durably creates a directory and any missing parents, with mode 0700.
func MakeAll(fs FS, path string) error {
	switch st, err := os.Stat(path); {
	case err == nil && st.IsDir():
		return nil
	case err == nil:
		return &os.PathError{Op: "mkdir", Path: path, Err: unix.ENOTDIR}
	case !errors.Is(err, os.ErrNotExist):
		return err
	}

	parent := filepath.Dir(path)
	if err := MakeAll(fs, parent); err != nil {
		return err
	}

	dir, err := Open(parent)
	if err != nil {
		return err
	}
	defer unix.Close(dir)
	err = fs.Mkdir(dir, filepath.Base(path), 0o700)
	if err != nil && err != unix.EEXIST {
		return &os.PathError{Op: "mkdir", Path: path, Err: err}
	}
	created := err == nil
	if err := SyncNames(fs, dir); err != nil {
		if created { // otherwise the next call would find the directory, and not sync it
			_ = fs.Rmdir(dir, filepath.Base(path))
		}
		return &os.PathError{Op: "sync", Path: parent, Err: err}
	}
	return nil
}

// Remove removes path and everything under it. It returns nil if path does not exist.
func Remove(fs FS, path string) error {
	dir, err := Open(filepath.Dir(path))
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer unix.Close(dir)
	unlimited := math.MaxInt
	if _, err := RemoveAll(fs, dir, filepath.Base(path), &unlimited); err != nil {
		return &os.PathError{Op: "remove", Path: path, Err: err}
	}
	return nil
}

// RemoveAll removes name in dir and everything under it, without following symbolic links. It
// decrements *budget for each entry that it removes, and stops when the budget is used up. Entering a
// directory is free, so that a small budget makes progress in a deep tree. done reports whether
// everything was removed.
func RemoveAll(fs FS, dir int, name string, budget *int) (done bool, err error) {
	if *budget <= 0 {
		return false, nil
	}

	switch err := fs.Unlink(dir, name); err {
	case nil, unix.ENOENT:
		*budget--
		return true, nil
	case unix.EISDIR, unix.EPERM: // POSIX specifies EPERM for unlinking a directory
	default:
		return false, err
	}

	fd, err := OpenDir(dir, name)
	if err == unix.EACCES { // someone changed the directory's permissions
		err = unix.Fchmodat(dir, name, 0o700, 0)
		if err == nil {
			fd, err = OpenDir(dir, name)
		}
	}
	if err != nil {
		return false, err
	}

	f := os.NewFile(uintptr(fd), name)
	defer f.Close()
	batches := 0
	for ; ; batches++ {
		if *budget <= 0 {
			return false, nil
		}
		names, err := f.Readdirnames(min(*budget, 1024))
		if err != nil && err != io.EOF {
			return false, err
		}
		if len(names) == 0 {
			break
		}
		for _, n := range names {
			if done, err := RemoveAll(fs, fd, n, budget); !done {
				return false, err
			}
		}
	}

	err = fs.Rmdir(dir, name)
	if err == unix.ENOTEMPTY && batches > 1 { // on macOS, a listing can skip entries after others were removed
		return RemoveAll(fs, dir, name, budget)
	}
	if err != nil && err != unix.ENOENT {
		return false, err
	}
	*budget--
	return true, nil
}
