package audit

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"time"
)

// Cursor is a reader's position in the log. The zero value is the beginning of the log. Seq alone
// determines the position. File and Offset are only hints that make the position faster to find.
type Cursor struct {
	Seq    uint64 `json:"seq"`    // sequence number of the last audit record read
	File   uint64 `json:"file"`   // sequence number of the first audit record in the file that holds record Seq
	Offset int64  `json:"offset"` // byte offset just past the last audit record read
}

// Page is a batch of audit records, oldest first.
type Page struct {
	Lines   []string `json:"lines"`
	Next    Cursor   `json:"next"`
	More    bool     `json:"more"`    // there are more audit records
	Damaged int      `json:"damaged"` // number of audit records that were skipped because they are damaged
}

// logFile is a file of the log that is open for reading.
type logFile struct {
	f        *os.File
	firstSeq uint64
	lastSeq  uint64 // sequence number of the last audit record; set only for rotated files
	size     int64
	newest   bool // this is the current file
}

// openPart opens a file for reading.
func openPart(dir, name string, p *logFile) (_ *logFile, err error) {
	p.f, err = os.Open(filepath.Join(dir, name))
	if err != nil {
		return nil, err
	}
	return p, nil
}

// offsetBefore returns the offset of an audit record at or shortly before the one with the given
// sequence number, or 0. It uses a binary search, which treats a damaged record as too late.
func (f *logFile) offsetBefore(seq uint64) int64 {
	const closeEnough = 4 << 10
	r := bufio.NewReaderSize(nil, 2*closeEnough)
	low, high := int64(0), f.size
	for high-low > closeEnough {
		middle := low + (high-low)/2
		r.Reset(io.NewSectionReader(f.f, middle, min(f.size-middle, 2*maxLine)))
		partial, _ := r.ReadBytes('\n') // after an error, line is incomplete and fails to parse
		line, _ := r.ReadBytes('\n')
		if found, _, err := readPosition(bytes.TrimSuffix(line, []byte("\n"))); err == nil && found <= seq {
			low = middle + int64(len(partial))
		} else {
			high = middle
		}
	}
	return low
}

// Sieve is a fast check on an undecoded audit record. A read omits the records for which it returns false, but still
// checks their hashes. A nil Sieve omits nothing.
type Sieve func(line []byte) bool

// sievedShare is how many omitted bytes count as one toward the size of a page, so that a read still ends soon.
const sievedShare = 64

// addLines adds the audit records of a file to a page and reports whether the page is full.
func (p *Page) addLines(from *logFile, since time.Time, maxBytes int, wanted Sieve, size *int) (full bool, err error) {
	if st, err := from.f.Stat(); err == nil && !from.newest && st.ModTime().Before(since) {
		return false, nil // the file was last written before the requested start time
	}

	at, useOffset := int64(0), p.Next.File == from.firstSeq && p.Next.Offset > 0 && p.Next.Offset <= from.size
	if useOffset {
		at = p.Next.Offset
	} else if p.Next.Seq > from.firstSeq {
		at = from.offsetBefore(p.Next.Seq)
	}
	r := bufio.NewReaderSize(io.NewSectionReader(from.f, at, from.size-at), maxLine)
	for {
		b, err := r.ReadSlice('\n')
		at += int64(len(b))
		if errors.Is(err, bufio.ErrBufferFull) { // too long to be a valid audit record
			p.Damaged++
			for errors.Is(err, bufio.ErrBufferFull) {
				b, err = r.ReadSlice('\n')
				at += int64(len(b))
			}
			b = nil
		}

		if errors.Is(err, io.EOF) {
			return false, nil
		}
		if err != nil {
			return false, err
		}
		if b == nil {
			continue
		}

		seq, written, err := readPosition(b[:len(b)-1])
		if useOffset && (err != nil || seq != p.Next.Seq+1) { // the cursor's offset is wrong
			p.Next.Offset = 0
			return p.addLines(from, since, maxBytes, wanted, size)
		}

		useOffset = false
		if err != nil {
			p.Damaged++
			continue
		}
		if seq <= p.Next.Seq {
			continue
		}
		if written.Before(since) {
			p.Next = Cursor{seq, from.firstSeq, at}
			continue
		}
		if *size >= maxBytes {
			return true, nil
		}

		p.Next = Cursor{seq, from.firstSeq, at}
		if wanted != nil && !wanted(b) {
			*size += len(b) / sievedShare
			continue
		}
		p.Lines = append(p.Lines, string(b[:len(b)-1]))
		*size += len(b)
	}
}
