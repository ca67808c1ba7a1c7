package raftlog

import (
	"fmt"
	"slices"
	"sync"

	"github.com/hashicorp/raft"
)

// newest holds the entries, with checksums, that are in the journal but not yet in raft.db.
type newest struct {
	mu      sync.RWMutex
	entries []*raft.Log
	bytes   int // total size of the entries
}

// get returns the entry at index, or nil.
func (n *newest) get(index uint64) *raft.Log {
	n.mu.RLock()
	defer n.mu.RUnlock()
	if len(n.entries) == 0 || index < n.entries[0].Index || index > n.entries[len(n.entries)-1].Index {
		return nil
	}
	return n.entries[index-n.entries[0].Index]
}

// Unmoved returns an upper bound on the bytes that raft.db will write when the journal is flushed:
// the pages of the journaled entries and a few preceding pages.
func (s *Store) Unmoved() uint64 {
	s.newest.mu.RLock()
	defer s.newest.mu.RUnlock()
	if len(s.newest.entries) == 0 {
		return 0
	}
	return 2*uint64(s.newest.bytes) + 8*uint64(s.page)
}

// first returns the index of the oldest entry, or 0 if there is none.
func (n *newest) first() uint64 {
	n.mu.RLock()
	defer n.mu.RUnlock()
	if len(n.entries) == 0 {
		return 0
	}
	return n.entries[0].Index
}

// last returns the index of the newest entry, or 0 if there is none.
func (n *newest) last() uint64 {
	n.mu.RLock()
	defer n.mu.RUnlock()
	if len(n.entries) == 0 {
		return 0
	}
	return n.entries[len(n.entries)-1].Index
}

func (n *newest) add(entries []*raft.Log) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.entries = append(n.entries, entries...)
	for _, e := range entries {
		n.bytes += sizeOf(e)
	}
}

// drop removes the oldest count entries, which must be in raft.db.
func (n *newest) drop(count int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, e := range n.entries[:count] {
		n.bytes -= sizeOf(e)
	}
	n.entries = append([]*raft.Log(nil), n.entries[count:]...)
}

// appendLocked writes entries durably to the journal, or directly to raft.db if they do not fit
// into half of the journal.
func (s *Store) appendLocked(entries []*raft.Log) error {
	fits, err := s.journal.append(entries)
	if !fits {
		if err := s.switchHalfLocked(); err != nil {
			return err
		}
		fits, err = s.journal.append(entries)
	}
	if err != nil {
		return err
	}
	if !fits {
		return s.flushJournalLocked(entries...)
	}
	s.newest.add(entries)
	return nil
}

// switchHalfLocked switches to the other half of the journal and flushes the entries of the full
// half to raft.db in the background.
func (s *Store) switchHalfLocked() error {
	s.moving.Wait()
	if err := s.usable(); err != nil {
		return err
	}
	s.journal.switchHalf()
	entries := s.newest.entries
	s.moving.Go(func() {
		if err := s.move(entries, len(entries)); err != nil {
			s.fail(fmt.Errorf("raft log %s: %w", s.path, err))
		}
	})
	return nil
}

// move writes entries to raft.db. journaled is the number of entries, at the start of the slice,
// that came from the journal.
func (s *Store) move(entries []*raft.Log, journaled int) error {
	if len(entries) == 0 {
		return nil
	}
	if err := s.callBolt(func() error { return s.db.StoreLogs(entries) }); err != nil {
		return fmt.Errorf("write entries %d to %d: %w", entries[0].Index, entries[len(entries)-1].Index, err)
	}
	s.newest.drop(journaled) // drop them only now, so that readers find each entry in memory or in raft.db
	s.noteWrite()
	return nil
}

// flushJournal writes all journaled entries to raft.db.
func (s *Store) flushJournal() error {
	s.writing.Lock()
	defer s.writing.Unlock()
	if err := s.usable(); err != nil {
		return err
	}
	if err := s.flushJournalLocked(); err != nil {
		return s.fail(fmt.Errorf("raft log %s: %w", s.path, err))
	}
	return nil
}

// flushJournalLocked writes all journaled entries to raft.db, followed by the entries passed as
// arguments.
func (s *Store) flushJournalLocked(more ...*raft.Log) error {
	s.moving.Wait()
	if err := s.failed.Load(); err != nil {
		return *err
	}
	return s.move(slices.Concat(s.newest.entries, more), len(s.newest.entries))
}

// prepareDeleteLocked prepares for the deletion of entries up to index max. It ensures that those
// entries are in raft.db, and that a restart cannot restore deleted entries from the journal. As
// long as the journal has entries, raft.db keeps at least one entry, so that the next start can
// recognize obsolete journal entries.
func (s *Store) prepareDeleteLocked(max uint64) error {
	_, last, err := s.Bounds()
	if err != nil {
		return err
	}
	if first := s.newest.first(); first > 0 && first <= max+1 {
		err = s.flushJournalLocked()
	}
	if err == nil && max >= last {
		err = s.journal.clear()
	}
	return err
}

// recoverJournal loads the entries that a crash left in the journal. The parameter last is the
// index of the last entry in raft.db. Entries up to that index are skipped.
func (s *Store) recoverJournal(last uint64) error {
	entries, err := s.journal.read(last)
	if err != nil {
		return err
	}
	for len(entries) > 0 && entries[0].Index <= last {
		entries = entries[1:]
	}
	if len(entries) == 0 {
		return nil
	}

	var sum uint32
	if last > 0 {
		end, err := s.tailAt(last)
		if err != nil {
			return err
		}
		sum = end.Sum
	}
	for i, e := range entries {
		entry := *e
		own, before, whole := takeChecksum(&entry)
		hasPrevious := last > 0 || i > 0
		if !whole || (hasPrevious && (e.Index != last+1 || before != sum)) {
			return damageError(s.journal.path, "entry %d does not follow entry %d", e.Index, last)
		}
		last, sum = e.Index, own
		s.sizes.add(e.Index, sizeOf(e))
	}
	s.newest.add(entries)
	return nil
}
