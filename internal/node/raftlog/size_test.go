package raftlog

import (
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"
)

// sized returns entries of the given size.
func sized(from, to uint64, bytes int) []*raft.Log {
	all := entries(from, to, 1)
	for _, e := range all {
		e.Data = make([]byte, bytes)
	}
	return all
}

func TestTrimLimitsTheLogSize(t *testing.T) {
	for _, c := range []struct {
		fact     string
		held     [][]*raft.Log
		snapshot uint64
		bytes    int64
		first    uint64 // first index after Trim
	}{
		{"keeps the newest entries within the limit", [][]*raft.Log{sized(1, 1000, 1000)}, 1000, 300_000, 704},
		{"keeps MinEntries regardless of size", [][]*raft.Log{sized(1, 1000, 1000)}, 1000, 5000, 1000 - MinEntries + 1},
		{"keeps entries after the snapshot", [][]*raft.Log{sized(1, 1000, 1000)}, 400, 5000, 401},
		{"keeps everything without a snapshot", [][]*raft.Log{sized(1, 1000, 1000)}, 0, 5000, 1},
		{"keeps a short log", [][]*raft.Log{sized(1, MinEntries, 1000)}, 1000, 0, 1},
		{"drops large old entries", [][]*raft.Log{sized(1, 300, 20_000), sized(301, 700, 10)}, 700, 100_000, 297},
		{"a log that begins later", [][]*raft.Log{sized(501, 900, 1000)}, 900, 200_000, 703},
		{"a snapshot before its beginning", [][]*raft.Log{sized(501, 900, 1000)}, 500, 200_000, 501},
	} {
		t.Run(c.fact, func(t *testing.T) {
			s, st := testLog(t, filepath.Join(t.TempDir(), "raft.db"))
			for _, part := range c.held {
				if err := s.StoreLogs(part); err != nil {
					t.Fatal(err)
				}
			}
			if err := s.Trim(c.snapshot, c.bytes); err != nil {
				t.Fatal(err)
			}
			last := c.held[len(c.held)-1]
			wantEnds(t, s, c.first, last[len(last)-1].Index)
			counted := s.sizes.sum
			if err := s.Close(); err != nil {
				t.Fatal(err)
			}
			again, _ := testLog(t, s.path)
			if err := again.Verify(); err != nil {
				t.Error(err)
			}
			// On disk, each entry also has a header and a checksum.
			if got, most := again.sizes.sum, counted+int64(len(again.sizes.each)*100); got < counted || got > most {
				t.Errorf("opened again it has %d bytes, before %d", got, counted)
			}
			if again.sizes.first != c.first || len(again.sizes.each) != len(s.sizes.each) {
				t.Errorf("opened again it counts %d from %d, before %d from %d", len(again.sizes.each), again.sizes.first, len(s.sizes.each), s.sizes.first)
			}
			if len(st.errs) > 0 {
				t.Errorf("it stopped: %v", st.errs)
			}
		})
	}
}

func TestLogSizeTracksAppendsAndDeletions(t *testing.T) {
	s, _ := testLog(t, filepath.Join(t.TempDir(), "raft.db"))
	want := func(what string, entries int) {
		t.Helper()
		if got := len(s.sizes.each); got != entries {
			t.Fatalf("%s: %d entries are counted, want %d", what, got, entries)
		}
		if got, each := s.sizes.sum, int64(1000+sumSize); got != each*int64(entries) {
			t.Errorf("%s: %d bytes, want %d", what, got, each*int64(entries))
		}
	}
	for _, step := range []struct {
		what  string
		do    func() error
		count int
	}{
		{"stored", func() error { return s.StoreLogs(sized(1, 50, 1000)) }, 50},
		{"the beginning deleted", func() error { return s.DeleteRange(1, 10) }, 40},
		{"the end deleted", func() error { return s.DeleteRange(41, 50) }, 30},
		{"stored again", func() error { return s.StoreLogs(sized(41, 60, 1000)) }, 50},
		{"all of it deleted", func() error { return s.DeleteRange(11, 60) }, 0},
		{"restarted from empty", func() error { return s.StoreLogs(sized(61, 61, 1000)) }, 1},
	} {
		if err := step.do(); err != nil {
			t.Fatalf("%s: %v", step.what, err)
		}
		want(step.what, step.count)
	}
}
