package disk

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"sync/atomic"

	"golang.org/x/sys/unix"
)

// Unsaved is the name prefix of the temporary files that [Save] writes.
const Unsaved = ".save-"

// saveCount numbers the temporary files.
var saveCount atomic.Uint64

// Save atomically and durably replaces the file at path, with mode 0600. After a power failure,
// either the old or the new file exists. Save is meant for the few files that cannot be rebuilt
// from the Raft log; the files in data/ are not synced.
func Save(fs FS, path string, b []byte) error {
	dir, err := Open(filepath.Dir(path))
	if err != nil {
		return err
	}
	defer unix.Close(dir)
	if err := save(fs, dir, filepath.Base(path), b); err != nil {
		return &os.PathError{Op: "save", Path: path, Err: err}
	}
	return nil
}

func save(fs FS, dir int, name string, b []byte) error {
	var scratch string
	fd, err := -1, error(unix.EEXIST)
	for err == unix.EEXIST { // the name is taken by another process
		scratch = Unsaved + name + "-" + strconv.FormatUint(saveCount.Add(1), 10)
		fd, err = fs.Create(dir, scratch, 0o600)
	}
	if err != nil {
		return err
	}

	err = fs.Write(fd, b)
	if err == nil {
		err = fs.Sync(fd)
	}
	unix.Close(fd)
	if err == nil {
		err = fs.Rename(dir, scratch, dir, name)
	}
	if err != nil {
		return errors.Join(err, fs.Unlink(dir, scratch))
	}
	return SyncNames(fs, dir)
}

// Move durably renames a file or directory. If the file system cannot rename a directory, Move
// copies it and then removes the source.
func Move(fs FS, from, to string) error {
	err := func() error {
		a, err := Open(filepath.Dir(from))
		if err != nil {
			return err
		}
		defer unix.Close(a)
		b, err := Open(filepath.Dir(to))
		if err != nil {
			return err
		}
		defer unix.Close(b)
		if err := fs.Rename(a, filepath.Base(from), b, filepath.Base(to)); err != nil {
			return err
		}
		// Sync the destination first, so that a crash cannot lose both names.
		return errors.Join(SyncNames(fs, b), SyncNames(fs, a))
	}()
	if errors.Is(err, unix.EXDEV) {
		err = copyAndRemove(fs, from, to)
	}
	if err != nil {
		return &os.LinkError{Op: "rename", Old: from, New: to, Err: err}
	}
	return nil
}

// SyncDir flushes the entries of the directory at path to disk.
func SyncDir(fs FS, path string) error {
	fd, err := Open(path)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	if err := SyncNames(fs, fd); err != nil {
		return &os.PathError{Op: "sync", Path: path, Err: err}
	}
	return nil
}
