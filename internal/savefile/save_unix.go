//go:build unix

package savefile

import (
	"os"

	"github.com/cpctl/cpctl/pkg/disk"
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

// SyncDir syncs a directory's entries to disk.
func SyncDir(path string) error { return disk.SyncDir(disk.Real{}, path) }

// Unsaved is the name prefix of the temporary files that [Save] writes.
const Unsaved = disk.Unsaved
