//go:build unix

package savefile

import (
	"os"

	"github.com/cpctl/cpctl/pkg/disk"
)

// Save replaces the file at path, and returns when the new one is on disk. It is readable by
// its owner alone. After a power failure there is either the old file or the new one.
// It rejects the files of a node; see [CheckOutput].
func Save(path string, b []byte) error {
	if err := CheckOutput(path); err != nil {
		return err
	}
	return disk.Save(disk.Real{}, path, b)
}

// Rename renames a file, replacing the one at newPath. Errors are of type [*os.LinkError].
func Rename(oldPath, newPath string) error { return os.Rename(oldPath, newPath) }

// SyncDir waits until the names in a directory are on disk.
func SyncDir(path string) error { return disk.SyncDir(disk.Real{}, path) }

// Unsaved begins the names of files that Save is still writing.
const Unsaved = disk.Unsaved
