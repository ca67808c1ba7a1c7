package publish

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/pkg/publish/internal/slots"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/faultdisk"
)

func openMarker(t *testing.T, path string) (*CommittedMarker, Committed, bool) {
	t.Helper()
	m, c, ok, err := OpenCommitted(nil, path, cluster)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { m.Close() })
	return m, c, ok
}

// markerAt creates a commit marker file, writes the indexes 1 to n to it, and
// returns its path.
func markerAt(t *testing.T, n uint64) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "committed")
	m, _, _ := openMarker(t, path)
	for i := uint64(1); i <= n; i++ {
		if err := m.Write(Committed{Index: i, Term: 2, Digest: "d"}); err != nil {
			t.Fatal(err)
		}
	}
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestCommitMarkerFileReturnsTheLastWrite(t *testing.T) {
	t.Parallel()
	for n := range uint64(5) {
		_, c, ok := openMarker(t, markerAt(t, n))
		if ok != (n > 0) || c.Index != n {
			t.Errorf("after %d writes: index %d, %v", n, c.Index, ok)
		}
		if ok && c != (Committed{Index: n, Term: 2, Digest: "d", ClusterID: cluster}) {
			t.Errorf("after %d writes: %+v", n, c)
		}
	}
}

func TestCommitMarkerFileSurvivesAKillAfterAWrite(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "committed")
	m, _, _ := openMarker(t, path)
	if err := m.Write(Committed{Index: 7, Term: 1}); err != nil {
		t.Fatal(err)
	}
	if _, c, ok := openMarker(t, path); !ok || c.Index != 7 { // reopen the file without closing it, as after a kill
		t.Errorf("got %+v, %v, want index 7", c, ok)
	}
}

func TestCommitMarkerFileHandlesDamagedRecords(t *testing.T) {
	t.Parallel()
	damage := func(at ...int64) func(string) error {
		return func(path string) error {
			f, err := os.OpenFile(path, os.O_WRONLY, 0)
			for _, offset := range at {
				_, werr := f.WriteAt([]byte("\x00"), offset)
				err = errors.Join(err, werr)
			}
			return errors.Join(err, f.Close())
		}
	}
	for _, c := range []struct {
		fact   string
		damage func(path string) error
		index  uint64 // index read after four writes; 0 if the file is rejected
	}{
		{"is read when it is whole", damage(), 4},
		{"falls back to the slot before", damage(slots.SlotSize + 12), 3}, // the second slot holds index 4, the newest record
		{"does not need the slot before", damage(12), 4},
		{"is refused without a whole slot", damage(12, slots.SlotSize+12), 0},
		{"is refused when it is cut short", func(p string) error { return os.Truncate(p, slots.SlotSize) }, 0},
		{"is refused when it is all zeros", func(p string) error { return os.WriteFile(p, make([]byte, slots.Size), 0o600) }, 0},
		{"is refused when it is longer", func(p string) error { return os.Truncate(p, slots.Size+1) }, 0},
	} {
		path := markerAt(t, 4)
		b, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		if _, slot, _ := slots.Newest(b, new(Committed)); slot == 0 { // move the newer record to the second slot
			if err := os.WriteFile(path, append(b[slots.SlotSize:], b[:slots.SlotSize]...), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if err := c.damage(path); err != nil {
			t.Fatal(err)
		}
		m, got, _, err := OpenCommitted(nil, path, cluster)
		if c.index == 0 {
			if !errors.Is(err, store.ErrIntegrity) || !strings.Contains(err.Error(), path) {
				t.Errorf("%s: err = %v, want one of integrity that names the file", c.fact, err)
			}
			continue
		}
		if err != nil || got.Index != c.index {
			t.Errorf("%s: index %d, %v, want %d", c.fact, got.Index, err, c.index)
		}
		if m != nil {
			m.Close()
		}
	}
}

func TestEmptyCommitMarkerFileIsTreatedAsNew(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "committed")
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, _, ok := openMarker(t, path); ok {
		t.Error("an empty file holds a record")
	}
	st, err := os.Stat(path)
	require.NoError(t, err)
	assert.Equal(t, int64(slots.Size), st.Size(), "the size")
	assert.Equal(t, os.FileMode(0o600), st.Mode().Perm(), "the mode")
}

func TestCommitMarkerFileOfAnotherClusterIsRejected(t *testing.T) {
	t.Parallel()
	path := markerAt(t, 2)
	if _, _, _, err := OpenCommitted(nil, path, "another"); !errors.Is(err, store.ErrIntegrity) {
		t.Errorf("err = %v, want one of integrity", err)
	}
	m, _, _ := openMarker(t, path)
	if err := m.Write(Committed{Index: 3, ClusterID: "another"}); err == nil {
		t.Error("a record of another cluster was written")
	}
}

func TestCommitMarkerFileIsSyncedSoonAfterAWrite(t *testing.T) {
	t.Parallel()
	m, _, _ := openMarker(t, filepath.Join(t.TempDir(), "committed"))
	var syncs atomic.Int32
	m.sync = func(fd int) error { syncs.Add(1); return disk.Real{}.Datasync(fd) }
	for round := range int32(2) {
		for i := range uint64(100) {
			if err := m.Write(Committed{Index: i + 1}); err != nil {
				t.Fatal(err)
			}
		}
		poll.Until(t, patience, "the writes are synced", func() bool { return syncs.Load() > round })
	}
	if n := syncs.Load(); n > 10 {
		t.Errorf("200 writes took %d syncs", n)
	}
}

func TestCommitMarkerFileFailureIsPermanent(t *testing.T) {
	t.Parallel()
	broken := func(call, _ string) error { return unix.EIO }
	for _, c := range []struct {
		fact   string
		damage func(m *CommittedMarker)
	}{
		{"when a write fails", func(m *CommittedMarker) { m.file.Sys = faultdisk.New(broken) }},
		{"when the background sync fails", func(m *CommittedMarker) { m.sync = func(int) error { return unix.EIO } }},
	} {
		m, _, _ := openMarker(t, filepath.Join(t.TempDir(), "committed"))
		var notified atomic.Int32
		m.OnFail(func(err error) {
			if !errors.Is(err, unix.EIO) {
				t.Errorf("%s: notified of %v, want EIO", c.fact, err)
			}
			notified.Add(1)
		})
		c.damage(m)
		m.Write(Committed{Index: 1})
		poll.Until(t, patience, c.fact+" the callback runs", func() bool { return notified.Load() == 1 })
		if err := m.Write(Committed{Index: 2}); !errors.Is(err, unix.EIO) {
			t.Errorf("%s: the next write: %v, want EIO", c.fact, err)
		}
		if err := m.Close(); !errors.Is(err, unix.EIO) {
			t.Errorf("%s: close: %v, want EIO", c.fact, err)
		}
		if n := notified.Load(); n != 1 {
			t.Errorf("%s: notified %d times", c.fact, n)
		}
	}
}
