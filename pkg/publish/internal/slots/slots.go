// Package slots stores one small record in a file that is written in place.
//
// The file has two slots, which are written alternately so that an interrupted write leaves the
// previous record intact. A slot is one line of text:
//
//	crc32c, 8 hex digits; space; sequence, decimal; space; JSON; spaces; newline
//
// The checksum covers everything after the first space. The slot with the higher sequence number is
// the current one. A slot that contains only spaces has never been written.
package slots

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/internal/base/disk"
)

const (
	SlotSize = 512          // slot size in bytes: one sector, which disks write atomically
	Size     = 2 * SlotSize // file size in bytes
)

// ErrClosed is returned when a marker is used after Close.
var ErrClosed = errors.New("closed")

// blankSlot is a slot that has never been written.
var blankSlot = strings.Repeat(" ", SlotSize-1) + "\n"

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Encode returns the bytes of a slot that holds v as JSON.
func Encode(sequence uint64, v any) ([]byte, error) {
	body, err := json.Marshal(v)
	if err != nil {
		return nil, err
	}
	return Frame(sequence, body)
}

// Frame is like [Encode] for a record that is already encoded as JSON.
func Frame(sequence uint64, body []byte) ([]byte, error) {
	b := make([]byte, 9, SlotSize)
	b = strconv.AppendUint(b, sequence, 10)
	b = append(append(b, ' '), body...)
	if len(b) >= SlotSize {
		return nil, fmt.Errorf("marker record of %d bytes is too large for its slot", len(b))
	}

	b = append(b, blankSlot[len(b):]...)
	copy(b, checksum(b))
	return b, nil
}

// checksum computes the first nine bytes of the slot b: its checksum and a space.
func checksum(b []byte) string { return fmt.Sprintf("%08x ", crc32.Checksum(b[9:], castagnoli)) }

// Decode returns a slot's sequence number and JSON. It accepts only the exact output of [Frame].
func Decode(b []byte) (sequence uint64, body []byte, ok bool) {
	if len(b) != SlotSize || string(b[:9]) != checksum(b) {
		return 0, nil, false
	}

	number, body, _ := bytes.Cut(b[9:], []byte(" "))
	sequence, err := strconv.ParseUint(string(number), 10, 64)
	if err != nil {
		return 0, nil, false
	}

	body = bytes.TrimRight(body, " \n")
	again, err := Frame(sequence, body)
	return sequence, body, err == nil && bytes.Equal(again, b)
}

// Newest decodes the newest valid record in b into v.
func Newest(b []byte, v any) (sequence uint64, slot int, ok bool) {
	var best []byte
	for i := range len(b) / SlotSize {
		if n, body, valid := Decode(b[i*SlotSize : (i+1)*SlotSize]); valid && (!ok || n > sequence) {
			sequence = n
			slot = i
			best = body
			ok = true
		}
	}

	if !ok || json.Unmarshal(best, v) != nil {
		return 0, 0, false
	}
	return sequence, slot, true
}

// File is an open file with two slots.
type File struct {
	Sys      disk.FS
	FD       int
	sequence uint64
	slot     int  // slot for the next write
	Damaged  bool // whether a slot was neither valid nor blank when the file was opened
	last     any  // the newest record
}

// New returns a marker for a new file with blank slots.
func New(s disk.FS, fd int) *File { return &File{Sys: s, FD: fd} }

// Open reads a marker from a file that is open for writing. It returns the size of the
// file, and whether a record was decoded into v.
func Open(s disk.FS, fd int, v any) (m *File, size int, ok bool, err error) {
	b := make([]byte, Size+1)
	size, err = disk.ReadAll(fd, b)
	if err != nil {
		return nil, size, false, err
	}

	m = &File{Sys: s, FD: fd}
	if size != Size {
		return m, size, false, nil
	}

	m.Damaged = !Sound(b[:size])
	sequence, slot, ok := Newest(b[:size], v)
	if ok {
		m.sequence = sequence
		m.slot = 1 - slot
		m.last = v
	}
	return m, size, ok, nil
}

// Write writes v to the older slot, without syncing. If it fails, the newer slot is unchanged and
// the next call writes to the same slot again.
func (m *File) Write(v any) error {
	b, err := Encode(m.sequence+1, v)
	if err != nil {
		return err
	}
	if err := m.Sys.Pwrite(m.FD, b, int64(m.slot)*SlotSize); err != nil {
		return err
	}

	m.sequence++
	m.slot = 1 - m.slot
	m.last = v
	return nil
}

// Sound reports whether each slot is either valid or blank.
func Sound(b []byte) bool {
	for i := range len(b) / SlotSize {
		slot := b[i*SlotSize : (i+1)*SlotSize]
		if _, _, whole := Decode(slot); !whole && string(slot) != blankSlot {
			return false
		}
	}
	return len(b) == Size
}

// Fault rereads the marker's file and describes any corruption, or returns "" if it is intact.
func (m *File) Fault() string {
	b := make([]byte, Size+1)
	n, err := disk.ReadAll(m.FD, b)
	if err != nil {
		return err.Error()
	}

	var v json.RawMessage
	sequence, _, ok := Newest(b[:n], &v)
	switch {
	case !ok:
		return "neither of its two records can be read"
	case !Sound(b[:n]):
		return "one of its two records is damaged"
	case sequence != m.sequence:
		return "it does not contain the last record written"
	}

	return ""
}

// rewrite writes the newest record to both slots.
func (m *File) rewrite() error {
	if err := m.Write(m.last); err != nil {
		return err
	}
	return m.Write(m.last)
}

// Check verifies that the file at path is the open marker m and is intact. If repair is true, it
// rewrites a corrupt file. A file that was removed or replaced cannot be repaired, because m no
// longer refers to it.
func Check(path string, m *File, repair bool) (fault string, repaired bool) {
	var at, open unix.Stat_t
	if unix.Lstat(path, &at) != nil || unix.Fstat(m.FD, &open) != nil || at.Dev != open.Dev || at.Ino != open.Ino {
		return "it was removed or replaced while the node was running; restart the node", false
	}

	fault = m.Fault()
	if fault == "" || !repair {
		return fault, false
	}
	return fault, m.rewrite() == nil && m.Fault() == ""
}

// Sync flushes all writes to disk.
func (m *File) Sync() error { return m.Sys.Datasync(m.FD) }

// Close closes the file without syncing it.
func (m *File) Close() error { return unix.Close(m.FD) }

// Blank returns the content of a marker file with two empty slots.
func Blank() []byte { return []byte(blankSlot + blankSlot) }
