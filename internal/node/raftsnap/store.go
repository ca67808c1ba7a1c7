package raftsnap

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hashicorp/raft"
	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/internal/base/disk"
)

// Store manages the directory raft/snapshots. Each snapshot is a subdirectory named
// <term>-<index>-<milliseconds> with two files: state.bin is an archive of the state, and
// meta.json holds Raft's metadata. A directory ending in .tmp is being written or deleted.
//
// Unlike raft.FileSnapshotStore, Store removes a failed snapshot immediately to free disk space,
// detects a corrupt meta.json, keeps the files private, reads the state only once, and makes all
// changes through package disk.
type Store struct {
	// Check, if not nil, validates a finished snapshot before it gets its final name. An error
	// discards the snapshot.
	Check func(*raft.SnapshotMeta, io.Reader) error

	disk disk.FS
	path string
	log  *slog.Logger
}

var _ raft.SnapshotStore = (*Store)(nil)

// maxSnapshots is the number of snapshots that are kept.
const maxSnapshots = 3

const (
	tmpSuffix      = ".tmp"
	deletingSuffix = ".gone" + tmpSuffix // suffix of a snapshot directory that is being deleted
)

// Open opens the store at path, or creates it.
func Open(fs disk.FS, path string, log *slog.Logger) (*Store, error) {
	if err := disk.MakeAll(fs, path); err != nil {
		return nil, err
	}
	return &Store{disk: fs, path: path, log: log}, nil
}

// OpenReadOnly opens the store at path for reading. It creates nothing. If there is no
// store, Scan returns an error.
func OpenReadOnly(path string) *Store {
	return &Store{disk: disk.Real{}, path: path, log: slog.New(slog.DiscardHandler)}
}

// Damaged is a snapshot that cannot be read. Raft does not see it.
type Damaged struct {
	ID  string
	Err error
}

// Scan reads the meta.json of every snapshot. It returns the newest first.
func (s *Store) Scan() (good []*raft.SnapshotMeta, bad []Damaged, err error) {
	entries, err := os.ReadDir(s.path)
	if err != nil {
		return nil, nil, err
	}

	gone, err := listDeleting(s.path)
	if err != nil {
		return nil, nil, err
	}

	for _, e := range entries {
		if !e.IsDir() || strings.HasSuffix(e.Name(), tmpSuffix) || slices.Contains(gone, e.Name()) {
			continue
		}

		m, err := readMetadata(filepath.Join(s.path, e.Name()))
		if err != nil {
			bad = append(bad, Damaged{e.Name(), err})
			continue
		}
		good = append(good, &m.Meta)
	}

	slices.SortFunc(good, func(a, b *raft.SnapshotMeta) int {
		return cmp.Or(cmp.Compare(b.Index, a.Index), cmp.Compare(b.Term, a.Term),
			cmp.Compare(len(b.ID), len(a.ID)), cmp.Compare(b.ID, a.ID)) // for equal indexes, the snapshot written last comes first
	})
	return good, bad, nil
}

// List returns Raft's metadata of each snapshot, the newest first.
func (s *Store) List() ([]*raft.SnapshotMeta, error) {
	good, bad, err := s.Scan()
	if err != nil {
		return nil, fmt.Errorf("list snapshots: %w", err)
	}
	for _, b := range bad { // the next start moves damaged snapshots out of the store
		s.log.Warn("a snapshot cannot be read", "snapshot", b.ID, "error", b.Err)
	}
	return good[:min(len(good), maxSnapshots)], nil
}

// Open returns a snapshot. The reader fails before its last byte if the state is damaged.
func (s *Store) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	dir := filepath.Join(s.path, id)
	m, err := readMetadata(dir)
	if err == nil {
		var r *stateReader
		r, err = openState(filepath.Join(dir, stateFile), m)
		if err == nil {
			return &m.Meta, r, nil
		}
	}

	return nil, nil, fmt.Errorf("open snapshot %s: %w", id, err)
}

// asidePrefix is the name prefix of snapshots that were moved aside.
const asidePrefix = "bad-"

// pathAside returns the path that a damaged snapshot is moved to, in the store's parent directory.
func (s *Store) pathAside(id string) string {
	return filepath.Join(filepath.Dir(s.path), asidePrefix+id)
}

// PutAside moves a snapshot out of the store, to bad-<id> in the directory above.
func (s *Store) PutAside(id string, why error) error {
	to := s.pathAside(id)
	s.log.Error("moving an unreadable snapshot aside", "snapshot", id, "moved", to, "error", why)
	if _, err := os.Lstat(to); err == nil { // an earlier attempt has already copied the snapshot
		return disk.Remove(s.disk, filepath.Join(s.path, id))
	}
	return disk.Move(s.disk, filepath.Join(s.path, id), to)
}

// listAside returns the IDs of the snapshots that were put aside, the newest first.
func (s *Store) listAside() (ids []string, err error) {
	entries, err := os.ReadDir(filepath.Dir(s.path))
	if err != nil {
		return nil, err
	}

	index := map[string]uint64{}
	for _, e := range entries {
		id, aside := strings.CutPrefix(e.Name(), asidePrefix)
		if last, known := indexOf(id); aside && known {
			ids = append(ids, id)
			index[id] = last
		}
	}
	slices.SortFunc(ids, func(a, b string) int { return cmp.Or(cmp.Compare(index[b], index[a]), cmp.Compare(b, a)) })
	return ids, nil
}

// indexOf parses the log index from a snapshot ID.
func indexOf(id string) (index uint64, known bool) {
	var term, at uint64
	n, _ := fmt.Sscanf(id, "%d-%d-%d", &term, &index, &at)
	return index, n == 3
}

// moveBack returns a snapshot that was moved aside to the store. If its metadata is unreadable,
// moveBack leaves the snapshot in place and returns nil.
func (s *Store) moveBack(id string) (*raft.SnapshotMeta, error) {
	aside := s.pathAside(id)
	m, err := readMetadata(aside)
	if err != nil {
		return nil, nil
	}

	in := filepath.Join(s.path, id)
	if _, err := os.Lstat(in); err == nil { // already copied by an interrupted start
		return nil, nil
	}
	return &m.Meta, disk.Move(s.disk, aside, in)
}

// removeOld deletes all but the newest snapshots, and completes deletions that were
// interrupted.
func (s *Store) removeOld() error {
	good, _, err := s.Scan()
	if err != nil {
		return err
	}

	gone, err := listDeleting(s.path)
	if err != nil {
		return err
	}

	dir, err := disk.Open(s.path)
	if err != nil {
		return err
	}
	defer unix.Close(dir)

	var errs []error
	for _, id := range gone {
		errs = append(errs, finishDeleting(s.disk, s.path, id))
	}
	for _, m := range good[min(len(good), maxSnapshots):] {
		errs = append(errs, s.remove(dir, m.ID))
	}
	return errors.Join(errs...)
}

// remove deletes a snapshot in two steps, so that a power failure cannot leave a partial snapshot.
// It first renames the directory with deletingSuffix and syncs the rename, and then deletes the
// files. If the file system cannot rename the directory, it creates an empty directory with the new
// name instead, which marks the snapshot as deleted.
func (s *Store) remove(dir int, id string) error {
	err := s.disk.Rename(dir, id, dir, id+deletingSuffix)
	if disk.CannotMove(err) {
		err = s.disk.Mkdir(dir, id+deletingSuffix, 0o700)
	}
	if err != nil {
		return err
	}
	if err := disk.SyncNames(s.disk, dir); err != nil {
		return err
	}
	return finishDeleting(s.disk, s.path, id)
}

// Tidy deletes what a crash has left in the store at path: snapshots that were not
// finished, or not completely deleted. It does nothing if there is no store.
func Tidy(fs disk.FS, path string) error {
	gone, err := listDeleting(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}

	for _, id := range gone {
		if err := finishDeleting(fs, path, id); err != nil {
			return err
		}
	}

	entries, err := os.ReadDir(path)
	if err != nil {
		return err
	}

	for _, e := range entries {
		if !strings.HasSuffix(e.Name(), tmpSuffix) {
			continue
		}
		if err := disk.Remove(fs, filepath.Join(path, e.Name())); err != nil {
			return err
		}
	}

	return nil
}

// finishDeleting deletes the rest of a snapshot that is being deleted. The directory
// that marks it as deleted is removed last.
func finishDeleting(fs disk.FS, path, id string) error {
	if _, err := os.Lstat(filepath.Join(path, id)); err == nil {
		if err := errors.Join(disk.Remove(fs, filepath.Join(path, id)), disk.SyncDir(fs, path)); err != nil {
			return err
		}
	}
	return disk.Remove(fs, filepath.Join(path, id+deletingSuffix))
}

// listDeleting returns the IDs of the snapshots that are being deleted.
func listDeleting(path string) (ids []string, err error) {
	entries, err := os.ReadDir(path)
	for _, e := range entries {
		if id, gone := strings.CutSuffix(e.Name(), deletingSuffix); gone {
			ids = append(ids, id)
		}
	}
	return ids, err
}
