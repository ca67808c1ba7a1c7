package raftlog

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/internal/base/disk"
)

// journalHalf is the size in bytes of each half of the journal. A larger half would take longer
// to flush to raft.db, which delays writers.
const journalHalf = 256 << 10

// journal is the file raft/journal, a write-ahead log for entries that are not in raft.db yet.
// An append costs one write and one sync, whereas a bbolt transaction rewrites whole pages and
// syncs twice.
//
// The file has two halves that are filled alternately, each from its start. A half may be reused
// once all its entries are in raft.db. A record consists of:
//
//	lap      uint64, little endian; changes whenever a half is started
//	length   uint32, size of the entries
//	checksum uint32, CRC-32C of the other fields
//	entries  see appendEntry
//
// A crash may leave the last record incomplete. Its entries were never acknowledged.
type journal struct {
	fs     disk.FS
	path   string
	fd     int // -1 before the first append
	halves [2]half
	used   bool   // the file may have records
	now    int    // index of the active half
	lap    uint64 // lap number of the active half
	record []byte // reusable encoding buffer
}

// half is one half of a journal.
type half struct {
	size  int // bytes used by records, which is the offset of the next write
	grown int // bytes allocated in the file so far
}

const (
	recordHead  = 16
	journalStep = 64 << 10 // the file grows by this many bytes at a time, because each growth slows down the next sync
)

func newJournal(fs disk.FS, dir string) *journal {
	return &journal{fs: disk.Or(fs), path: filepath.Join(dir, "journal"), fd: -1, lap: max(rand.Uint64()>>1, 1)}
}

// append writes and syncs entries. fits is false if the active half has no room for them.
func (j *journal) append(entries []*raft.Log) (fits bool, err error) {
	size := recordHead
	for _, e := range entries {
		size += entryHead + sizeOf(e)
	}
	h := &j.halves[j.now]
	if h.size+size > journalHalf {
		return false, nil
	}
	if j.fd < 0 {
		if err := j.open(); err != nil {
			return true, err
		}
	}

	b := append(j.record[:0], make([]byte, recordHead)...)
	for _, e := range entries {
		b = appendEntry(b, e)
	}
	binary.LittleEndian.PutUint64(b, j.lap)
	binary.LittleEndian.PutUint32(b[8:], uint32(len(b)-recordHead))
	binary.LittleEndian.PutUint32(b[12:], recordChecksum(b))
	if end := h.size + len(b); end > h.grown {
		h.grown = min((end+journalStep-1)/journalStep*journalStep, journalHalf)
		b = append(b, make([]byte, h.grown-end)...)
	}
	j.record = b

	j.used = true
	err = j.fs.Pwrite(j.fd, b, int64(j.now*journalHalf+h.size))
	if err == nil {
		err = j.fs.Datasync(j.fd)
	}
	if err != nil {
		return true, &os.PathError{Op: "write", Path: j.path, Err: err}
	}
	h.size += size
	return true, nil
}

// open opens or creates the file.
func (j *journal) open() error {
	dir, err := disk.Open(filepath.Dir(j.path))
	if err != nil {
		return err
	}
	defer unix.Close(dir)

	name := filepath.Base(j.path)
	fd, err := disk.OpenFile(dir, name, unix.O_RDWR)
	if errors.Is(err, unix.ENOENT) {
		fd, err = j.fs.Create(dir, name, 0o600)
	}
	if err != nil {
		return &os.PathError{Op: "open", Path: j.path, Err: err}
	}
	j.fd = fd
	return disk.SyncNames(j.fs, dir) // an existing file may have been created but never synced
}

// switchHalf activates the other half, whose entries must all be in raft.db.
func (j *journal) switchHalf() {
	j.now = 1 - j.now
	j.lap++
	j.halves[j.now].size = 0
}

// clear invalidates all records. It must be called before the newest entries of the log are
// deleted, or a restart would restore them from the journal. All other entries must be in raft.db.
func (j *journal) clear() error {
	if !j.used {
		return nil
	}
	if j.fd < 0 {
		if err := j.open(); err != nil {
			return err
		}
	}

	var err error
	for i := range j.halves {
		err = errors.Join(err, j.fs.Pwrite(j.fd, make([]byte, recordHead), int64(i*journalHalf)))
	}
	if err = errors.Join(err, j.fs.Datasync(j.fd)); err != nil {
		return &os.PathError{Op: "write", Path: j.path, Err: err}
	}
	j.halves[0].size, j.halves[1].size, j.used = 0, 0, false
	j.lap++
	return nil
}

// remove deletes the file. All entries must be in raft.db.
func (j *journal) remove() error {
	if err := j.close(); err != nil {
		return err
	}
	dir, err := disk.Open(filepath.Dir(j.path))
	if err != nil {
		return err
	}
	defer unix.Close(dir)
	err = j.fs.Unlink(dir, filepath.Base(j.path))
	if err != nil && err != unix.ENOENT {
		return &os.PathError{Op: "remove", Path: j.path, Err: err}
	}
	return nil
}

// close closes the file without deleting it.
func (j *journal) close() error {
	if j.fd < 0 {
		return nil
	}
	err := unix.Close(j.fd)
	j.fd = -1
	return err
}

// read returns the entries of both halves. It fails with CodeIntegrity if a corrupt record is
// followed by a valid one that is newer than moved, the last index in raft.db. Older records may
// be corrupt, because a power failure can keep any part of the write that starts to replace them.
func (j *journal) read(moved uint64) (entries []*raft.Log, err error) {
	b, err := os.ReadFile(j.path)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}

	j.used = true
	var found [2][]*raft.Log
	for i := range found {
		from := min(i*journalHalf, len(b))
		found[i], err = j.readHalf(b[from:min(from+journalHalf, len(b))], moved)
		if err != nil {
			return nil, err
		}
	}
	if len(found[0]) > 0 && len(found[1]) > 0 && found[0][0].Index > found[1][0].Index {
		found[0], found[1] = found[1], found[0]
	}
	return slices.Concat(found[:]...), nil
}

// readHalf returns the entries of one half.
func (j *journal) readHalf(b []byte, moved uint64) (entries []*raft.Log, err error) {
	if len(b) < recordHead {
		return nil, nil
	}

	lap := b[:8:8]
	for at := 0; ; {
		record := recordAt(b[at:], lap)
		if record == nil {
			if hasLaterRecord(b[at:], lap, moved) {
				return nil, damageError(j.path, "corrupt record in the middle of the journal")
			}
			return entries, nil
		}
		at += len(record)
		for rest := record[recordHead:]; len(rest) > 0; {
			e, n := decodeEntry(rest)
			if e == nil {
				return nil, damageError(j.path, "record contains a malformed entry")
			}
			entries = append(entries, e)
			rest = rest[n:]
		}
	}
}

// recordAt returns the valid record of the given lap at the start of b, or nil.
func recordAt(b, lap []byte) []byte {
	if len(b) < recordHead || !bytes.Equal(b[:8], lap) {
		return nil
	}
	size := recordHead + int(binary.LittleEndian.Uint32(b[8:]))
	if size == recordHead || size > len(b) || binary.LittleEndian.Uint32(b[12:]) != recordChecksum(b[:size]) {
		return nil
	}
	return b[:size:size]
}

// hasLaterRecord reports whether b contains a valid record of the given lap at a nonzero offset,
// with entries after the index moved.
func hasLaterRecord(b, lap []byte, moved uint64) bool {
	for at := 1; at < len(b); at++ {
		next := bytes.Index(b[at:], lap)
		if next < 0 {
			return false
		}
		at += next
		if record := recordAt(b[at:], lap); record != nil {
			if e, _ := decodeEntry(record[recordHead:]); e == nil || e.Index > moved {
				return true
			}
		}
	}
	return false
}

// recordChecksum returns the checksum of a whole record.
func recordChecksum(b []byte) uint32 {
	return crc32.Update(crc32.Checksum(b[:12], castagnoli), castagnoli, b[recordHead:])
}

// entryHead is the size of an entry without its data and extensions.
const entryHead = 33

// appendEntry appends the encoding of e to b: index, term, time, type, the lengths of the data
// and the extensions, and then the data and the extensions.
func appendEntry(b []byte, e *raft.Log) []byte {
	appended := int64(0)
	if !e.AppendedAt.IsZero() {
		appended = e.AppendedAt.UnixNano()
	}
	b = binary.LittleEndian.AppendUint64(b, e.Index)
	b = binary.LittleEndian.AppendUint64(b, e.Term)
	b = binary.LittleEndian.AppendUint64(b, uint64(appended))
	b = append(b, byte(e.Type))
	b = binary.LittleEndian.AppendUint32(b, uint32(len(e.Data)))
	b = binary.LittleEndian.AppendUint32(b, uint32(len(e.Extensions)))
	b = append(b, e.Data...)
	return append(b, e.Extensions...)
}

// decodeEntry returns the entry at the start of b and its encoded size, or nil if b is too short.
// The entry aliases b.
func decodeEntry(b []byte) (e *raft.Log, size int) {
	if len(b) < entryHead {
		return nil, 0
	}
	data, extensions := int(binary.LittleEndian.Uint32(b[25:])), int(binary.LittleEndian.Uint32(b[29:]))
	size = entryHead + data + extensions
	if size > len(b) {
		return nil, 0
	}

	e = &raft.Log{
		Index: binary.LittleEndian.Uint64(b),
		Term:  binary.LittleEndian.Uint64(b[8:]),
		Type:  raft.LogType(b[24]),
	}
	if appended := int64(binary.LittleEndian.Uint64(b[16:])); appended != 0 {
		e.AppendedAt = time.Unix(0, appended)
	}
	if data > 0 {
		e.Data = b[entryHead : entryHead+data : entryHead+data]
	}
	if extensions > 0 {
		e.Extensions = b[entryHead+data : size : size]
	}
	return e, size
}
