package raftlog

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"
)

// maxFaults limits the number of problems that Check reports.
const maxFaults = 100

// Check reads every entry of raft.db, bypassing the cache, and returns the corruption it finds:
// bad checksums, gaps, decreasing terms and breaks in the checksum chain. Corruption found here
// does not stop the process. Raft may append and delete entries concurrently.
func (s *Store) Check() (faults []error, err error) {
	if err := s.usable(); err != nil {
		return nil, err
	}
	if s.tailFile != nil {
		if err := s.flushJournal(); err != nil {
			return nil, err
		}
	}

	for _, key := range raftKeys {
		if _, err := s.readValue(key); err != nil {
			faults = append(faults, err)
		}
	}

	first, last, err := s.Bounds()
	if err != nil {
		return faults, err
	}

	var before *entryLink
	for i := first; i > 0 && i <= last && len(faults) < maxFaults; i++ {
		at, err := s.link(i)
		if errors.Is(err, raft.ErrLogNotFound) { // the entry was deleted concurrently, or the log has a gap
			firstNow, lastNow, boundsErr := s.Bounds()
			switch {
			case boundsErr != nil:
				return faults, boundsErr
			case lastNow == 0 || i > lastNow: // the end of the log was truncated
				return faults, nil
			case i < firstNow: // the start of the log was compacted
				i, before = firstNow-1, nil
				continue
			}

			at, err = s.link(i)
			if errors.Is(err, raft.ErrLogNotFound) { // still missing, so this is a real gap
				err = damageError(s.path, "entry %d is missing, but the log continues to entry %d", i, lastNow)
			}
		}

		if errors.Is(err, ErrClosed) {
			return faults, err
		}

		if err == nil && before != nil && !at.follows(before) {
			// Either entry may have been replaced concurrently, so read both again.
			was, err1 := s.link(i - 1)
			now, err2 := s.link(i)
			if err1 == nil && err2 == nil && !now.follows(was) {
				err = now.fault(s.path, was)
			}
			if err2 == nil {
				at = now
			}
		}

		if err != nil {
			faults = append(faults, err)
		}
		before = at // nil if the entry is unreadable
	}

	return faults, nil
}

// The keys under which Raft stores its term and its vote.
var (
	KeyTerm     = []byte("CurrentTerm")
	KeyVoteTerm = []byte("LastVoteTerm")
	KeyVote     = []byte("LastVoteCand") // the address of the candidate

	raftKeys = [][]byte{KeyTerm, KeyVoteTerm, KeyVote}
)

// readValue reads a stable store value without stopping the process if it is corrupt. A missing
// value is not an error.
func (s *Store) readValue(key []byte) (value []byte, err error) {
	var sealed []byte
	if err := s.callBolt(func() (err error) { sealed, err = s.db.Get(key); return err }); isPanic(err) {
		return nil, err
	} else if err != nil {
		return nil, nil
	}
	value, err = openValue(key, sealed)
	if err != nil {
		return nil, damageError(s.path, "value %q: %v", key, err)
	}
	return value, nil
}

// Entry reads an entry without Raft's cache. Unlike GetLog it does not stop the process
// if the entry is damaged.
func (s *Store) Entry(index uint64) (*raft.Log, error) {
	e, _, _, err := s.read(index)
	return e, err
}

// entryLink holds the fields that chain an entry to its predecessor.
type entryLink struct {
	index, term uint64
	sum, before uint32
}

func (s *Store) link(index uint64) (*entryLink, error) {
	e, sum, before, err := s.read(index)
	if err != nil {
		return nil, err
	}
	return &entryLink{e.Index, e.Term, sum, before}, nil
}

func (l *entryLink) follows(before *entryLink) bool {
	return l.before == before.sum && l.term >= before.term
}

func (l *entryLink) fault(path string, before *entryLink) error {
	if l.term < before.term {
		return damageError(path, "entry %d has term %d, but the previous entry has term %d", l.index, l.term, before.term)
	}
	return damageError(path, "checksum chain is broken: entry %d does not follow the stored entry %d", l.index, before.index)
}

// Verify runs [Store.Check] on a log that Raft is not using yet and returns the first problem.
func (s *Store) Verify() error {
	faults, err := s.Check()
	if err != nil || len(faults) == 0 {
		return err
	}
	if len(faults) > 1 {
		return fmt.Errorf("%w (and %d more)", faults[0], len(faults)-1)
	}
	return faults[0]
}

// CheckTail compares the tail file with the last record written to it. If repair is set, it
// rewrites a file that differs.
func (s *Store) CheckTail(repair bool) (fault string, repaired bool) {
	s.writing.Lock()
	defer s.writing.Unlock()
	return s.tailFile.Check(repair)
}
