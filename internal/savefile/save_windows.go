package savefile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"
)

// Unsaved begins the names of files that Save is still writing.
const Unsaved = ".save-"

// A file cannot be replaced while another process reads it, which takes a moment.
const (
	attempts = 100
	pause    = 10 * time.Millisecond
)

// Save replaces the file at path, and returns when the new one is on disk. Who may read it
// is up to its directory.
func Save(path string, b []byte) error {
	f, err := os.CreateTemp(filepath.Dir(path), Unsaved+filepath.Base(path)+"-*")
	if err != nil {
		return err
	}
	_, err = f.Write(b)
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}

	if err := Rename(f.Name(), path); err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	return nil
}

// Rename renames a file, replacing the one at newPath. It retries while another process has
// that file open. Errors are of type [*os.LinkError].
func Rename(oldPath, newPath string) (err error) {
	for range attempts {
		err = os.Rename(oldPath, newPath)
		if !errors.Is(err, fs.ErrPermission) {
			break
		}
		time.Sleep(pause)
	}
	return err
}

// SyncDir does nothing: names are on disk with their files.
func SyncDir(string) error { return nil }
