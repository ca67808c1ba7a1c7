//go:build unix

package savefile

import (
	"os"

	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/internal/base/disk"
)

// Save atomically replaces the file at path and syncs it to disk. Only the owner can read the new
// file. After a power failure, path has either the old or the new content.
// It rejects the files of a node; see [CheckOutput].
func Save(path string, b []byte) error {
	if err := CheckOutput(path); err != nil {
		return err
	}
	return disk.Save(disk.Real{}, path, b)
}

// Rename renames a file, replacing the one at newPath. Errors are of type [*os.LinkError].
func Rename(oldPath, newPath string) error { return os.Rename(oldPath, newPath) }

// Hold marks an open temporary file as in use, until it is closed or its process ends.
func Hold(f *os.File) { _ = unix.Flock(int(f.Fd()), unix.LOCK_EX) } // not every file system has locks

// RenameHeld renames a file that [Hold] has marked, and closes it.
func RenameHeld(f *os.File, newPath string) error {
	defer f.Close()
	return Rename(f.Name(), newPath)
}

// RemoveAbandoned removes a temporary file, unless it is in use or belongs to another user.
func RemoveAbandoned(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return nil
	}
	defer f.Close()
	if unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB) == unix.EWOULDBLOCK {
		return nil
	}
	return os.Remove(path)
}

// SyncDir syncs a directory's entries to disk.
func SyncDir(path string) error { return disk.SyncDir(disk.Real{}, path) }

// Unsaved is the name prefix of the temporary files that [Save] writes.
const Unsaved = disk.Unsaved
