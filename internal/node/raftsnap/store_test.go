package raftsnap

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/faultdisk"
	"github.com/cpctl/cpctl/test/support/files"
	"github.com/cpctl/cpctl/test/support/long"
)

func openStore(t *testing.T, fs disk.FS) *Store {
	t.Helper()
	s, err := Open(fs, filepath.Join(t.TempDir(), "raft", "snapshots"), slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// testState returns a state large enough to need several writes.
func testState(index uint64) []byte {
	return bytes.Repeat(fmt.Appendf(nil, "state at %d;", index), bufferBytes/8)
}

var testMembers = raft.Configuration{Servers: []raft.Server{{ID: "n1-id", Address: "n1-id@127.0.0.1:7700"}, {Suffrage: raft.Nonvoter, ID: "n2-id", Address: "n2-id@127.0.0.1:7701"}}}

// writeSnapshot writes a snapshot as raft and the state machine do.
func writeSnapshot(s *Store, index, term uint64, state []byte) (id string, err error) {
	sink, err := s.Create(1, index, term, testMembers, index-1, nil)
	if err != nil {
		return "", err
	}
	if _, err := io.Copy(sink, bytes.NewReader(state)); err != nil {
		return "", errors.Join(err, sink.Cancel())
	}
	return sink.ID(), sink.Close()
}

func mustWriteSnapshot(t *testing.T, s *Store, index, term uint64) string {
	t.Helper()
	id, err := writeSnapshot(s, index, term, testState(index))
	if err != nil {
		t.Fatal(err)
	}
	return id
}

func listed(t *testing.T, s *Store) (indexes []uint64) {
	t.Helper()
	list, err := s.List()
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range list {
		indexes = append(indexes, m.Index)
	}
	return indexes
}

func readSnapshot(s *Store, id string) (*raft.SnapshotMeta, []byte, error) {
	m, r, err := s.Open(id)
	if err != nil {
		return nil, nil, err
	}
	defer r.Close()
	b, err := io.ReadAll(r)
	return m, b, err
}

func TestSnapshotRoundTrip(t *testing.T) {
	s := openStore(t, disk.Real{})
	id := mustWriteSnapshot(t, s, 40, 3)
	m, b, err := readSnapshot(s, id)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(b, testState(40)) {
		t.Errorf("%d bytes differ from the %d that were written", len(b), len(testState(40)))
	}
	assert.Equal(t, id, m.ID)
	assert.Equal(t, uint64(40), m.Index, "Index")
	assert.Equal(t, uint64(3), m.Term, "Term")
	assert.Equal(t, uint64(39), m.ConfigurationIndex, "ConfigurationIndex")
	assert.Equal(t, int64(len(b)), m.Size, "Size")
	assert.Equal(t, raft.SnapshotVersion(1), m.Version, "Version")
	assert.Equal(t, testMembers, m.Configuration)
	err = filepath.WalkDir(s.path, func(path string, e fs.DirEntry, err error) error {
		if st, serr := e.Info(); serr != nil || st.Mode().Perm()&0o077 != 0 {
			t.Errorf("%s: mode %v, %v: others can read it", path, st.Mode(), serr)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := s.Create(0, 1, 1, testMembers, 1, nil); err == nil {
		t.Error("Create accepted an obsolete snapshot version")
	}
	if _, _, err := s.Open("3-40-1"); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("a snapshot that is not there: %v", err)
	}
}

func TestStoreRetainsTheNewestSnapshots(t *testing.T) {
	s := openStore(t, disk.Real{})
	for _, at := range [][2]uint64{{9, 1}, {10, 1}, {99, 1}, {100, 2}, {100, 1}} {
		mustWriteSnapshot(t, s, at[0], at[1])
	}
	_, err := writeSnapshot(s, 99, 2, testState(99))
	assert.ErrorIs(t, err, ErrOutdated)
	if got, want := listed(t, s), []uint64{100, 100, 99}; !slices.Equal(got, want) {
		t.Errorf("indexes %v, want %v", got, want)
	}
	if list, _ := s.List(); list[0].Term != 2 {
		t.Errorf("the newest has term %d, want 2", list[0].Term)
	}
	if left := namesIn(t, s.path); len(left) != maxSnapshots {
		t.Errorf("the directory holds %v", left)
	}
	again := mustWriteSnapshot(t, s, 100, 2) // possibly in the same millisecond
	if list, _ := s.List(); list[0].ID != again {
		t.Errorf("of two at one index %s is the newest, want the later %s", list[0].ID, again)
	}
}

func namesIn(t *testing.T, dir string) (names []string) {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names
}

// Whichever system call fails, the existing snapshots survive and no temporary files
// remain.
func TestFailedSnapshotLeavesNoFiles(t *testing.T) {
	for n, failed := 1, true; failed; n++ {
		f := new(faultdisk.Disk)
		s := openStore(t, f)
		for i := range uint64(maxSnapshots) {
			mustWriteSnapshot(t, s, 10+i, 1)
		}
		was := f.FailOnce(n, unix.ENOSPC)
		id, err := writeSnapshot(s, 40, 1, testState(40))
		failed = was()
		f.Set(nil)
		want := []uint64{12, 11, 10}
		if err == nil {
			want = []uint64{40, 12, 11}
		} else if !errors.Is(err, unix.ENOSPC) {
			t.Errorf("err = %v, want ENOSPC", err)
		}
		if got := listed(t, s); !slices.Equal(got, want) {
			t.Errorf("indexes %v, want %v (err = %v)", got, want, err)
		}
		left := namesIn(t, s.path)
		if err != nil && len(left) != maxSnapshots {
			t.Errorf("the directory holds %v after %v", left, err)
		}
		if err == nil {
			if _, b, err := readSnapshot(s, id); err != nil || !bytes.Equal(b, testState(40)) {
				t.Errorf("%d bytes, %v", len(b), err)
			}
			mustWriteSnapshot(t, s, 41, 1)
			if left := namesIn(t, s.path); len(left) != maxSnapshots {
				t.Errorf("the directory holds %v after the next one", left)
			}
		}
		if t.Failed() {
			t.Fatalf("call %d failed", n)
		}
	}
}

func TestCanceledSnapshotLeavesNoFiles(t *testing.T) {
	s := openStore(t, disk.Real{})
	sink, err := s.Create(1, 7, 1, testMembers, 1, nil)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := sink.Write(testState(7)); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if err := errors.Join(sink.Cancel(), sink.Close()); err != nil {
			t.Errorf("cancel: %v", err)
		}
	}
	if _, err := sink.Write(nil); err == nil {
		t.Error("Write succeeded after Cancel")
	}
	if left := namesIn(t, s.path); len(left) != 0 {
		t.Errorf("the directory holds %v", left)
	}
}

func TestFlippedBitInMetadataIsDetected(t *testing.T) {
	long.Test(t)
	s := openStore(t, disk.Real{})
	id := mustWriteSnapshot(t, s, 40, 3)
	path := filepath.Join(s.path, id, metaFile)
	size := len(files.Read(t, path))
	for bit := range 8 * size {
		restore := files.FlipBit(t, path, bit)
		_, bad, err := s.Scan()
		require.NoError(t, err, "bit %d", bit)
		require.Len(t, bad, 1, "damaged snapshots after flipping bit %d", bit)
		require.Equal(t, id, bad[0].ID, "bit %d", bit)
		if _, _, err := s.Open(id); !errors.Is(err, store.ErrIntegrity) || !strings.Contains(err.Error(), id) {
			t.Fatalf("bit %d: err = %v, want one of integrity that names %s", bit, err, id)
		}
		restore()
	}
	if got := listed(t, s); !slices.Equal(got, []uint64{40}) {
		t.Errorf("indexes %v after all bits were put back", got)
	}
}

// The read fails before the last byte, so even a caller that only forwards the
// snapshot to a follower cannot send all of a damaged one.
func TestDamagedSnapshotCannotBeReadToTheEnd(t *testing.T) {
	s := openStore(t, disk.Real{})
	id := mustWriteSnapshot(t, s, 40, 3)
	path := filepath.Join(s.path, id, stateFile)
	whole := files.Read(t, path)
	for _, bit := range []int{0, 8*bufferBytes + 3, 4 * len(whole), 8*len(whole) - 1} {
		restore := files.FlipBit(t, path, bit)
		if _, b, err := readSnapshot(s, id); !errors.Is(err, store.ErrIntegrity) || len(b) >= len(whole) {
			t.Errorf("bit %d: %d of %d bytes, err = %v, want fewer and one of integrity", bit, len(b), len(whole), err)
		}
		restore()
	}
	for _, c := range []struct {
		fact  string
		bytes []byte
	}{
		{"truncated", whole[:len(whole)-1]},
		{"extended", append(slices.Clone(whole), 0)},
		{"empty", nil},
	} {
		if err := os.WriteFile(path, c.bytes, 0o600); err != nil {
			t.Fatal(err)
		}
		if _, _, err := readSnapshot(s, id); !errors.Is(err, store.ErrIntegrity) {
			t.Errorf("%s: err = %v, want one of integrity", c.fact, err)
		}
	}
}

// unsynced is a file system that counts the bytes written since the last sync.
type unsynced struct {
	disk.FS
	now, most int
}

func (d *unsynced) Write(fd int, b []byte) error {
	d.now += len(b)
	d.most = max(d.most, d.now)
	return d.FS.Write(fd, b)
}

func (d *unsynced) Datasync(fd int) error { d.now = 0; return d.FS.Datasync(fd) }

// A snapshot is synced in small steps, so that a concurrent sync of the Raft
// log does not wait for all of it.
func TestSnapshotIsSyncedIncrementally(t *testing.T) {
	d := &unsynced{FS: disk.Real{}}
	s := openStore(t, d)
	sink, err := s.Create(1, 9, 2, testMembers, 8, nil)
	if err != nil {
		t.Fatal(err)
	}
	for range 5 << 20 / (16 << 10) { // the chunk size in which archives are written
		if _, err := sink.Write(make([]byte, 16<<10)); err != nil {
			t.Fatal(err)
		}
	}
	if err := sink.Close(); err != nil {
		t.Fatal(err)
	}
	if want := syncBytes + bufferBytes; d.most > want || d.most < syncBytes {
		t.Errorf("up to %d bytes were written and not synced, want no more than %d", d.most, want)
	}
}

// A snapshot that was half deleted when the process was killed must not be listed
// afterward.
func TestOldSnapshotsAreDeletedWithoutRename(t *testing.T) {
	for n, killed := 0, true; killed; n++ {
		sys := new(faultdisk.Rigid)
		s := openStore(t, sys)
		first := mustWriteSnapshot(t, s, 1, 1)
		for index := range uint64(maxSnapshots - 1) {
			mustWriteSnapshot(t, s, index+2, 1)
		}
		if err := sys.Fix(filepath.Join(s.path, first)); err != nil {
			t.Fatal(err)
		}
		was := sys.KillAfter(n)
		_, err := writeSnapshot(s, 9, 1, testState(9))
		killed = was()
		if !killed && err != nil {
			t.Fatal(err)
		}

		sys.Set(nil)
		if err := Tidy(sys, s.path); err != nil {
			t.Fatal(err)
		}
		good, bad, err := s.Scan()
		require.NoError(t, err, "killed after %d steps", n)
		require.Empty(t, bad, "killed after %d steps", n)
		require.GreaterOrEqual(t, len(good), maxSnapshots, "snapshots left when killed after %d steps", n)
		if !killed {
			assert.Len(t, good, maxSnapshots)
			assert.NotEqual(t, first, good[maxSnapshots-1].ID, "the oldest snapshot must be deleted")
		}
	}
}
