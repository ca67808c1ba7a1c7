package nodedir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/cpctl/cpctl/internal/base/datadir"
	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/pkg/store"
)

// chmodIgnoredWarning is for the first start, which succeeds only because the directory is still empty.
var chmodIgnoredWarning = "the node will refuse its next start, because " + datadir.ErrChmodIgnored.Error()

// makePrivate sets the mode of the data directory so that other users cannot read or change its
// contents. If the directory is not empty and its mode is too permissive, other users may already
// have read its files, so makePrivate returns an error instead. If only a group had access and the
// files themselves are private, it returns a warning rather than an error.
func makePrivate(path string, want os.FileMode) (warning string, err error) {
	info, err := os.Stat(path)
	if err != nil {
		return "", err
	}

	mode, owned := info.Mode().Perm(), ownerOf(info) == os.Geteuid()
	extra := mode &^ want
	if mode == want {
		return "", nil
	}
	if owned && (extra == 0 || isEmptyDir(path)) {
		err := datadir.Restrict(path, want)
		if errors.Is(err, datadir.ErrChmodIgnored) {
			return chmodIgnoredWarning, nil
		}
		return "", err
	}

	volume := isGroupVolume(info) || (info.Mode()&os.ModeSetgid != 0 && mode&0o007 == 0)
	open, err := openEntries(path, volume)
	if err != nil {
		return "", err
	}
	if open != "" || (extra&0o007 != 0 && !volume) {
		fix := fmt.Sprintf("set it to %04o with chmod", want)
		if !owned {
			fix = fmt.Sprintf("give it to user %d with chown, and %s", os.Geteuid(), fix)
		}
		return "", fmt.Errorf("the data directory %s has mode %04o: other users could read or change its contents; %s; if that does not work, %s",
			path, mode, fix, datadir.Advice)
	}
	return fmt.Sprintf("it has mode %04o: members of its group could replace its contents", mode), nil
}

// OfflineFile exists while an offline restore is creating a cluster in this directory. The other
// files are incomplete during that time, so a node refuses to start.
const OfflineFile = "offline.json"

// AheadFile exists if the node has stopped because its leader lacked entries that it had applied. The
// node does not start until a recovery or an operator removes the file.
const AheadFile = "ahead.json"

// CopyFile exists if the node has found itself running elsewhere, so that this directory is a copy. It keeps
// the node stopped as [AheadFile] does, but is no reason for a recovery to prefer the directory.
const CopyFile = "copy.json"

// IsSpare reports whether a directory that contains name still counts as empty. This applies to
// the lock file, lost+found, the backups and a partially written [OfflineFile].
func IsSpare(name string) bool {
	return name == datadir.LockFile || name == "lost+found" || name == datadir.BackupDir || strings.HasPrefix(name, disk.Unsaved+OfflineFile)
}

// isEmptyDir reports whether a directory is empty, ignoring the names that [IsSpare] accepts.
func isEmptyDir(path string) bool {
	entries, err := os.ReadDir(path)
	for _, e := range entries {
		if !IsSpare(e.Name()) {
			return false
		}
	}
	return err == nil
}

// openEntries returns a file or directory in the data directory that other users can access, or "".
// If fixGroup is true, it removes group access instead of reporting it, because Kubernetes grants
// that access on every mount of a volume. It skips data/, which is meant to be shared.
func openEntries(path string, fixGroup bool) (open string, err error) {
	for _, dir := range []string{path, filepath.Join(path, "tls")} {
		entries, err := os.ReadDir(dir)
		if err != nil && !os.IsNotExist(err) {
			return "", err
		}
		for _, e := range entries {
			info, err := e.Info()
			elsewhere := e.Type() == os.ModeSymlink || e.Name() == "data" || e.Name() == "lost+found"
			if err != nil || elsewhere || info.Mode().Perm()&0o077 == 0 {
				continue
			}

			name := filepath.Join(dir, e.Name())
			if !fixGroup || info.Mode().Perm()&0o007 != 0 {
				return name, nil
			}
			if err := os.Chmod(name, info.Mode().Perm()&0o700); err != nil {
				return "", store.Errorf(store.CodeRefused, "%s has mode %04o and cannot be made private: %v", name, info.Mode().Perm(), datadir.ExplainChmod(err))
			}
		}
	}

	return "", nil
}
