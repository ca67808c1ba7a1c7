package raftlog

import (
	"fmt"
	"sync"

	"github.com/hashicorp/raft"
)

// MinEntries is how many of the newest entries Trim keeps, whatever their size.
const MinEntries = 128

// trimStep is how many entries are deleted at once. It bounds how long an append is blocked.
const trimStep = 64

// entrySizes has the size of each entry in bytes.
type entrySizes struct {
	mu    sync.Mutex
	first uint64 // log index of each[0]; undefined if each is empty
	each  []int32
	sum   int64
}

func (l *entrySizes) add(index uint64, size int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.each) == 0 {
		l.first = index
	}
	l.each = append(l.each, int32(size))
	l.sum += int64(size)
}

// drop forgets the entries from min to max, which are at one end of the log.
func (l *entrySizes) drop(min, max uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()

	from, to := l.at(min), l.at(max+1)
	for _, size := range l.each[from:to] {
		l.sum -= int64(size)
	}
	if from > 0 {
		l.each = l.each[:from]
		return
	}

	l.first += uint64(to)
	l.each = append([]int32(nil), l.each[to:]...)
}

// at returns the position of a log index in l.each, clamped to the bounds of the slice.
func (l *entrySizes) at(index uint64) int {
	if index <= l.first {
		return 0
	}
	return int(min(index-l.first, uint64(len(l.each))))
}

// within selects the newest entries that fit into the given number of bytes, but at least
// MinEntries entries. It returns the index of the first selected entry and the total size of all
// older entries.
func (l *entrySizes) within(bytes int64) (from uint64, before int64) {
	l.mu.Lock()
	defer l.mu.Unlock()

	i := len(l.each)
	sum := int64(0)
	for ; i > 0; i-- {
		next := sum + int64(l.each[i-1])
		if next > bytes && len(l.each)-i >= MinEntries {
			break
		}
		sum = next
	}

	return l.first + uint64(i), l.sum - sum
}

// sizeOf returns the size of an entry's payload in bytes.
func sizeOf(e *raft.Log) int { return len(e.Data) + len(e.Extensions) }

// deleteLocked deletes entries at one end of the log.
func (s *Store) deleteLocked(min, max uint64) error {
	if err := s.prepareDeleteLocked(max); err != nil {
		return err
	}
	if err := s.callBolt(func() error { return s.db.DeleteRange(min, max) }); err != nil {
		return fmt.Errorf("raft log %s: delete entries %d to %d: %w", s.path, min, max, err)
	}
	s.sizes.drop(min, max)
	s.noteWrite()
	return s.forgetMembershipLocked()
}

// BytesBefore returns the total size of the old entries that [Store.Trim] could delete if a
// snapshot covered the whole log. The parameter kept is the size in bytes to which the log would be
// trimmed.
func (s *Store) BytesBefore(kept int64) int64 {
	_, before := s.sizes.within(kept)
	return before
}

// Trim deletes the oldest entries until the log fits into the given number of bytes. It never
// deletes entries after the given snapshot index, and it keeps at least [MinEntries] entries.
//
// Raft trims by entry count (TrailingLogs), which does not bound the size: a restore writes
// entries of 240 KiB. The two kinds of trimming may run concurrently.
func (s *Store) Trim(snapshot uint64, bytes int64) error {
	for {
		more, err := s.trimSome(snapshot, bytes)
		if err != nil || !more {
			return err
		}
	}
}

// trimSome deletes up to trimStep entries, and reports whether there are more to delete.
func (s *Store) trimSome(snapshot uint64, bytes int64) (more bool, err error) {
	if err := s.usable(); err != nil {
		return false, err
	}

	s.writing.Lock()
	defer s.writing.Unlock()
	first, last, err := s.Bounds()
	if err != nil || last == 0 {
		return false, err
	}

	from, _ := s.sizes.within(bytes)
	end := min(snapshot, from-1, last-1)
	if end < first {
		return false, nil
	}

	step := min(end, first+trimStep-1)
	if err := s.deleteLocked(first, step); err != nil {
		return false, s.fail(err)
	}
	return step < end, nil
}
