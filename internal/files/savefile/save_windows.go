package savefile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"
)

// Unsaved is the name prefix of the temporary files that [Save] writes.
const Unsaved = ".save-"

// Windows cannot replace a file while another process is reading it, so Save retries the rename.
const (
	attempts = 100
	pause    = 10 * time.Millisecond
)

// Save atomically replaces the file at path and syncs it to disk. The new file inherits its
// permissions from the directory.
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

// Hold does nothing, because Windows does not remove a file that is open.
func Hold(*os.File) {}

// RenameHeld closes a file and renames it. Windows cannot rename a file that is open.
func RenameHeld(f *os.File, newPath string) error {
	if err := f.Close(); err != nil {
		return err
	}
	return Rename(f.Name(), newPath)
}

// RemoveAbandoned removes a temporary file, unless it is in use or belongs to another user.
func RemoveAbandoned(path string) error {
	_ = os.Remove(path) // it fails in these two cases
	return nil
}

// SyncDir does nothing, because Windows syncs a directory entry together with its file.
func SyncDir(string) error { return nil }
