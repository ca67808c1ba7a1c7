package nodedir

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/internal/base/datadir"
	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/internal/files/unlock"
	"github.com/cpctl/cpctl/internal/node/diskspace"
	"github.com/cpctl/cpctl/pkg/store"
)

// Dir is a node's data directory. [Open] and [OpenExisting] lock it. A Dir built directly from a
// path reads and writes without a lock.
type Dir struct {
	Path string
	Disk disk.FS

	// Unlock encrypts the private keys in the directory. If it is nil, they are stored in plaintext.
	Unlock *unlock.Keys

	Warning string // a warning for the operator about the mode of the directory, "" if there is none

	lock *os.File // nil if not locked

	saving sync.Mutex // guards gone and serializes writes of node.json
	gone   bool       // node.json records that the node left or was removed, and must not be written again
}

// Open creates the data directory if necessary, checks that other users cannot write to it, and
// locks it. If group is set, the directory's group may traverse it to reach data/.
func Open(fs disk.FS, path string, group bool) (*Dir, error) {
	d, err := open(fs, path, group)
	if _, missing := os.Stat(path); err == nil || missing != nil {
		return d, err
	}
	return nil, diskspace.ExplainDir(err, path)
}

func open(fs disk.FS, path string, group bool) (*Dir, error) {
	if err := checkPath(path); err != nil {
		return nil, err
	}
	if err := CheckOwner(path); err != nil {
		return nil, err
	}
	if err := disk.MakeAll(fs, path); err != nil {
		return nil, err
	}

	mode := os.FileMode(0o700)
	if group {
		mode = 0o710
	}
	warning, err := makePrivate(path, mode)
	if err != nil {
		return nil, err
	}

	lock, err := datadir.Lock(path)
	if err != nil {
		return nil, err
	}
	// makePrivate cannot try chmod on a group's volume, but the lock file should be private there too.
	if info, err := lock.Stat(); warning != "" && err == nil && info.Mode()&0o077 != 0 {
		warning = chmodIgnoredWarning
	}
	return &Dir{Path: path, Disk: fs, Warning: warning, lock: lock}, nil
}

// checkPath returns an error if path or one of its parents exists and is not a directory.
func checkPath(path string) error {
	for at := path; ; at = filepath.Dir(at) {
		info, err := os.Stat(at)
		if errors.Is(err, os.ErrNotExist) || errors.Is(err, unix.ENOTDIR) {
			continue // check the parent; the root and "." always exist
		}
		if err != nil {
			return err
		}
		if !info.IsDir() {
			return store.Errorf(store.CodeInvalid, "%s is not a directory", at).WithHint("specify a directory with --data-dir")
		}
		return nil
	}
}

// File returns the path of a file in the directory.
func (d *Dir) File(parts ...string) string {
	return filepath.Join(append([]string{d.Path}, parts...)...)
}

// MarkStopped removes [datadir.RunningFile]. Call it before [Dir.Close], because afterward the file may
// belong to the next process. It ignores errors, which cost only a needless warning at the next start.
func (d *Dir) MarkStopped() {
	if os.Remove(d.File(datadir.RunningFile)) == nil {
		_ = disk.SyncDir(d.Disk, d.Path)
	}
}

// Close unlocks the directory. Closing the file is not enough, because a child process
// that has just been started also has it open until it executes another program.
func (d *Dir) Close() error {
	if d.lock == nil {
		return nil
	}
	return errors.Join(unix.Flock(int(d.lock.Fd()), unix.LOCK_UN), d.lock.Close())
}

// Tidy cleans up after a crash. It completes an interrupted replacement of the credentials and
// removes temporary files. It also removes the files and directories whose names are passed as
// arguments.
func (d *Dir) Tidy(unfinished ...string) error {
	if err := d.finishTLS(); err != nil {
		return err
	}

	left := []string{d.File("restore.tmp"), d.File(tlsNew)}
	for _, name := range unfinished {
		left = append(left, d.File(name))
	}
	for _, dir := range []string{d.Path, d.File("tls"), d.File("raft"), d.File("raft", "snapshots")} {
		entries, err := os.ReadDir(dir)
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
		for _, e := range entries {
			if strings.HasPrefix(e.Name(), disk.Unsaved) {
				left = append(left, filepath.Join(dir, e.Name()))
			}
		}
	}

	left = append(left, d.unsavedAtLinks()...)

	for _, path := range left {
		if err := disk.Remove(d.Disk, path); err != nil {
			return err
		}
	}

	return nil
}

// unsavedAtLinks returns the temporary files next to the targets of key files that are symbolic links.
func (d *Dir) unsavedAtLinks() (paths []string) {
	for _, name := range []string{ClusterKeyFile, TLSKeyFile} {
		target := linkTarget(d.File(name))
		if target == d.File(name) {
			continue
		}
		entries, _ := os.ReadDir(filepath.Dir(target)) // the node may have access to the key alone
		for _, e := range entries {
			if strings.HasPrefix(e.Name(), disk.Unsaved+filepath.Base(target)+"-") {
				paths = append(paths, filepath.Join(filepath.Dir(target), e.Name()))
			}
		}
	}
	return paths
}
