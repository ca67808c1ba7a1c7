package raftlog

import (
	"errors"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// fakeSnapshots is a raft.SnapshotStore that implements only List.
type fakeSnapshots struct {
	raft.SnapshotStore
	list []*raft.SnapshotMeta
	err  error
}

func (f *fakeSnapshots) List() ([]*raft.SnapshotMeta, error) { return f.list, f.err }

// install adds a snapshot as the newest one.
func (f *fakeSnapshots) install(id string, index, term uint64) {
	f.list = append([]*raft.SnapshotMeta{{ID: id, Index: index, Term: term}}, f.list...)
}

func TestDeleteRangeOfTheWholeLog(t *testing.T) {
	concat := func(parts ...[]*raft.Log) (all []*raft.Log) {
		for _, p := range parts {
			all = append(all, p...)
		}
		return all
	}
	for _, c := range []struct {
		fact        string
		held        []*raft.Log
		before      uint64 // index of an existing snapshot, in term 3
		index, term uint64 // the snapshot installed next; index 0 means none
		kept, stale bool
	}{
		{"no snapshot: a new leader's entries replace all", entries(1, 5, 1), 0, 0, 0, false, false},
		{"the snapshot is ahead of the log", entries(1, 30, 3), 0, 40, 3, false, false},
		{"the snapshot is ahead of a deposed leader's log", entries(1, 30, 2), 0, 40, 3, false, false},
		{"the snapshot ends where the log does", entries(1, 40, 3), 0, 40, 3, false, false},
		{"a deposed leader's entry is at the snapshot's index", entries(1, 40, 2), 0, 40, 3, false, true},
		{"a deposed leader's entries continue after the snapshot", entries(1, 60, 2), 0, 40, 3, false, true},
		{"a deposed leader's entries start before the snapshot's index", concat(entries(1, 35, 1), entries(36, 60, 2)), 0, 40, 3, false, true},
		{"the log continues from the snapshot", entries(1, 60, 3), 0, 40, 3, true, false},
		{"the log continues in a later term", concat(entries(1, 40, 3), entries(41, 60, 4)), 0, 40, 3, true, false},
		{"a compacted log continues from the snapshot", entries(40, 60, 3), 0, 40, 3, true, false},
		{"the same snapshot is installed again", entries(41, 60, 3), 40, 40, 3, true, false},
		{"a newer snapshot is installed", entries(41, 45, 3), 40, 50, 3, false, false},
	} {
		t.Run(c.fact, func(t *testing.T) {
			s, st := testLog(t, filepath.Join(t.TempDir(), "raft.db"))
			snaps := new(fakeSnapshots)
			if c.before != 0 {
				snaps.install("first", c.before, 3)
			}
			if err := s.StoreLogs(c.held); err != nil {
				t.Fatal(err)
			}
			stale := 0
			if err := s.FollowSnapshots(snaps, func() { stale++ }); err != nil {
				t.Fatal(err)
			}
			if c.index != 0 {
				snaps.install("second", c.index, c.term)
			}
			first, last := c.held[0].Index, c.held[len(c.held)-1].Index
			if err := s.DeleteRange(first, last); err != nil {
				t.Fatal(err)
			}
			if c.kept {
				wantEnds(t, s, first, last)
			} else {
				wantEnds(t, s, 0, 0)
			}
			if (stale == 1) != c.stale || stale > 1 {
				t.Errorf("raft was called stale %d times, want %v", stale, c.stale)
			}
			// Raft then appends after the last index that the stores report.
			next := max(c.before, c.index) + 1
			if c.kept {
				next = last + 1
			}
			if err := s.StoreLogs(entries(next, next+1, 5)); err != nil {
				t.Errorf("the next append: %v", err)
			}
			if len(st.errs) != 0 {
				t.Errorf("it stopped: %v", st.errs)
			}
		})
	}
}

// Raft deletes a log that follows the snapshot in two cases, and the snapshots do not tell them apart.
// The node may have taken another one of the same index, and a duplicate may be listed after the first
// copy if the clock was set back.
func TestLogAfterTheSnapshotIsDeletedOnlyForItsReplacement(t *testing.T) {
	for _, tt := range []struct {
		name        string
		newSnapshot bool
		next        uint64
	}{
		{"a duplicate snapshot is listed first", true, 61},
		{"a duplicate snapshot is listed second", false, 61},
		{"a new leader replaces the entries", false, 41},
		{"a new leader replaces them after the node's own snapshot", true, 41},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s, stops := testLog(t, filepath.Join(t.TempDir(), "raft.db"))
			snaps := new(fakeSnapshots)
			snaps.install("first", 40, 3)
			require.NoError(t, s.FollowSnapshots(snaps, func() { t.Error("Raft is restarted") }))
			require.NoError(t, s.StoreLogs(entries(41, 60, 3)))
			if tt.newSnapshot {
				snaps.install("second", 40, 3)
			}

			require.NoError(t, s.DeleteRange(41, 60))
			next := entries(tt.next, tt.next+1, 5)
			require.NoError(t, s.StoreLogs(next))
			want := append(entries(41, 60, 3)[:tt.next-41], next...)
			wantEntries(t, s, want)
			assert.Empty(t, stops.errs)

			restarted, _ := testLog(t, copyKilled(t, s, shortDir(t)))
			wantEntries(t, restarted, want)
			assert.ErrorIs(t, s.StoreLogs(entries(41, 41, 6)), errGap, "replacing entries without a deletion")
		})
	}
}

func TestDeleteRangeOfPartOfTheLog(t *testing.T) {
	s, _ := testLog(t, filepath.Join(t.TempDir(), "raft.db"))
	snaps := new(fakeSnapshots)
	if err := s.StoreLogs(entries(1, 60, 3)); err != nil {
		t.Fatal(err)
	}
	if err := s.FollowSnapshots(snaps, func() { t.Error("raft is called stale") }); err != nil {
		t.Fatal(err)
	}
	snaps.install("own", 40, 3)
	for _, c := range []struct{ min, max, first, last uint64 }{
		{1, 20, 21, 60},  // delete the start of the log, as compaction does
		{55, 60, 21, 54}, // delete the end of the log, as a new leader does
	} {
		if err := s.DeleteRange(c.min, c.max); err != nil {
			t.Fatal(err)
		}
		wantEnds(t, s, c.first, c.last)
	}
}

// A deposed leader compacts its log up to its own snapshot, so that only uncommitted entries
// remain. The next leader must be able to match the snapshot's last entry and replace them.
func TestCompactionKeepsTheLastEntryOfTheSnapshot(t *testing.T) {
	s, _ := testLog(t, filepath.Join(t.TempDir(), "raft.db"))
	snaps := new(fakeSnapshots)
	if err := s.StoreLogs(entries(1, 44, 3)); err != nil {
		t.Fatal(err)
	}
	if err := s.FollowSnapshots(snaps, func() { t.Error("raft is called stale") }); err != nil {
		t.Fatal(err)
	}
	snaps.install("own", 40, 3)
	for _, first := range []uint64{1, 40} {
		if err := s.DeleteRange(first, 40); err != nil {
			t.Fatal(err)
		}
	}

	var previous raft.Log
	if err := s.GetLog(40, &previous); err != nil || previous.Term != 3 {
		t.Errorf("entry 40: term %d, %v; want term 3", previous.Term, err)
	}
	if err := errors.Join(s.DeleteRange(41, 44), s.StoreLogs(entries(41, 42, 4))); err != nil {
		t.Fatal(err)
	}
	wantEnds(t, s, 40, 42)
}

// A leader that continues from its snapshot needs the term at the snapshot's index.
// That entry is not in the log after a snapshot was installed.
func TestGetLogFallsBackToTheSnapshotsLastEntry(t *testing.T) {
	for _, c := range []struct {
		fact  string
		snap  uint64
		held  []*raft.Log
		asked uint64
		term  uint64 // 0: not found
	}{
		{"right before the log", 40, entries(41, 45, 4), 40, 3},
		{"before the snapshot's index", 40, entries(41, 45, 4), 39, 0},
		{"an empty log", 40, nil, 40, 0},
		{"the log has the entry", 40, entries(38, 45, 3), 40, 3},
		{"the log was compacted past the snapshot", 40, entries(43, 45, 4), 40, 0},
		{"entry 1 is never synthesized", 1, entries(2, 5, 4), 1, 0},
	} {
		t.Run(c.fact, func(t *testing.T) {
			s, st := testLog(t, filepath.Join(t.TempDir(), "raft.db"))
			if err := s.StoreLogs(c.held); err != nil {
				t.Fatal(err)
			}
			snaps := new(fakeSnapshots)
			snaps.install("s", c.snap, 3)
			if err := s.FollowSnapshots(snaps, func() {}); err != nil {
				t.Fatal(err)
			}
			var got raft.Log
			err := s.GetLog(c.asked, &got)
			if c.term == 0 {
				if err != raft.ErrLogNotFound {
					t.Errorf("entry %+v, error %v, want %v", got, err, raft.ErrLogNotFound)
				}
				return
			}
			require.NoError(t, err)
			assert.Equal(t, c.asked, got.Index, "Index")
			assert.Equal(t, c.term, got.Term, "Term")
			assert.Equal(t, c.asked < c.held[0].Index, got.Type == raft.LogNoop, "the entry is synthesized")
			if len(st.errs) != 0 {
				t.Errorf("it stopped: %v", st.errs)
			}
		})
	}
}

func TestEmptyLogMustStartRightAfterTheSnapshot(t *testing.T) {
	for _, c := range []struct {
		fact        string
		snap, first uint64
		ok          bool
	}{
		{"a new node begins at 1", 0, 1, true},
		{"a new node begins later", 0, 2, false},
		{"right after an installed snapshot", 40, 41, true},
		{"a gap after an installed snapshot", 40, 42, false},
		{"inside an installed snapshot", 40, 40, false},
	} {
		t.Run(c.fact, func(t *testing.T) {
			s, st := testLog(t, filepath.Join(t.TempDir(), "raft.db"))
			snaps := new(fakeSnapshots)
			if err := s.FollowSnapshots(snaps, func() {}); err != nil {
				t.Fatal(err)
			}
			if c.snap != 0 {
				snaps.install("s", c.snap, 3) // raft deletes nothing from an empty log
			}
			err := s.StoreLogs(entries(c.first, c.first, 4))
			if c.ok {
				assert.NoError(t, err)
				assert.Empty(t, st.errs, "errors that stopped the node")
			} else {
				assert.ErrorIs(t, err, errGap)
				assert.Len(t, st.errs, 1, "errors that stopped the node")
			}
		})
	}
}

// A process killed after installing a snapshot, but before Raft deleted the log, must
// be able to continue from the snapshot.
func TestLogBehindTheSnapshotIsDeletedAtStart(t *testing.T) {
	for _, c := range []struct {
		last, snap, term uint64 // the log's entries are of term 3
		kept             bool
	}{{39, 40, 3, false}, {40, 40, 3, true}, {41, 40, 3, true}, {5, 0, 0, true}, {40, 40, 4, false}, {60, 40, 4, false}} {
		s, _ := testLog(t, filepath.Join(t.TempDir(), "raft.db"))
		if err := s.StoreLogs(entries(1, c.last, 3)); err != nil {
			t.Fatal(err)
		}
		snaps := new(fakeSnapshots)
		if c.snap != 0 {
			snaps.install("s", c.snap, c.term)
		}
		if err := s.FollowSnapshots(snaps, func() { t.Error("raft is called stale, before it runs") }); err != nil {
			t.Fatal(err)
		}
		if last, err := s.LastIndex(); err != nil || (last == c.last) != c.kept {
			t.Errorf("log to %d, snapshot at %d: the log ends at %d, %v", c.last, c.snap, last, err)
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
		s, st := testLog(t, s.path) // the tail file must still match the log
		if err := s.FollowSnapshots(snaps, func() {}); err != nil {
			t.Fatal(err)
		}
		next := c.snap + 1
		if c.kept {
			next = c.last + 1
		}
		if err := s.StoreLogs(entries(next, next, 4)); err != nil || len(st.errs) > 0 {
			t.Errorf("log to %d, snapshot at %d: it does not go on: %v, stopped with %v", c.last, c.snap, err, st.errs)
		}
	}
}

func TestUnreadableSnapshotsStopTheLog(t *testing.T) {
	s, st := testLog(t, filepath.Join(t.TempDir(), "raft.db"))
	if err := s.StoreLogs(entries(1, 5, 1)); err != nil {
		t.Fatal(err)
	}
	snaps := new(fakeSnapshots)
	if err := s.FollowSnapshots(snaps, func() {}); err != nil {
		t.Fatal(err)
	}
	snaps.err = errors.New("input/output error")
	assert.ErrorContains(t, s.DeleteRange(1, 5), "list snapshots: input/output error")
	assert.Len(t, st.errs, 1, "errors that stopped the node")
	if err := s.FollowSnapshots(snaps, func() {}); err == nil {
		t.Error("a log follows snapshots that cannot be listed")
	}
}

// The node polls the membership often, so Membership must not read the log each time,
// even after the configuration entry is compacted away.
func TestMembershipIsCached(t *testing.T) {
	at := func(address raft.ServerAddress) raft.Configuration {
		return raft.Configuration{Servers: []raft.Server{{ID: "a", Address: address}}}
	}
	s, _ := testLog(t, filepath.Join(t.TempDir(), "raft.db"))
	store := func(first, last, members uint64, address raft.ServerAddress) {
		t.Helper()
		held := entries(first, last, 3)
		held[members-first].Type, held[members-first].Data = raft.LogConfiguration, raft.EncodeConfiguration(at(address))
		if err := s.StoreLogs(held); err != nil {
			t.Fatal(err)
		}
	}
	remove := func(min, max uint64) {
		t.Helper()
		if err := s.DeleteRange(min, max); err != nil {
			t.Fatal(err)
		}
	}
	snaps := new(fakeSnapshots)
	snapshot := func(id string, index, members uint64, address raft.ServerAddress) {
		snaps.install(id, index, 3)
		snaps.list[0].ConfigurationIndex, snaps.list[0].Configuration = members, at(address)
	}
	if err := s.FollowSnapshots(snaps, func() {}); err != nil {
		t.Fatal(err)
	}
	want := func(when string, index uint64, address raft.ServerAddress) {
		t.Helper()
		known := func() {
			got, err := s.Membership()
			require.NoError(t, err, when)
			require.Equal(t, index, got.Index, "%s: index of the membership", when)
			require.Equal(t, at(address).Servers, got.Configuration.Servers, when)
		}
		known()
		if n := testing.AllocsPerRun(5, known); n > 20 { // reading the log would allocate for every entry
			t.Errorf("%s asking for the members again takes %v allocations: the log is read", when, n)
		}
	}
	store(1, 500, 5, "h:1")
	want("at first", 5, "h:1")
	snapshot("own", 100, 5, "h:1")
	remove(1, 100)
	want("behind a snapshot", 5, "h:1")
	s.members = nil
	want("after a start", 5, "h:1")
	store(501, 510, 503, "h:2")
	want("after a change", 503, "h:2")
	remove(490, 510) // delete the end of the log, as a new leader does
	want("without it", 5, "h:1")
	snapshot("another's", 600, 590, "h:3")
	remove(100, 489) // delete the rest of the log, which starts at entry 100
	for _, index := range []uint64{590, 690} {
		if got, err := s.Membership(); err != nil || got.Index != index {
			t.Errorf("after an install the members are of %+v, %v, want entry %d", got, err, index)
		}
		snapshot("another's", 700, 690, "h:4") // the log is empty, so this snapshot deletes nothing
	}
	store(701, 702, 702, "h:5")
	want("behind an install", 702, "h:5")
}

// When Raft installs a snapshot, it adopts the snapshot's configuration, even if the
// retained log contains a newer one.
func TestNewerMembershipInTheLogOverridesASnapshot(t *testing.T) {
	for _, c := range []struct {
		at    uint64 // index of the newest configuration
		stale int
	}{{20, 0}, {50, 1}} {
		s, _ := testLog(t, filepath.Join(t.TempDir(), "raft.db"))
		held := entries(1, 60, 3)
		members := raft.Configuration{Servers: []raft.Server{{ID: "a", Address: "a@h:1"}}}
		held[c.at-1].Type, held[c.at-1].Data = raft.LogConfiguration, raft.EncodeConfiguration(members)
		if err := s.StoreLogs(held); err != nil {
			t.Fatal(err)
		}
		snaps, stale := new(fakeSnapshots), 0
		if err := s.FollowSnapshots(snaps, func() { stale++ }); err != nil {
			t.Fatal(err)
		}
		snaps.install("late", 40, 3)
		if err := s.DeleteRange(1, 60); err != nil {
			t.Fatal(err)
		}
		wantEnds(t, s, 1, 60)
		if stale != c.stale {
			t.Errorf("with members of entry %d raft was called stale %d times, want %d", c.at, stale, c.stale)
		}
		for range 2 {
			got, err := s.Membership()
			require.NoError(t, err, "members of entry %d", c.at)
			assert.Equal(t, c.at, got.Index, "index of the membership")
			assert.Len(t, got.Configuration.Servers, 1, "members of entry %d", c.at)
			s.members = nil
		}
		if err := s.DeleteRange(c.at, 60); err != nil { // delete the end of the log, as a new leader does
			t.Fatal(err)
		}
		snaps.list[0].ConfigurationIndex = 7
		if got, err := s.Membership(); err != nil || got.Index != 7 {
			t.Errorf("without it they are of %+v, %v, want those of the snapshot", got, err)
		}
	}
}
