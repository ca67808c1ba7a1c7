package raftlog

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"
)

// Raft v1.7.3 deletes the whole log after it installed a snapshot of the leader, if the
// log calls itself monotonic (removeOldLogs). For other logs it keeps TrailingLogs
// (compactLogs), which can loop for ever: entries of a deposed leader stay in the log at
// and behind the index of the snapshot, the entries of the new leader never match them,
// and it sends the snapshot again.
//
// So this log is monotonic, and mends two faults of the deletion:
//
//   - It deletes entries that were acknowledged. An install may be late or come twice,
//     after entries behind the snapshot were stored. Without them a majority may no longer
//     hold a committed entry. So a log that continues the snapshot is kept, as in step 6
//     of figure 13 of the Raft paper. The leader asks for the entry at the index of the
//     snapshot before it sends the next one. If the log begins right behind it, the answer
//     comes from the snapshot.
//   - It leaves raft's memory of its last entry as it was. If that entry was at or behind
//     the index of the snapshot, and not the leader's, raft refuses the new leader for ever.
//     Only a new raft on the same stores reads the log again. The function stale asks the
//     node for one.

// SnapshotMark identifies a snapshot: raft's id of it, and the index and term of the last
// entry in it. The zero value stands for no snapshot.
type SnapshotMark struct {
	ID          string
	Index, Term uint64
}

// FollowSnapshots ties the log to raft's snapshots. It must be called before the log is given to
// raft, after damaged snapshots were put aside.
//
// stale is called when raft has to be restarted on the same stores. It runs in a
// goroutine of raft and must not block or restart raft itself.
func (s *Store) FollowSnapshots(snaps raft.SnapshotStore, stale func()) error {
	s.stale, s.snaps = stale, snaps
	return s.BeginBehindSnapshot()
}

// NewestSnapshot returns the newest of the snapshots that the log follows.
func (s *Store) NewestSnapshot() (SnapshotMark, error) {
	list, err := s.snaps.List() // the newest first
	if err != nil {
		return SnapshotMark{}, fmt.Errorf("raft log %s: list snapshots: %w", s.path, err)
	}
	if len(list) == 0 {
		return SnapshotMark{}, nil
	}
	return SnapshotMark{list[0].ID, list[0].Index, list[0].Term}, nil
}

// BeginBehindSnapshot deletes a log that ends before the newest snapshot. It must be called
// before each start of raft.
//
// A crash or a shutdown between the install of a snapshot and the deletion of the log
// leaves such a log. Raft continues behind the snapshot, which would leave a gap. The
// deleted entries are in the snapshot or were never committed.
func (s *Store) BeginBehindSnapshot() error {
	s.writing.Lock()
	defer s.writing.Unlock()

	mark, err := s.NewestSnapshot()
	s.begins.Store(&mark)
	if err != nil {
		return err
	}

	first, last, err := s.Bounds()
	if err != nil || first == 0 || last >= mark.Index {
		return err
	}
	if err := s.shortenLocked(first, last); err != nil {
		return err
	}
	return s.deleteLocked(first, last)
}

// SnapshotRewritten must be called after the node wrote a snapshot without raft. A new
// snapshot of the index behind which the log begins is then not taken for an install.
func (s *Store) SnapshotRewritten() error {
	s.writing.Lock()
	defer s.writing.Unlock()
	mark, err := s.NewestSnapshot()
	if err == nil && mark.Index == s.begins.Load().Index {
		s.begins.Store(&mark)
	}
	return err
}

// IsMonotonic tells raft that the log has no gaps.
func (s *Store) IsMonotonic() bool { return true }

// DeleteRange deletes the entries from min to max, both included. It deletes nothing if
// that is the whole log after the install of a snapshot that the log continues, and it
// keeps the last entry of the newest snapshot if later entries remain.
func (s *Store) DeleteRange(min, max uint64) error {
	if err := s.usable(); err != nil {
		return err
	}

	_, last, err := s.Bounds()
	if err != nil {
		return s.fail(err)
	}

	// Compaction keeps the last entry of the snapshot. If all later entries turn out to be
	// uncommitted, the next leader asks for that entry. Without it, this node would reject
	// every append, and the leader would send an older snapshot over and over.
	if max < last && s.snaps != nil {
		mark, err := s.NewestSnapshot()
		if err != nil {
			return s.fail(err)
		}
		if max == mark.Index {
			max--
		}
		if max < min {
			return nil
		}
	}

	// The beginning of the log is deleted in steps, so that appends need not wait for all
	// of it.
	for ; max < last && max-min >= trimStep; min += trimStep {
		if err := s.deleteRange(min, min+trimStep-1); err != nil {
			return err
		}
	}

	return s.deleteRange(min, max)
}

func (s *Store) deleteRange(min, max uint64) error {
	if err := s.usable(); err != nil {
		return err
	}

	s.writing.Lock()
	defer s.writing.Unlock()
	keep, stale, err := s.judgeDeletionLocked(min, max)
	if err != nil {
		return s.fail(err)
	}
	if keep {
		return s.checkKeptMembershipLocked()
	}

	if err := s.shortenLocked(min, max); err != nil {
		return s.fail(err)
	}
	if err := s.deleteLocked(min, max); err != nil {
		return s.fail(err)
	}
	if stale {
		s.stale()
	}
	return nil
}

// shortenLocked writes to the file tail that the log is about to end earlier. The entry
// that the file names must be in the log after every crash.
func (s *Store) shortenLocked(min, max uint64) error {
	first, last, err := s.Bounds()
	if err != nil || last == 0 || max < last || min > last {
		return err
	}

	var tail tailRecord
	if min > first {
		tail, err = s.tailAt(min - 1)
		if err != nil {
			return err
		}
	}
	if err := errors.Join(s.tailFile.Write(tail), s.tailFile.Sync()); err != nil {
		return err
	}

	s.tail = tail
	return nil
}

// judgeDeletionLocked decides about a deletion of the whole log: whether to keep the log
// instead, and whether raft's memory is stale after the deletion. Both are false for other
// deletions.
//
// Raft deletes the whole log after an install, in RecoverCluster (which puts all of it
// into a snapshot before), and when the entries of a new leader differ from the first one
// on.
func (s *Store) judgeDeletionLocked(min, max uint64) (keep, stale bool, err error) {
	if s.snaps == nil {
		return false, false, nil
	}

	first, last, err := s.Bounds()
	if err != nil || first == 0 || first < min || max < last {
		return false, false, err
	}

	mark, err := s.NewestSnapshot()
	if err != nil {
		return false, false, err
	}

	installed := mark.ID != s.begins.Load().ID
	s.begins.Store(&mark)

	if last < mark.Index || mark.Index == 0 {
		return false, false, nil // raft takes the snapshot's last entry for its own
	}
	if first > mark.Index {
		// All of it was stored behind this snapshot. A second install of the snapshot must
		// not delete it, but entries of a new leader may replace it.
		return installed, false, nil
	}

	var at raft.Log
	err = s.GetLog(mark.Index, &at)
	if errors.Is(err, raft.ErrLogNotFound) || err == nil && at.Term != mark.Term {
		return false, true, nil // a deposed leader's entries, or a gap made by an older store
	}
	if err != nil {
		return false, false, err
	}
	return last > mark.Index, false, nil
}

// snapshotEntry returns the last entry of the snapshot if the log begins right behind it.
// The entry has no data, since raft asks for its term only.
//
// A leader never sends this entry on, because it first asks for the entry before it, which
// is not there. Nothing stands before the entry at index 1, so that one is not returned.
func (s *Store) snapshotEntry(index uint64, out *raft.Log) error {
	mark := s.begins.Load()
	if index != mark.Index || index <= 1 {
		return raft.ErrLogNotFound
	}

	first, err := s.FirstIndex()
	if err != nil {
		return err
	}
	if first != index+1 {
		return raft.ErrLogNotFound
	}

	*out = raft.Log{Index: index, Term: mark.Term, Type: raft.LogNoop}
	return nil
}

// checkContinuesLocked refuses entries that would leave a gap. Raft itself would notice a
// gap only when it reads there.
func (s *Store) checkContinuesLocked(entries []*raft.Log) error {
	_, last, err := s.Bounds()
	if err != nil {
		return err
	}
	if last == 0 {
		if s.snaps == nil {
			last = entries[0].Index - 1
		} else {
			// The log is not told of an install while it is empty.
			mark, err := s.NewestSnapshot()
			if err != nil {
				return err
			}
			s.begins.Store(&mark)
			last = mark.Index
		}
	}

	for _, e := range entries {
		if e.Index != last+1 {
			return fmt.Errorf("raft log %s: entry %d cannot follow entry %d: %w", s.path, e.Index, last, errGap)
		}
		last++
	}

	return nil
}

// Bounds returns the indexes of the oldest and the newest entry, 0 if there is none.
func (s *Store) Bounds() (first, last uint64, err error) {
	first, err = s.FirstIndex()
	if err == nil {
		last, err = s.LastIndex()
	}
	if err != nil {
		err = fmt.Errorf("raft log %s: read its ends: %w", s.path, err)
	}
	return first, last, err
}
