package raftlog

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/crash"
)

// copyKilled copies a log's files as a killed process would leave them.
func copyKilled(t *testing.T, s *Store, to string) string {
	t.Helper()
	s.writing.Lock()
	defer s.writing.Unlock()
	s.moving.Wait() // raft.db can be copied only between transactions
	if err := os.MkdirAll(to, 0o700); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"raft.db", "journal", "tail"} {
		b, err := os.ReadFile(filepath.Join(filepath.Dir(s.path), name))
		if errors.Is(err, os.ErrNotExist) {
			continue
		}
		if err := errors.Join(err, os.WriteFile(filepath.Join(to, name), b, 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	return filepath.Join(to, "raft.db")
}

// wantEntries checks that the log holds exactly the given entries.
func wantEntries(t *testing.T, s *Store, want []*raft.Log) {
	t.Helper()
	first, last, err := s.Bounds()
	if err != nil {
		t.Fatal(err)
	}
	if len(want) == 0 {
		if first != 0 || last != 0 {
			t.Fatalf("the log goes from %d to %d, want none", first, last)
		}
		return
	}
	if first != want[0].Index || last != want[len(want)-1].Index {
		t.Fatalf("the log goes from %d to %d, want %d to %d", first, last, want[0].Index, want[len(want)-1].Index)
	}
	for _, e := range want {
		var got raft.Log
		if err := s.GetLog(e.Index, &got); err != nil {
			t.Fatal(err)
		}
		require.Equal(t, e.Term, got.Term, "term of entry %d", e.Index)
		require.Equal(t, e.Type, got.Type, "type of entry %d", e.Index)
		if !bytes.Equal(got.Data, e.Data) {
			t.Fatalf("entry %d has the data %.40q, want %.40q", e.Index, got.Data, e.Data)
		}
	}
}

// This test runs random Raft operations (small and large appends, and deletions at
// either end or of the whole log), and checks the files that a kill would leave.
func TestLogSurvivesAKillAfterAnyOperation(t *testing.T) {
	t.Parallel()
	for seed := range uint64(4) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			rng := rand.New(rand.NewPCG(seed, 0))
			dir := shortDir(t)
			s, st := testLog(t, filepath.Join(dir, "raft.db"))
			var want []*raft.Log
			next, term := uint64(1), uint64(1)
			for step := range 60 {
				switch do := rng.IntN(20); {
				case do < 14:
					var list []*raft.Log
					for range 1 + rng.IntN(5) {
						size := rng.IntN(3000)
						switch rng.IntN(30) {
						case 0:
							size = journalHalf / 3
						case 1:
							size = journalHalf + 10
						}
						data := bytes.Repeat([]byte{byte(next)}, size)
						list = append(list, &raft.Log{Index: next, Term: term, Type: raft.LogCommand, Data: data})
						next++
					}
					if err := s.StoreLogs(list); err != nil {
						t.Fatal(err)
					}
					want = append(want, list...)
				case do < 16 && len(want) > 1: // a snapshot was taken
					n := 1 + rng.IntN(len(want)-1)
					if err := s.DeleteRange(want[0].Index, want[n-1].Index); err != nil {
						t.Fatal(err)
					}
					want = want[n:]
				case do < 18 && len(want) > 0: // a new leader overwrites the end
					n := rng.IntN(len(want))
					if err := s.DeleteRange(want[n].Index, want[len(want)-1].Index); err != nil {
						t.Fatal(err)
					}
					next, term, want = want[n].Index, term+1, want[:n:n]
				case do == 18:
					if err := s.SetUint64(KeyTerm, term); err != nil {
						t.Fatal(err)
					}
				default: // restart
					if err := s.Close(); err != nil {
						t.Fatal(err)
					}
					if _, err := os.Stat(filepath.Join(dir, "journal")); !errors.Is(err, os.ErrNotExist) {
						t.Fatalf("a stopped node has left a journal: %v", err)
					}
					s, st = testLog(t, s.path)
				}
				wantEntries(t, s, want)
				if rng.IntN(3) > 0 { // copying is slow, so check only some steps
					continue
				}

				path := copyKilled(t, s, filepath.Join(dir, fmt.Sprint(step)))
				read, err := OpenReadOnly(path)
				if err != nil {
					t.Fatalf("step %d: %v", step, err)
				}
				wantEntries(t, read, want)
				read.Close()
				again, _ := testLog(t, path)
				wantEntries(t, again, want)
				if err := again.Verify(); err != nil {
					t.Fatalf("step %d: %v", step, err)
				}
				again.Close()
				os.RemoveAll(filepath.Dir(path))
			}
			if len(st.errs) > 0 {
				t.Error(st.errs)
			}
		})
	}
}

// This test simulates a power loss after each append.
func TestAppendIsDurableBeforeItReturns(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(shortDir(t), "log")
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	disk, err := crash.NewRecorder(dir)
	if err != nil {
		t.Fatal(err)
	}
	s, err := Open(disk, filepath.Join(dir, "raft.db"), func(err error) { t.Error(err) })
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()

	state, done := crash.NewState(), 0
	for i := uint64(1); i <= 20; i++ {
		if err := s.StoreLogs(entries(i, i, 1)); err != nil {
			t.Fatal(err)
		}
		ops, err := disk.Ops()
		if err != nil {
			t.Fatal(err)
		}
		for ; done < len(ops); done++ {
			state.Apply(ops[done])
		}

		left := filepath.Join(shortDir(t), "log")
		db, err := os.ReadFile(s.path)
		if err := errors.Join(err, state.Lost().Put(left), os.WriteFile(filepath.Join(left, "raft.db"), db, 0o600)); err != nil {
			t.Fatal(err)
		}
		after, _ := testLog(t, filepath.Join(left, "raft.db"))
		wantEntries(t, after, entries(1, i, 1))
	}
}

// This test flips bits in the journal that a killed process left behind.
func TestJournalDamageIsDetectedOrHarmless(t *testing.T) {
	t.Parallel()
	dir := shortDir(t)
	s, _ := testLog(t, filepath.Join(dir, "raft.db"))
	if err := s.StoreLogs(entries(1, 5, 1)); err != nil {
		t.Fatal(err)
	}
	if err := s.flushJournal(); err != nil {
		t.Fatal(err)
	}
	for i := uint64(6); i <= 9; i++ {
		if err := s.StoreLogs(entries(i, i, 2)); err != nil {
			t.Fatal(err)
		}
	}
	killed := filepath.Join(dir, "killed")
	path := copyKilled(t, s, killed)
	var all [3][]byte
	names := []string{"raft.db", "journal", "tail"}
	for i, name := range names {
		b, err := os.ReadFile(filepath.Join(killed, name))
		if err != nil {
			t.Fatal(err)
		}
		all[i] = b
	}
	used := len(bytes.TrimRight(all[1], "\x00"))
	refused := 0
	for at := 0; at < used+4; at += 7 {
		for i, name := range names {
			b := all[i]
			if name == "journal" {
				b = bytes.Clone(b)
				b[at] ^= 1 << (at % 8)
			}
			if err := os.WriteFile(filepath.Join(killed, name), b, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		again, err := Open(nil, path, func(error) {})
		if err != nil {
			refused++
			if !errors.Is(err, store.ErrIntegrity) || !bytes.Contains([]byte(err.Error()), []byte(killed)) {
				t.Errorf("byte %d: %v", at, err)
			}
			continue
		}
		wantEntries(t, again, slices.Concat(entries(1, 5, 1), entries(6, 9, 2)))
		again.Close()
	}
	if refused < used/14 {
		t.Errorf("%d of %d flips were found", refused, used/7)
	}
}

// A partially written append is discarded, and earlier appends are kept.
func TestTornAppendIsDiscarded(t *testing.T) {
	t.Parallel()
	dir := shortDir(t)
	s, _ := testLog(t, filepath.Join(dir, "raft.db"))
	if err := s.StoreLogs(entries(1, 3, 1)); err != nil {
		t.Fatal(err)
	}
	before := copyKilled(t, s, filepath.Join(dir, "before"))
	old, err := os.ReadFile(filepath.Join(dir, "before", "journal"))
	if err := errors.Join(err, s.StoreLogs(entries(4, 6, 1))); err != nil {
		t.Fatal(err)
	}
	new, err := os.ReadFile(filepath.Join(dir, "journal"))
	if err != nil {
		t.Fatal(err)
	}
	from := 0
	for old[from] == new[from] {
		from++
	}
	to := len(bytes.TrimRight(new, "\x00"))
	for at := from; at <= to; at = max(at+1, min(at+7, to)) {
		b := slices.Concat(new[:at], old[at:])
		if err := os.WriteFile(filepath.Join(dir, "before", "journal"), b, 0o600); err != nil {
			t.Fatal(err)
		}
		read, err := OpenReadOnly(before)
		if err != nil {
			t.Fatalf("cut at byte %d: %v", at, err)
		}
		want := entries(1, 3, 1)
		if at == to {
			want = entries(1, 6, 1)
		}
		wantEntries(t, read, want)
		read.Close()
	}
}

// The first append to a half overwrites old records, and a power loss may keep any of its sectors.
// The old records are in raft.db, so their remains must not count as damage.
func TestPowerLossWhileAHalfIsReused(t *testing.T) {
	t.Parallel()
	dir := shortDir(t)
	disk, err := crash.NewRecorder(dir)
	require.NoError(t, err)
	s, err := Open(disk, filepath.Join(dir, "raft.db"), func(err error) { t.Error(err) })
	require.NoError(t, err)
	defer s.Close()

	var want []*raft.Log
	for switches, half := 0, 0; switches < 2; half = s.journal.now {
		e := &raft.Log{Index: uint64(len(want) + 1), Term: 1, Data: bytes.Repeat([]byte{byte(len(want))}, 6000)}
		require.NoError(t, s.StoreLog(e))
		want = append(want, e)
		if s.journal.now != half {
			switches++
		}
	}
	db, err := os.ReadFile(copyKilled(t, s, shortDir(t)))
	require.NoError(t, err)

	// The power fails during the last append, before its sync.
	ops, err := disk.Ops()
	require.NoError(t, err)
	for last := ops[len(ops)-1]; last.Kind != crash.Sync; last = ops[len(ops)-1] {
		ops = ops[:len(ops)-1]
	}
	state := crash.NewState()
	for _, op := range ops[:len(ops)-1] {
		state.Apply(op)
	}

	for seed := range uint64(8) {
		left := filepath.Join(shortDir(t), "log")
		require.NoError(t, state.Part(rand.New(rand.NewPCG(seed, 0))).Put(left))
		require.NoError(t, os.WriteFile(filepath.Join(left, "raft.db"), db, 0o600))
		after, err := Open(nil, filepath.Join(left, "raft.db"), func(err error) { t.Error(err) })
		if err != nil {
			t.Errorf("seed %d: %v", seed, err)
			continue
		}
		last, err := after.LastIndex()
		require.NoError(t, err)
		wantEntries(t, after, want[:max(int(last), len(want)-1)])
		require.NoError(t, after.Close())
	}
}

// The first append after a crash also overwrites old records, with many pages of zeros.
func TestPowerLossDuringTheFirstAppendAfterACrash(t *testing.T) {
	t.Parallel()
	const last, page = 1000, 4096
	s, _ := testLog(t, filepath.Join(shortDir(t), "raft.db"))
	for i := uint64(1); i <= last; i += 10 {
		require.NoError(t, s.StoreLogs(entries(i, i+9, 1)))
	}
	s, _ = testLog(t, copyKilled(t, s, shortDir(t)))
	left := shortDir(t)
	path := copyKilled(t, s, left)
	require.NoError(t, s.StoreLogs(entries(last+1, last+1, 1)))

	torn, err := os.ReadFile(filepath.Join(left, "journal"))
	require.NoError(t, err)
	written, err := os.ReadFile(s.journal.path)
	require.NoError(t, err)
	copy(torn[page:2*page], written[page:]) // only the second page has reached the disk
	require.NoError(t, os.WriteFile(filepath.Join(left, "journal"), torn, 0o600))

	s, _ = testLog(t, path)
	wantEntries(t, s, entries(1, last, 1))
}

// If the disk loses the synced start of a reused half, the journal looks as it does after a power loss.
// The tail file shows that the entries were acknowledged.
func TestLostStartOfAReusedHalfIsDetected(t *testing.T) {
	t.Parallel()
	s, _ := testLog(t, filepath.Join(shortDir(t), "raft.db"))
	var before []byte
	for index, switches := uint64(1), 0; switches < 2; index++ {
		half := s.journal.now
		before, _ = os.ReadFile(s.journal.path)
		require.NoError(t, s.StoreLog(&raft.Log{Index: index, Term: 1, Data: bytes.Repeat([]byte{byte(index)}, 6000)}))
		if s.journal.now != half {
			switches++
		}
	}

	left := shortDir(t)
	path := copyKilled(t, s, left)
	damaged, err := os.ReadFile(filepath.Join(left, "journal"))
	require.NoError(t, err)
	copy(damaged, before[:4096])
	require.NoError(t, os.WriteFile(filepath.Join(left, "journal"), damaged, 0o600))
	_, err = Open(nil, path, func(error) {})
	require.ErrorIs(t, err, store.ErrIntegrity)
}

// FuzzJournal checks that every entry parsed from arbitrary journal contents survives
// a round trip.
func FuzzJournal(f *testing.F) {
	j := newJournal(nil, f.TempDir())
	if fits, err := j.append(entries(3, 5, 1)); !fits || err != nil {
		f.Fatal(err)
	}
	if fits, err := j.append(entries(6, 6, 2)); !fits || err != nil {
		f.Fatal(err)
	}
	whole, err := os.ReadFile(j.path)
	if err := errors.Join(err, j.close()); err != nil {
		f.Fatal(err)
	}
	whole = bytes.TrimRight(whole, "\x00")
	f.Add(whole)
	f.Add(whole[:len(whole)-1])
	f.Add([]byte{})
	f.Add(make([]byte, 100))
	f.Fuzz(func(t *testing.T, b []byte) {
		found, err := j.readHalf(b, 0)
		if err != nil || len(found) == 0 {
			return
		}
		for _, e := range found {
			again := appendEntry(nil, e)
			back, size := decodeEntry(again)
			if size != len(again) || !reflect.DeepEqual(e, back) {
				t.Fatalf("%+v came back as %+v", e, back)
			}
		}
	})
}
