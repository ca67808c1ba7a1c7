package raftlog

import (
	"bytes"

	"github.com/hashicorp/raft"
)

// NewStableStore wraps log as the store for Raft's term and vote. It makes the two writes of a
// vote crash-safe.
func NewStableStore(log raft.StableStore) raft.StableStore {
	return &voteStore{StableStore: log}
}

// voteStore makes a vote crash-safe. Raft writes a vote in two transactions: first the term, then
// the candidate. A crash between them would pair the new term with the candidate of an earlier
// vote. Raft grants a recorded vote again without comparing logs, so a candidate that lacks
// committed entries could win.
//
// voteStore reverses the order. A crash then leaves the new candidate with an older term, which is
// harmless: Raft has already written its current term, so it grants no votes in the older term.
type voteStore struct {
	raft.StableStore
	term *uint64 // term of the pending vote; only Raft's main goroutine uses it
}

// SetUint64 implements raft.StableStore.
func (s *voteStore) SetUint64(key []byte, value uint64) error {
	if bytes.Equal(key, KeyVoteTerm) {
		s.term = &value
		return nil
	}
	return s.StableStore.SetUint64(key, value)
}

// Set implements raft.StableStore.
func (s *voteStore) Set(key, value []byte) error {
	if err := s.StableStore.Set(key, value); err != nil {
		return err
	}
	if !bytes.Equal(key, KeyVote) || s.term == nil {
		return nil
	}

	term := *s.term
	s.term = nil
	return s.StableStore.SetUint64(KeyVoteTerm, term)
}
