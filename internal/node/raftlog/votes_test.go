package raftlog

import (
	"os"
	"path/filepath"
	"strconv"
	"testing"
)

// A vote's term and candidate are stored atomically. Otherwise a crash could give the
// previous candidate a vote in the new term.
func TestVoteIsStoredAtomically(t *testing.T) {
	base := t.TempDir()
	path := filepath.Join(base, "raft.db")
	s, _ := testLog(t, path)

	var left []string // a copy of the log after each transaction, as a kill leaves it
	s.OnWrite(func() {
		dir := filepath.Join(base, strconv.Itoa(len(left)))
		if err := os.Mkdir(dir, 0o700); err != nil {
			t.Error(err)
		}
		for _, name := range []string{"raft.db", "tail"} {
			b, err := os.ReadFile(filepath.Join(base, name))
			if err == nil {
				err = os.WriteFile(filepath.Join(dir, name), b, 0o600)
			}
			if err != nil {
				t.Error(err)
			}
		}
		left = append(left, filepath.Join(dir, "raft.db"))
	})

	stable := NewStableStore(s)
	votes := map[uint64]string{3: "a", 5: "b", 6: "a"}
	for _, term := range []uint64{3, 5, 6} { // store the term and the vote in the same order as Raft does
		if err := stable.SetUint64(KeyTerm, term); err != nil {
			t.Fatal(err)
		}
		if err := stable.SetUint64(KeyVoteTerm, term); err != nil {
			t.Fatal(err)
		}
		if err := stable.Set(KeyVote, []byte(votes[term])); err != nil {
			t.Fatal(err)
		}
	}

	seen := map[string]bool{}
	for _, path := range left {
		s, _ := testLog(t, path)
		now, err := s.GetUint64(KeyTerm)
		if err != nil {
			t.Fatal(err)
		}
		voted, err := s.GetUint64(KeyVoteTerm)
		if err != nil || voted < now {
			continue // no vote in this term yet
		}
		to, err := s.Get(KeyVote)
		if err != nil || string(to) != votes[now] {
			t.Errorf("in term %d it has voted for %q, %v; it was asked by %q", now, to, err, votes[now])
		}
		seen[string(to)] = true
	}
	if len(seen) != 2 {
		t.Errorf("votes were seen for %v", seen)
	}
}
