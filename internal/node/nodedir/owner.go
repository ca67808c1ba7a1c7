package nodedir

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/internal/base/datadir"
	"github.com/cpctl/cpctl/internal/files/savefile"
	"github.com/cpctl/cpctl/pkg/store"
)

// CheckOwner refuses a data directory that belongs to another user. It is called before
// anything is written, because the node of one user cannot read the files of another. A
// missing directory is accepted.
//
// There are two exceptions: a directory in which this user has already run a node, and a volume
// owned by root and assigned to one of this user's groups, as Kubernetes does with fsGroup.
func CheckOwner(path string) error {
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}

	me, owner := os.Geteuid(), ownerOf(info)
	if owner != me && !isGroupVolume(info) && !hasNodeOf(path, me) {
		return store.Errorf(store.CodeRefused, "the data directory %s belongs to user %d, but cpctl is running as user %d", path, owner, me).
			WithHint("nothing was changed; run cpctl as the owner: sudo -u '#%d' cpctl ...\nor change the owner: sudo chown -R %d %s\n"+
				"if the owner does not change, "+datadir.Advice, owner, me, store.ShellWord(path))
	}
	if me == 0 {
		return nil // root may use everything in it
	}
	return checkContentOwner(path, me)
}

// checkContentOwner refuses a directory in which this user cannot use a file that the node needs, for
// example because the node was once started as root.
func checkContentOwner(path string, me int) error {
	return filepath.WalkDir(path, func(name string, e fs.DirEntry, err error) error {
		within, _ := filepath.Rel(path, name)
		switch {
		case err != nil:
			return nil // it cannot be listed; opening it will report the error
		case name == path:
			return nil
		case !isNeeded(within, e) && e.IsDir():
			return fs.SkipDir
		case !isNeeded(within, e):
			return nil
		}

		info, err := e.Info()
		if err != nil || ownerOf(info) == me || canUse(name, e.IsDir()) {
			return nil
		}
		return store.Errorf(store.CodeRefused, "%s belongs to user %d and is not accessible to user %d; the node may have been started as another user before", name, ownerOf(info), me).
			WithHint("nothing was changed; restore the ownership: sudo chown -R %d %s", me, store.ShellWord(path))
	})
}

// isNeeded reports whether the node must be able to use an entry. name is relative to the data directory, where
// operators may also keep their own archives and exports.
func isNeeded(name string, e fs.DirEntry) bool {
	top, _, nested := strings.Cut(name, "/")
	switch {
	case e.Name() == "lost+found":
		return false
	case top == "data":
		return e.IsDir() // the node replaces the files
	case top == "before", top == "deleted":
		return !nested // the node adds archives, but runs without the earlier ones
	}
	return savefile.IsReserved(top)
}

func ownerOf(info fs.FileInfo) int { return int(info.Sys().(*syscall.Stat_t).Uid) }

// canUse reports whether this user can use a file or directory.
func canUse(path string, isDir bool) bool {
	need := uint32(unix.R_OK)
	if isDir {
		need |= unix.W_OK | unix.X_OK
	}
	return unix.Faccessat(unix.AT_FDCWD, path, need, unix.AT_EACCESS) == nil
}

// hasNodeOf reports whether the directory has a node.json owned by uid.
func hasNodeOf(path string, uid int) bool {
	info, err := os.Lstat(filepath.Join(path, "node.json"))
	return err == nil && ownerOf(info) == uid
}

// isGroupVolume reports whether a directory is owned by root, fully accessible to one of this
// process's groups, and not world-writable.
func isGroupVolume(info fs.FileInfo) bool {
	if ownerOf(info) != 0 || info.Mode().Perm()&0o072 != 0o070 {
		return false
	}
	groups, err := os.Getgroups()
	gid := int(info.Sys().(*syscall.Stat_t).Gid)
	return err == nil && (slices.Contains(groups, gid) || gid == os.Getegid())
}
