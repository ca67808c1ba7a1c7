package raftlog

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/bbolt"
	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/pkg/store"
)

// stops records the errors that a log passes to its stop function.
type stops struct{ errs []error }

func (s *stops) stop(err error) { s.errs = append(s.errs, err) }

func testLog(t *testing.T, path string) (*Store, *stops) {
	t.Helper()
	st := new(stops)
	s, err := Open(nil, path, st.stop)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	return s, st
}

func entries(first, last, term uint64) (list []*raft.Log) {
	for i := first; i <= last; i++ {
		list = append(list, &raft.Log{Index: i, Term: term, Data: fmt.Appendf(nil, "entry %d of term %d", i, term)})
	}
	return list
}

func wantEnds(t *testing.T, s *Store, first, last uint64) {
	t.Helper()
	f, err1 := s.FirstIndex()
	l, err2 := s.LastIndex()
	assert.NoError(t, err1)
	assert.NoError(t, err2)
	assert.Equal(t, first, f, "FirstIndex")
	assert.Equal(t, last, l, "LastIndex")
}

func TestLogRoundTrip(t *testing.T) {
	path := filepath.Join(t.TempDir(), "raft.db")
	s, st := testLog(t, path)
	given := []*raft.Log{
		{Index: 1, Term: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(raft.Configuration{})},
		{Index: 2, Term: 1, Type: raft.LogNoop},
		{Index: 3, Term: 2, Data: []byte("x"), Extensions: []byte("of others"), AppendedAt: time.Date(2026, 1, 5, 10, 0, 0, 123456789, time.UTC)},
	}
	if err := s.StoreLogs(given); err != nil {
		t.Fatal(err)
	}
	if given[0].Extensions != nil || string(given[2].Extensions) != "of others" {
		t.Errorf("the entries of the caller were changed: %q, %q", given[0].Extensions, given[2].Extensions)
	}
	if err := errors.Join(s.Set([]byte("k"), []byte("v")), s.SetUint64([]byte("n"), 7), s.Close()); err != nil {
		t.Fatal(err)
	}
	s, _ = testLog(t, path)
	for _, want := range given {
		got := raft.Log{Index: 99, Data: []byte("from before"), Extensions: []byte("from before")}
		if err := s.GetLog(want.Index, &got); err != nil {
			t.Fatal(err)
		}
		if !got.AppendedAt.Equal(want.AppendedAt) {
			t.Errorf("entry %d appended at %v, want %v", want.Index, got.AppendedAt, want.AppendedAt)
		}
		got.AppendedAt = want.AppendedAt
		if !reflect.DeepEqual(got, *want) {
			t.Errorf("got %+v, want %+v", got, *want)
		}
	}
	wantEnds(t, s, 1, 3)
	if v, err := s.Get([]byte("k")); string(v) != "v" || err != nil {
		t.Errorf(`Get(k) = %q, %v, want "v"`, v, err)
	}
	if n, err := s.GetUint64([]byte("n")); n != 7 || err != nil {
		t.Errorf("GetUint64(n) = %d, %v, want 7", n, err)
	}
	// Raft depends on this exact message and on this error value.
	if _, err := s.Get([]byte("none")); err == nil || err.Error() != "not found" {
		t.Errorf("a key that is not there: %v", err)
	}
	if err := s.GetLog(4, new(raft.Log)); err != raft.ErrLogNotFound {
		t.Errorf("an entry that is not there: %v", err)
	}
	if len(st.errs) != 0 {
		t.Errorf("it stopped: %v", st.errs)
	}
}

func TestLogDeletesRanges(t *testing.T) {
	s, _ := testLog(t, filepath.Join(t.TempDir(), "raft.db"))
	if err := s.StoreLogs(entries(1, 3000, 1)); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ min, max, first, last uint64 }{
		{1, 1000, 1001, 3000},
		{2501, 3000, 1001, 2500},
		{1001, 2500, 0, 0},
	} {
		if err := s.DeleteRange(c.min, c.max); err != nil {
			t.Fatal(err)
		}
		wantEnds(t, s, c.first, c.last)
	}
	if err := s.GetLog(1500, new(raft.Log)); err != raft.ErrLogNotFound {
		t.Errorf("a deleted entry: %v", err)
	}
}

func TestOpenReportsALogInUse(t *testing.T) {
	path := filepath.Join(t.TempDir(), "raft.db")
	testLog(t, path)
	_, err := openWithin(nil, path, func(error) {}, 50*time.Millisecond)
	if err == nil || !strings.Contains(err.Error(), "in use by another process") {
		t.Errorf("error = %v", err)
	}
}

func TestFailedWriteStopsTheLogPermanently(t *testing.T) {
	for _, c := range []struct {
		fact string
		call func(*Store) error
	}{
		{"append", func(s *Store) error { return s.StoreLogs(entries(4, 5, 1)) }},
		{"append one", func(s *Store) error { return s.StoreLog(entries(4, 4, 1)[0]) }},
		{"delete", func(s *Store) error { return s.DeleteRange(1, 2) }},
		{"set", func(s *Store) error { return s.Set([]byte("k"), nil) }},
		{"set a number", func(s *Store) error { return s.SetUint64([]byte("k"), 1) }},
	} {
		t.Run(c.fact, func(t *testing.T) {
			s, st := testLog(t, filepath.Join(t.TempDir(), "raft.db"))
			if err := s.StoreLogs(entries(1, 3, 1)); err != nil {
				t.Fatal(err)
			}
			s.db.Close() // simulates a disk failure
			err := c.call(s)
			require.Error(t, err)
			require.Len(t, st.errs, 1, "errors that stopped the node")
			if st.errs[0] != err {
				t.Fatalf("stopped with %v, want the returned error %v", st.errs[0], err)
			}
			for _, again := range []error{
				c.call(s), s.StoreLogs(entries(4, 4, 1)), s.GetLog(1, new(raft.Log)), s.SetUint64([]byte("n"), 1),
				second(s.FirstIndex()), second(s.LastIndex()), second(s.GetUint64([]byte("k"))), second(s.Get([]byte("k"))),
			} {
				if again != err {
					t.Errorf("afterwards: %v, want %v", again, err)
				}
			}
			if len(st.errs) != 1 {
				t.Errorf("it stopped %d times", len(st.errs))
			}
		})
	}
}

// A full disk can still be read, so only the write itself reveals the failure.
func TestFailedWriteStopsTheLogEvenIfReadsWork(t *testing.T) {
	large := entries(4, 4, 1)
	large[0].Data = make([]byte, journalHalf)
	for _, c := range []struct {
		fact, file string
		call       func(*Store) error
	}{
		{"append", "journal", func(s *Store) error { return s.StoreLogs(entries(4, 5, 1)) }},
		{"append an entry too large for the journal", "raft.db", func(s *Store) error { return s.StoreLogs(large) }},
		{"delete", "raft.db", func(s *Store) error { return s.DeleteRange(1, 2) }},
		{"set", "raft.db", func(s *Store) error { return s.Set([]byte("k"), []byte("v")) }},
		{"set a number", "raft.db", func(s *Store) error { return s.SetUint64([]byte("k"), 1) }},
	} {
		t.Run(c.fact, func(t *testing.T) {
			dir := t.TempDir()
			s, st := testLog(t, filepath.Join(dir, "raft.db"))
			if err := s.StoreLogs(entries(1, 3, 1)); err != nil {
				t.Fatal(err)
			}
			refuseWrites(t, filepath.Join(dir, c.file))
			if last, err := s.LastIndex(); last != 3 || err != nil {
				t.Fatalf("the log ends at %d, %v: it cannot be read", last, err)
			}
			err := c.call(s)
			require.Error(t, err)
			require.Len(t, st.errs, 1, "errors that stopped the node")
			if st.errs[0] != err {
				t.Fatalf("stopped with %v, want the returned error %v", st.errs[0], err)
			}
			if _, again := s.LastIndex(); again != err {
				t.Errorf("afterwards: %v, want %v", again, err)
			}
		})
	}
}

// refuseWrites replaces this process's descriptors for path with read-only ones.
func refuseWrites(t *testing.T, path string) {
	t.Helper()
	if runtime.GOOS != "linux" {
		t.Skip("needs /proc")
	}
	path, err := filepath.EvalSymlinks(path)
	if err != nil {
		t.Fatal(err)
	}
	readOnly, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer readOnly.Close()
	all, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		t.Fatal(err)
	}
	found := false
	for _, e := range all {
		fd, err := strconv.Atoi(e.Name())
		if target, _ := os.Readlink("/proc/self/fd/" + e.Name()); err != nil || target != path || fd == int(readOnly.Fd()) {
			continue
		}
		if err := unix.Dup2(int(readOnly.Fd()), fd); err != nil {
			t.Fatal(err)
		}
		unix.CloseOnExec(fd)
		found = true
	}
	if !found {
		t.Fatalf("%s is not open", path)
	}
}

func second[T any](_ T, err error) error { return err }

func TestClosedLogReturnsErrClosedWithoutStopping(t *testing.T) {
	s, st := testLog(t, filepath.Join(t.TempDir(), "raft.db"))
	if err := errors.Join(s.Close(), s.Close()); err != nil {
		t.Fatal(err)
	}
	for _, err := range []error{s.StoreLogs(entries(1, 1, 1)), s.DeleteRange(1, 1), s.Set(nil, nil), s.GetLog(1, nil)} {
		if !errors.Is(err, ErrClosed) {
			t.Errorf("error = %v, want %v", err, ErrClosed)
		}
	}
	if len(st.errs) != 0 {
		t.Errorf("it stopped: %v", st.errs)
	}
}

func TestGetExpectedStopsTheLogOnlyForAHole(t *testing.T) {
	path := filepath.Join(t.TempDir(), "raft.db")
	s, _ := testLog(t, path)
	if err := errors.Join(s.StoreLogs(entries(1, 9, 1)), s.DeleteRange(1, 2), s.Close()); err != nil {
		t.Fatal(err)
	}
	s, st := testLog(t, path) // now every entry is in raft.db
	for index, want := range map[uint64]error{2: raft.ErrLogNotFound, 7: nil, 10: raft.ErrLogNotFound} {
		if err := s.GetExpected(index, new(raft.Log)); !errors.Is(err, want) || s.Stopped() {
			t.Fatalf("GetExpected(%d) = %v, want %v; stopped: %t", index, err, want, s.Stopped())
		}
	}

	if err := s.db.DeleteRange(7, 7); err != nil {
		t.Fatal(err)
	}
	if err := s.GetExpected(7, new(raft.Log)); !errors.Is(err, store.ErrIntegrity) || len(st.errs) != 1 {
		t.Errorf("GetExpected(missing) = %v with the stops %v, want one integrity error", err, st.errs)
	}
}

func TestDamagedEntryStopsTheLog(t *testing.T) {
	rewrite := func(edit func(*raft.Log)) func(*testing.T, *Store) {
		return func(t *testing.T, s *Store) {
			var e raft.Log
			if err := s.db.GetLog(7, &e); err != nil {
				t.Fatal(err)
			}
			edit(&e)
			if err := s.db.StoreLog(&e); err != nil {
				t.Fatal(err)
			}
		}
	}
	put := func(value func(bucket *bbolt.Bucket) []byte) func(*testing.T, *Store) {
		return func(t *testing.T, s *Store) {
			if err := s.db.Close(); err != nil {
				t.Fatal(err)
			}
			db, err := bbolt.Open(s.path, 0o600, &bbolt.Options{NoFreelistSync: true})
			if err != nil {
				t.Fatal(err)
			}
			err = db.Update(func(tx *bbolt.Tx) error {
				b := tx.Bucket([]byte("logs"))
				return b.Put([]byte{0, 0, 0, 0, 0, 0, 0, 7}, append([]byte(nil), value(b)...))
			})
			if err := errors.Join(err, db.Close()); err != nil {
				t.Fatal(err)
			}
		}
	}
	for _, c := range []struct {
		fact   string
		damage func(*testing.T, *Store)
	}{
		{"a flipped bit in the data", rewrite(func(e *raft.Log) { e.Data[3] ^= 1 })},
		{"truncated data", rewrite(func(e *raft.Log) { e.Data = e.Data[:4] })},
		{"wrong term", rewrite(func(e *raft.Log) { e.Term++ })},
		{"wrong type", rewrite(func(e *raft.Log) { e.Type = raft.LogNoop })},
		{"data moved to the extensions", rewrite(func(e *raft.Log) {
			e.Extensions = append(e.Extensions, e.Data[10:]...)
			e.Data = e.Data[:10]
		})},
		{"no checksum", rewrite(func(e *raft.Log) { e.Extensions = nil })},
		{"half a checksum", rewrite(func(e *raft.Log) { e.Extensions = e.Extensions[:2] })},
		{"another entry in its place", put(func(b *bbolt.Bucket) []byte { return b.Get([]byte{0, 0, 0, 0, 0, 0, 0, 6}) })},
		{"garbage", put(func(*bbolt.Bucket) []byte { return []byte("\xc1 garbage") })},
		{"nothing", put(func(*bbolt.Bucket) []byte { return nil })},
	} {
		t.Run(c.fact, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "raft.db")
			s, _ := testLog(t, path)
			if err := s.StoreLogs(entries(1, 9, 1)); err != nil {
				t.Fatal(err)
			}
			if err := s.flushJournal(); err != nil {
				t.Fatal(err)
			}
			c.damage(t, s)
			s.Close()
			s, st := testLog(t, path)
			if err := s.GetLog(6, new(raft.Log)); err != nil {
				t.Fatalf("its neighbour: %v", err)
			}
			got := raft.Log{}
			err := s.GetLog(7, &got)
			require.ErrorIs(t, err, store.ErrIntegrity)
			assert.Regexp(t, `entry 7\b`, err.Error())
			require.Len(t, st.errs, 1, "errors that stopped the node")
			if st.errs[0] != err {
				t.Errorf("stopped with %v, want the returned error %v", st.errs[0], err)
			}
			if !reflect.DeepEqual(got, raft.Log{}) {
				t.Errorf("it gave out %+v", got)
			}
		})
	}
}

func TestLogRefusesAGap(t *testing.T) {
	for _, c := range []struct {
		fact         string
		held, append []*raft.Log
	}{
		{"a gap after the last entry", entries(1, 5, 1), entries(7, 8, 1)},
		{"an overlap", entries(1, 5, 1), entries(5, 6, 1)},
		{"a gap within one append", entries(1, 5, 1), append(entries(6, 6, 1), entries(8, 8, 1)...)},
	} {
		t.Run(c.fact, func(t *testing.T) {
			s, st := testLog(t, filepath.Join(t.TempDir(), "raft.db"))
			if err := s.StoreLogs(c.held); err != nil {
				t.Fatal(err)
			}
			if err := s.StoreLogs(c.append); !errors.Is(err, errGap) || len(st.errs) != 1 {
				t.Errorf("error %v, stopped with %v", err, st.errs)
			}
		})
	}
}

func TestCacheAndLogReturnTheSameEntries(t *testing.T) {
	s, _ := testLog(t, filepath.Join(t.TempDir(), "raft.db"))
	cache := NewCache(s)
	if !cache.IsMonotonic() {
		t.Error("the cache hides that the log is monotonic")
	}
	if err := cache.StoreLogs(entries(1, 9, 1)); err != nil {
		t.Fatal(err)
	}
	for i := uint64(1); i <= 9; i++ {
		var cached, stored raft.Log
		if err := errors.Join(cache.GetLog(i, &cached), s.GetLog(i, &stored)); err != nil {
			t.Fatal(err)
		}
		if !reflect.DeepEqual(cached, stored) || stored.Extensions != nil {
			t.Errorf("entry %d: the cache has %+v, the log %+v", i, cached, stored)
		}
	}
}
