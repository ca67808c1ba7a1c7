package raftlog

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"
)

// After installing a snapshot from the leader, raft v1.7.3 deletes the whole log if the store is
// monotonic (removeOldLogs). Otherwise it keeps TrailingLogs entries (compactLogs), which can loop
// forever: a deposed leader's entries remain at and after the snapshot index, the new leader's
// entries never match them, and the leader sends the snapshot again.
//
// This store is therefore monotonic, and works around two bugs in that deletion:
//
//   - It deletes acknowledged entries. A snapshot may arrive late or twice, after later entries
//     were stored. Without those, a committed entry may no longer be on a majority. So a log that
//     continues the snapshot is kept, as in step 6 of figure 13 of the Raft paper. The leader
//     checks the entry at the snapshot index before it sends the next entry. If the log starts
//     right after that index, the snapshot supplies the term.
//   - It does not reset Raft's cached last entry. If that entry was at or after the snapshot index
//     and conflicts with the leader's, Raft rejects the new leader forever. Only a new Raft
//     instance rereads the log, so the store calls stale to request a restart.

// SnapshotMark identifies a snapshot by the index and term of its last entry. The zero value means
// no snapshot.
type SnapshotMark struct{ Index, Term uint64 }

// FollowSnapshots connects the log to the snapshot store. It must be called after damaged
// snapshots have been moved aside and before the log is passed to Raft.
//
// The function stale is called when Raft must be restarted on the same stores. It runs on a Raft
// goroutine and must not block or restart Raft itself.
func (s *Store) FollowSnapshots(snaps raft.SnapshotStore, stale func()) error {
	s.stale, s.snaps = stale, snaps
	return s.BeginBehindSnapshot()
}

// NewestSnapshot returns the newest snapshot in the store given to [Store.FollowSnapshots].
func (s *Store) NewestSnapshot() (SnapshotMark, error) {
	list, err := s.snaps.List() // the newest first
	if err != nil {
		return SnapshotMark{}, fmt.Errorf("raft log %s: list snapshots: %w", s.path, err)
	}
	if len(list) == 0 {
		return SnapshotMark{}, nil
	}
	return SnapshotMark{list[0].Index, list[0].Term}, nil
}

// BeginBehindSnapshot deletes the log if it ends before the newest snapshot, or has another entry
// at the snapshot's index. It must be called before each start of Raft.
//
// Such a log is left behind if the node stops after installing a snapshot and before deleting the
// log. Raft would leave a gap in a short log, and reject the leader's entries after a conflicting one.
// The deletion is safe, because the entries are either in the snapshot or were never committed.
func (s *Store) BeginBehindSnapshot() error {
	s.writing.Lock()
	defer s.writing.Unlock()

	mark, err := s.NewestSnapshot()
	s.begins.Store(&mark)
	if err != nil {
		return err
	}

	first, last, err := s.Bounds()
	if err != nil || first == 0 || first > mark.Index {
		return err
	}
	if last >= mark.Index {
		var at raft.Log
		if err := s.GetLog(mark.Index, &at); err != nil || at.Term == mark.Term {
			return err
		}
	}
	if err := s.shortenLocked(first, last); err != nil {
		return err
	}
	return s.deleteLocked(first, last)
}

// IsMonotonic tells Raft that the log has no gaps.
func (s *Store) IsMonotonic() bool { return true }

// DeleteRange deletes the entries from min to max, inclusive, with two exceptions. When Raft asks
// to delete the whole log, and the log continues the newest snapshot, it is kept until an append
// replaces it. When Raft compacts the log, the last entry of the newest snapshot is kept if later
// entries remain.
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

	// Delete a prefix of the log in steps, so that appends are not blocked for long.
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
	keep, stale, err := s.classifyDeletionLocked(min, max)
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

// shortenLocked updates the tail file before the end of the log is deleted. The entry named in
// the tail file must exist in the log after any crash.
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

// classifyDeletionLocked examines a request to delete the whole log. keep is true if the deletion
// must be skipped. stale is true if the deletion invalidates Raft's cached last entry. Both are
// false for partial deletions.
//
// Raft deletes the whole log after installing a snapshot, in RecoverCluster (which first writes a
// snapshot of it), and when a new leader's entries conflict with the very first entry.
func (s *Store) classifyDeletionLocked(min, max uint64) (keep, stale bool, err error) {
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

	s.begins.Store(&mark)

	if last < mark.Index || mark.Index == 0 {
		return false, false, nil // Raft continues from the snapshot's last entry
	}
	if first > mark.Index {
		// The whole log comes after this snapshot. Either Raft has installed the snapshot again, and the log
		// must stay, or a new leader's entries are about to replace it. Only the next append shows which.
		s.replaceable = first
		return true, false, nil
	}

	var at raft.Log
	err = s.GetLog(mark.Index, &at)
	if errors.Is(err, raft.ErrLogNotFound) || (err == nil && at.Term != mark.Term) {
		return false, true, nil // the log has a deposed leader's entries, or a gap left by an earlier version
	}
	if err != nil {
		return false, false, err
	}
	return last > mark.Index, false, nil
}

// replaceLocked carries out a deletion of the whole log that was postponed, if the next append begins at
// the log's first index.
func (s *Store) replaceLocked(next uint64) error {
	first := s.replaceable
	s.replaceable = 0
	if first == 0 || next != first {
		return nil
	}

	last, err := s.LastIndex()
	if err != nil {
		return err
	}
	if err := s.shortenLocked(first, last); err != nil {
		return err
	}
	return s.deleteLocked(first, last)
}

// snapshotEntry synthesizes the snapshot's last entry if the log starts right after it. The entry
// has no data, because Raft only needs its term.
//
// A leader never replicates this entry, because it first reads the preceding entry, which is
// missing. Index 1 has no preceding entry, so it is never synthesized.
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

// checkContinuesLocked rejects entries that would leave a gap. Raft would only notice the gap
// when reading it.
func (s *Store) checkContinuesLocked(entries []*raft.Log) error {
	_, last, err := s.Bounds()
	if err != nil {
		return err
	}
	if last == 0 {
		if s.snaps == nil {
			last = entries[0].Index - 1
		} else {
			// While the log is empty, Raft can install a snapshot without calling this store, so look up
			// the newest snapshot.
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
		err = fmt.Errorf("raft log %s: read first and last index: %w", s.path, err)
	}
	return first, last, err
}
