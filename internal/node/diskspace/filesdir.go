package diskspace

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/internal/base/datadir"
	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/internal/files/freshness"
	"github.com/cpctl/cpctl/pkg/publish"
	"github.com/cpctl/cpctl/pkg/store"
)

// record is the file in the data directory that stores the path given with --files-dir.
const record = "files-dir"

// FilesOptions configures where and how a node publishes its files.
type FilesOptions struct {
	DataDir string
	Wanted  string // directory to publish in, or "" for the data directory
	Group   int    // group that may read the files, or 0 for none
	Budget  *Budget

	Space func(dir string) (free, total uint64) // size in bytes of dir's disk; total is 0 if unknown
}

// Place is where a node publishes its files.
type Place struct {
	Config publish.Config
	lock   *os.File // lock on --files-dir, which keeps other nodes out; nil without that flag
}

// Close releases the directory. Call it after publishing has stopped.
func (p *Place) Close() {
	if p != nil && p.lock != nil {
		unlock(p.lock)
	}
}

// unlock unlocks and closes a directory. Closing is not enough, because a child process that has
// just been started also has it open until it executes another program.
func unlock(dir *os.File) {
	unix.Flock(int(dir.Fd()), unix.LOCK_UN) // cannot fail on an open descriptor
	dir.Close()
}

// A node's published files exist in only one directory at a time. Otherwise readers of the old
// directory would mistake its files for the current state.
//
// The publisher deletes unknown files in data/. A node therefore starts publishing in a data/ only
// if it is empty, or if its .applied marker names the node's cluster. From then on the node owns
// that directory, and records its path in the synced file files-dir. If files-dir does not exist,
// the node publishes in its data directory. The .applied marker cannot record ownership, because it
// is not synced and may be missing after a power failure.

// ChooseFilesDir selects the directory for the published files and fills in config accordingly. It
// removes the published files from the previously used directory.
func ChooseFilesDir(o FilesOptions, config publish.Config, state *store.Image) (place *Place, err error) {
	config.Group = o.Group
	config.Dir = o.DataDir
	before, err := lastFilesDir(o.DataDir)
	if err != nil {
		return nil, err
	}
	place = new(Place)
	defer func() {
		if err != nil {
			place.Close()
			place = nil
		}
	}()
	if o.Wanted != "" {
		config.Dir, err = filepath.Abs(o.Wanted)
		if err == nil {
			place.lock, err = lockFilesDir(config.Dir)
		}
		if err == nil {
			err = o.checkRoom(config.Dir, state)
		}
		if err != nil {
			return place, err
		}
	}
	if !isSame(before, config.Dir) {
		var known []string
		if isSame(config.Dir, o.DataDir) {
			known = published // an older version, which ignores files-dir, may have published here
		}
		if err := checkUnused(config.Dir, o.DataDir, config.ClusterID, known); err != nil {
			return place, err
		}
	}

	if err := switchFilesDir(disk.Or(config.Disk), o.DataDir, before, config.Dir); err != nil {
		return place, err
	}
	if o.Budget.SharesDisk(config.Dir) { // published files must not use the space reserved for the log
		config.Spare = o.Budget.HasRoom
	}
	place.Config = config
	return place, nil
}

// lockFilesDir creates dir and locks it against other nodes.
func lockFilesDir(dir string) (*os.File, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, store.Errorf(store.CodeInvalid, "--files-dir: %v", err)
	}
	f, err := os.Open(dir)
	if err != nil {
		return nil, store.Errorf(store.CodeInvalid, "--files-dir: %v", err)
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		f.Close()
		if err != unix.EWOULDBLOCK {
			return nil, fmt.Errorf("lock %s: %w", dir, datadir.ExplainLock(err))
		}
		return nil, store.Errorf(store.CodeConflict, "another node publishes its files in %s", dir).WithHint("give each node its own --files-dir")
	}
	return f, nil
}

// A file on a memory file system uses whole pages, plus fileRoom for its name and inode.
const (
	page     = 4 << 10
	fileRoom = 1 << 10
)

// checkRoom returns an error if dir has too little space for the published files of state.
func (o FilesOptions) checkRoom(dir string, state *store.Image) error {
	if _, err := os.Lstat(filepath.Join(dir, "data")); err == nil {
		return nil // the files already exist; the publisher reports it if they cannot grow
	}

	need := uint64(0)
	for _, top := range []string{"tenants/", "keys/"} {
		for doc := range state.Scan(top) {
			need += (uint64(len(doc.Bytes))+page-1)/page*page + fileRoom
		}
	}
	if free, total := o.Space(dir); total > 0 && free < need {
		return store.Errorf(store.CodeRefused, "the published files need %s, but --files-dir %s has only %s free", Mebibytes(need), store.ShellWord(dir), Mebibytes(free)).
			WithHint("each file uses at least one memory page; enlarge that file system, or omit --files-dir")
	}
	return nil
}

// lastFilesDir returns the directory in which the node last published its files.
func lastFilesDir(dataDir string) (string, error) {
	b, err := os.ReadFile(filepath.Join(dataDir, record))
	if errors.Is(err, fs.ErrNotExist) {
		return dataDir, nil
	}
	return strings.TrimSuffix(string(b), "\n"), err
}

// isSame reports whether two paths lead to the same directory.
func isSame(a, b string) bool {
	if a == b {
		return true
	}
	first, err := os.Stat(a)
	if err != nil {
		return false
	}
	second, err := os.Stat(b)
	return err == nil && os.SameFile(first, second)
}

// CheckNewFilesDir returns an error if a new node would delete or overwrite unrelated files in
// dataDir or wanted. It writes nothing. It accepts an existing node's data directory, even if
// node.json is missing, which is reported later.
func CheckNewFilesDir(dataDir, wanted string) error {
	for _, dir := range []string{dataDir, wanted} {
		if dir != "" && exists(dir, "mirror.json") {
			return store.Errorf(store.CodeRefused, "%s is the data directory of a mirror", dir).
				WithHint("give the node its own directory; nothing was changed")
		}
	}
	for _, name := range []string{"node.json", "raft/raft.db", "raft/committed", "raft/tail"} {
		if exists(dataDir, name) {
			return nil
		}
	}

	// If there is a lock file, the directories below were left by an interrupted first start and need
	// not be empty.
	if !exists(dataDir, "lock") {
		for _, name := range []string{"raft", "raft.new", "tls", "tls.new", "tls.next"} {
			if err := checkEmpty(filepath.Join(dataDir, name), []string{"lost+found"}); err != nil {
				return err
			}
		}
	}
	if err := checkUnused(dataDir, dataDir, "", nil); err != nil || wanted == "" {
		return err
	}
	return checkUnused(wanted, dataDir, "", nil)
}

func exists(dir, name string) bool {
	_, err := os.Lstat(filepath.Join(dir, name))
	return err == nil
}

// checkUnused returns an error if publishing in dir would delete existing files in its data/ or
// restore.tmp/. Entries of data/ that are listed in the parameter known do not count. Neither do
// files published by the same cluster, because the directory may have been moved or mounted at
// another path.
func checkUnused(dir, dataDir, clusterID string, known []string) error {
	if exists(dir, "node.json") && !isSame(dir, dataDir) {
		return store.Errorf(store.CodeRefused, "--files-dir %s is the data directory of another node", dir).
			WithHint("give each node its own --files-dir; nothing was changed")
	}
	files := filepath.Join(dir, "data")
	if applied, err := publish.ReadApplied(files); err == nil && clusterID != "" && applied.ClusterID == clusterID {
		return nil
	}
	if err := checkEmpty(files, known); err != nil {
		return err
	}
	return checkEmpty(filepath.Join(dir, "restore.tmp"), nil)
}

// checkEmpty returns an error if the directory at path has any entry other than the names listed in
// the parameter known.
func checkEmpty(path string, known []string) error {
	if _, err := os.Lstat(path); err != nil { // problems with the parent are reported when it is opened
		return nil
	}
	entries, err := os.ReadDir(path)
	if err != nil {
		return store.Errorf(store.CodeRefused, "the node needs %s for its files: %v", path, err)
	}

	for _, e := range entries {
		if !slices.Contains(known, e.Name()) {
			return store.Errorf(store.CodeRefused, "%s contains %s, which this node did not create and would delete", path, e.Name()).
				WithHint("choose another directory, or move this one: mv %s %s", store.ShellWord(path), store.ShellWord(path+".old"))
		}
	}
	return nil
}

// switchFilesDir removes the published files from the previous directory and records the new one.
func switchFilesDir(sys disk.FS, dataDir, before, now string) error {
	// Older versions ignore files-dir and publish in the data directory, so clean that up too.
	for _, dir := range []string{before, dataDir} {
		if isSame(dir, now) {
			continue
		}
		if err := remove(sys, dir); err != nil {
			return store.Errorf(store.CodeRefused, "cannot remove the files previously published in %s: %v", dir, err)
		}
	}

	path := filepath.Join(dataDir, record)
	if before == now {
		return nil
	}
	if isSame(now, dataDir) {
		return disk.Remove(sys, path)
	}
	return disk.Save(sys, path, []byte(now+"\n"))
}

// published lists the names that the publisher creates in data/. The marker is removed first: its
// absence tells readers that the files are no longer valid.
var published = []string{".applied", "tenants", "keys"}

// remove deletes the published files from dir and nothing else. It does nothing if another node
// has locked dir in the meantime.
func remove(sys disk.FS, dir string) error {
	f, err := os.Open(dir)
	if errors.Is(err, fs.ErrNotExist) { // for example, a memory file system after a reboot
		return nil
	}
	if err != nil {
		return err
	}
	defer unlock(f)
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		return nil
	}

	whole := math.MaxInt
	if _, err := disk.RemoveAll(sys, int(f.Fd()), "restore.tmp", &whole); err != nil {
		return err
	}
	for _, name := range []string{"data.changes", freshness.Name} {
		if err := sys.Unlink(int(f.Fd()), name); err != nil && err != unix.ENOENT {
			return err
		}
	}
	if !exists(dir, "data") {
		return nil
	}
	if err := removePublished(sys, int(f.Fd()), "data", ""); err != nil {
		return err
	}
	return disk.SyncNames(sys, int(f.Fd())) // must be durable before files-dir changes
}

// removePublished removes the published files under a directory, and then the directory itself if
// it is empty. path is the directory's path relative to data/.
func removePublished(sys disk.FS, parent int, name, path string) error {
	fd, err := disk.OpenDir(parent, name)
	if err == unix.ENOENT || err == unix.ENOTDIR || err == unix.ELOOP { // missing, or not created by the publisher
		return nil
	}
	if err != nil {
		return err
	}

	dir := os.NewFile(uintptr(fd), name)
	defer dir.Close()
	names := published
	if path != "" {
		names, err = dir.Readdirnames(-1)
		if err != nil {
			return err
		}
	}
	for _, n := range names {
		at := strings.TrimPrefix(path+"/"+n, "/")
		if at == ".applied" {
			clearMarker(sys, fd, n)
		}
		_, notDocument := store.ParsePath(at)
		if notDocument != nil && at != ".applied" {
			err = removePublished(sys, fd, n, at)
		} else {
			err = sys.Unlink(fd, n)
		}
		if err != nil && err != unix.ENOENT && err != unix.EISDIR {
			return err
		}
	}

	err = sys.Rmdir(parent, name)
	if err == unix.ENOTEMPTY { // it contains unrelated files
		return nil
	}
	return err
}

// clearMarker overwrites the .applied marker of the published files, because readers may have it
// mapped into memory. If the marker were only deleted, they would take up to a second to notice.
func clearMarker(sys disk.FS, dir int, name string) {
	fd, err := disk.OpenFile(dir, name, unix.O_WRONLY)
	if err != nil {
		return
	}
	_ = sys.Pwrite(fd, make([]byte, 1024), 0)
	unix.Close(fd)
}
