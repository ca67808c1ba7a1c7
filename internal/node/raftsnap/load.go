package raftsnap

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/hashicorp/raft"
	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/pkg/store"
)

// Load reads the state of a snapshot and checks that it belongs to the cluster.
func (s *Store) Load(m *raft.SnapshotMeta, clusterID string) (*snapshot.Contents, error) {
	_, archive, err := s.Open(m.ID)
	if err != nil {
		return nil, err
	}
	defer archive.Close()

	c, err := snapshot.Read(archive, snapshot.Limits{})
	if err == nil && (c.Manifest.Index != m.Index || c.Manifest.ClusterID != clusterID) {
		err = fmt.Errorf("the snapshot's index (%d) or cluster ID (%s) is not the expected one", c.Manifest.Index, c.Manifest.ClusterID)
	}
	return c, err
}

// LoadNewest returns the state in the newest valid snapshot, or an empty state if there is none.
// It moves damaged snapshots out of the store, because Raft would use them without validation.
// aside lists the original paths of the moved snapshots that are newer than the returned state.
//
// The parameter first is the index of the oldest log entry, or 0 if the log is empty. If there is a
// gap between the loaded state and the log, LoadNewest also tries the newer snapshots that were
// moved aside at earlier starts. They may be intact, and only have been unreadable to the version
// that ran then.
func (s *Store) LoadNewest(clusterID string, first uint64) (img *store.Image, aside []string, err error) {
	earlier, err := s.listAside()
	if err != nil {
		return nil, nil, fmt.Errorf("list snapshots: %w", err)
	}

	metas, bad, err := s.Scan()
	if err != nil {
		return nil, nil, fmt.Errorf("list snapshots: %w", err)
	}

	putAside := func(id string, why error) error {
		aside = append(aside, filepath.Join(s.path, id))
		return s.PutAside(id, why)
	}

	for _, b := range bad {
		if errors.Is(b.Err, os.ErrPermission) {
			return nil, nil, fmt.Errorf("snapshot %s: %w", b.ID, b.Err)
		}
		if err := putAside(b.ID, b.Err); err != nil {
			return nil, nil, err
		}
	}

	// load moves an unreadable snapshot aside and returns nil for it.
	load := func(m *raft.SnapshotMeta) (*store.Image, error) {
		c, err := s.Load(m, clusterID)
		switch {
		case errors.Is(err, store.ErrNewer), errors.Is(err, os.ErrPermission):
			return nil, fmt.Errorf("snapshot %s: %w", m.ID, err)
		case err != nil:
			return nil, putAside(m.ID, err)
		}
		return c.Image, nil
	}

	img = store.NewImage()
	for _, m := range metas {
		newest, err := load(m)
		if err != nil {
			return nil, nil, err
		}
		if newest != nil {
			img = newest
			break
		}
	}

	for _, id := range earlier {
		if first > 0 && first <= img.Index+1 || !newer(id, img) {
			break
		}
		m, err := s.moveBack(id)
		if err != nil {
			return nil, nil, err
		}
		if m == nil {
			continue
		}
		newest, err := load(m)
		if err != nil {
			return nil, nil, err
		}
		if newest != nil {
			s.log.Info("using a snapshot that was moved aside earlier and is readable now", "snapshot", id)
			img = newest
		}
	}

	aside = slices.DeleteFunc(aside, func(path string) bool { return !newer(filepath.Base(path), img) })
	return img, aside, nil
}

// newer reports whether snapshot id is newer than img. An unparsable ID counts as newer.
func newer(id string, img *store.Image) bool {
	index, known := indexOf(id)
	return !known || index > img.Index
}

// Verify reads every snapshot and returns the damaged ones. Raft may delete snapshots
// at the same time.
func (s *Store) Verify(clusterID string) (faults []Damaged, err error) {
	good, bad, err := s.Scan()
	if err != nil {
		return nil, err
	}

	for _, m := range good {
		if _, err := s.Load(m, clusterID); err != nil {
			bad = append(bad, Damaged{m.ID, err})
		}
	}

	for _, b := range bad {
		if _, err := os.Lstat(filepath.Join(s.path, b.ID)); err == nil {
			faults = append(faults, b)
		}
	}

	return faults, nil
}

// Reaches reports whether the newest snapshot includes the log entry at index. It does not verify the
// snapshot's content.
func (s *Store) Reaches(index uint64) (bool, error) {
	good, _, err := s.Scan()
	if err != nil || len(good) == 0 {
		return false, err
	}
	_, err = os.Lstat(filepath.Join(s.path, good[0].ID, stateFile))
	return err == nil && good[0].Index >= index, nil
}

// KeepOnly deletes all snapshots except id, including damaged ones.
func (s *Store) KeepOnly(id string) error {
	good, bad, err := s.Scan()
	if err != nil {
		return err
	}

	dir, err := disk.Open(s.path)
	if err != nil {
		return err
	}
	defer unix.Close(dir)
	var errs []error
	for _, m := range good {
		bad = append(bad, Damaged{ID: m.ID})
	}
	for _, b := range bad {
		if b.ID != id {
			errs = append(errs, s.remove(dir, filepath.Base(b.ID)))
		}
	}

	return errors.Join(errs...)
}
