package reader

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// slot returns a marker slot in the format that the node writes.
func slot(sequence int, state string) []byte {
	return slotOf(fmt.Sprintf(`%d {"state":%q,"index":%d,"boot_id":"b"}`, sequence, state, sequence))
}

// slotOf pads a record and adds its checksum.
func slotOf(text string) []byte {
	text += strings.Repeat(" ", slotSize-10-len(text)) + "\n"
	return fmt.Appendf(nil, "%08x %s", crc32.Checksum([]byte(text), castagnoli), text)
}

// torn returns a slot in which only the beginning of after has overwritten before.
func torn(before, after []byte) []byte { return append(bytes.Clone(after[:14]), before[14:]...) }

func blankSlot() []byte { return append(bytes.Repeat([]byte(" "), slotSize-1), '\n') }

func TestMarkerFileYieldsItsNewestIntactRecord(t *testing.T) {
	for _, c := range []struct {
		fact  string
		reads [][]byte // the result of each read; the last one repeats
		want  string   // state and sequence number; "" if not ready
	}{
		{"the first slot is newer", [][]byte{append(slot(5, "done"), slot(4, "intent")...)}, "done 5"},
		{"the second slot is newer", [][]byte{append(slot(5, "done"), slot(6, "intent")...)}, "intent 6"},
		{"one slot is blank", [][]byte{append(slot(1, "done"), blankSlot()...)}, "done 1"},
		{"one slot was cut short for good", [][]byte{append(torn(slot(4, "done"), slot(6, "intent")), slot(5, "done")...)}, "done 5"},
		{"one slot is being written", [][]byte{
			append(slot(5, "done"), torn(slot(4, "intent"), slot(6, "intent"))...),
			append(slot(5, "done"), slot(6, "intent")...)}, "intent 6"},
		{"both were written since", [][]byte{ // in the first read, the intact slot is already outdated
			append(slot(5, "done"), torn(slot(6, "intent"), slot(8, "intent"))...),
			append(slot(7, "done"), slot(8, "intent")...)}, "intent 8"},
		{"nothing was written", [][]byte{append(blankSlot(), blankSlot()...)}, ""},
		{"both are damaged", [][]byte{append(torn(slot(1, "done"), slot(3, "done")), torn(slot(2, "done"), slot(4, "done"))...)}, ""},
		{"too short", [][]byte{slot(5, "done")}, ""},
		{"too long", [][]byte{append(append(slot(5, "done"), slot(4, "intent")...), '\n')}, ""},
		{"empty", [][]byte{nil}, ""},
	} {
		t.Run(c.fact, func(t *testing.T) {
			reads := 0
			r, err := stableRecord(func(b []byte) (int, error) {
				n := copy(b, c.reads[min(reads, len(c.reads)-1)])
				reads++
				return n, nil
			})
			if c.want == "" {
				if !errors.Is(err, ErrNotReady) {
					t.Errorf("%+v, %v; want not ready", r, err)
				}
				return
			}
			require.NoError(t, err)
			assert.Equal(t, c.want, fmt.Sprint(r.State, " ", r.sequence))
			assert.Equal(t, r.sequence, r.Index, "Index")
		})
	}
}

// A marker file that differs on every read means that the published files are
// being changed.
func TestChangingMarkerFileMeansAChangeInProgress(t *testing.T) {
	reads := 0
	r, err := stableRecord(func(b []byte) (int, error) {
		reads++
		return copy(b, append(slot(2*reads+1, "done"), torn(slot(2*reads, "intent"), slot(2*reads+2, "intent"))...)), nil
	})
	if r.State == stateDone || err != nil {
		t.Errorf("%+v, %v after %d attempts", r, err, reads)
	}
}

func FuzzSlots(f *testing.F) {
	f.Add(append(slot(5, "done"), slot(4, "intent")...))
	f.Add(append(slot(1, "done"), blankSlot()...))
	f.Fuzz(func(t *testing.T, b []byte) {
		r, err := stableRecord(func(into []byte) (int, error) { return copy(into, b), nil })
		emptyRecord := err == nil && r.sequence == 0 && r.State == ""
		if emptyRecord && len(b) != appliedSize {
			t.Errorf("stableRecord accepted %d bytes, want an error unless there are %d", len(b), appliedSize)
		}
	})
}

func TestMarkerSlotWithInvalidContentIsIgnored(t *testing.T) {
	for name, tt := range map[string]struct {
		text string
		want bool
	}{
		"valid":        {`5 {"state":"done"}`, true},
		"no sequence":  {`x {"state":"done"}`, false},
		"invalid JSON": {`5 {"state":"done"`, false},
	} {
		if _, got := decodeSlot(slotOf(tt.text)); got != tt.want {
			t.Errorf("%s: decodeSlot = %t, want %t", name, got, tt.want)
		}
	}
}
