//go:build linux

package slots

import (
	"bytes"
	"encoding/json"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/internal/base/disk"
)

// FuzzMarker checks that, for any file content, a record is read only from an intact
// slot, and that the next record goes to the other slot.
func FuzzMarker(f *testing.F) {
	one, err := Encode(7, record{Index: 9, Name: "done"})
	if err != nil {
		f.Fatal(err)
	}
	two, err := Encode(8, record{Index: 10, Name: "c"})
	if err != nil {
		f.Fatal(err)
	}
	for _, b := range [][]byte{Blank(), append(bytes.Clone(one), two...), append(bytes.Clone(two), Blank()[SlotSize:]...), append(bytes.Clone(two), two...), two, nil, make([]byte, Size+1)} {
		f.Add(b, false)
		f.Add(b, true)
	}
	f.Add(append(bytes.Replace(one, []byte("7 {"), []byte("07{"), 1), two...), true)
	f.Add(append(bytes.Replace(one, []byte("  \n"), []byte("\n \n"), 1), two...), true)
	last, err := Encode(^uint64(0), record{})
	if err != nil {
		f.Fatal(err)
	}
	f.Add(append(last, one...), true)
	fd, err := unix.MemfdCreate("marker", unix.MFD_CLOEXEC)
	if err != nil {
		f.Fatal(err)
	}
	defer unix.Close(fd)
	f.Fuzz(func(t *testing.T, b []byte, fixChecksum bool) {
		for i := range len(b) / SlotSize {
			slot := b[i*SlotSize : (i+1)*SlotSize]
			if fixChecksum { // fix the checksum so that the fuzzer gets past it
				copy(slot, checksum(slot))
			}
			sequence, body, ok := Decode(slot)
			if !ok {
				continue
			}
			if again, err := Frame(sequence, body); err != nil || !bytes.Equal(again, slot) {
				t.Fatalf("slot %q was accepted and is written as %q, %v", slot, again, err)
			}
		}
		if err := errors.Join(disk.Real{}.Truncate(fd, 0), disk.Real{}.Pwrite(fd, b, 0)); err != nil {
			t.Fatal(err)
		}
		var before, kept record
		m, size, ok, err := Open(disk.Real{}, fd, &before)
		require.NoError(t, err, "Open of %q", b)
		require.Equal(t, min(len(b), Size+1), size, "the size of %q", b)
		if ok {
			require.Equal(t, Size, size, "the size of %q, which holds a record", b)
		}
		if !ok || m.sequence == ^uint64(0) { // the sequence number never gets this high in practice
			return
		}
		_, newer, _ := Newest(b, new(record))
		older := 1 - newer
		next := record{Index: before.Index + 1, Name: "x"}
		if err := m.Write(next); err != nil {
			t.Fatalf("after %+v: %v", before, err)
		}
		now := make([]byte, Size)
		if _, err := disk.ReadAll(fd, now); err != nil {
			t.Fatal(err)
		}
		var got record
		_, slot, ok := Newest(now, &got)
		require.True(t, ok, "no record after %+v at sequence %d", before, m.sequence)
		require.Equal(t, next, got, "the record after %+v at sequence %d", before, m.sequence)
		require.Equal(t, older, slot, "the slot after %+v at sequence %d", before, m.sequence)
		if at := newer * SlotSize; !bytes.Equal(now[at:at+SlotSize], b[at:at+SlotSize]) {
			t.Fatalf("the newer slot was overwritten: %q", now)
		}
		// After a torn write, the previous record is still readable.
		torn := bytes.Clone(now)
		copy(torn[older*SlotSize+SlotSize/4:(older+1)*SlotSize], b[older*SlotSize+SlotSize/4:])
		_, slot, ok = Newest(torn, &kept)
		require.True(t, ok, "no record after a torn write, want %+v or %+v", before, next)
		if slot != older && !equalJSON(t, kept, before) {
			t.Fatalf("the record after a torn write = %+v, want %+v or %+v", kept, before, next)
		}
	})
}

func equalJSON(t *testing.T, a, b any) bool {
	t.Helper()
	x, err1 := json.Marshal(a)
	y, err2 := json.Marshal(b)
	return err1 == nil && err2 == nil && bytes.Equal(x, y)
}
