// Package requests stores the table of executed requests, which the cluster uses to deduplicate
// retries. A [Table] holds one line of text per request, oldest first, indexed by request ID. The
// lines are opaque to this package.
package requests

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"hash/maphash"
	"iter"
	"slices"

	"github.com/klauspost/compress/s2"
	"github.com/tidwall/btree"
)

// Table holds up to half a million records, which are rarely read. It packs many records into each
// allocation, because garbage collection time grows with the number of heap objects.
//
// A copy made with [Table.Fork] may be read while the original is modified.
type Table struct {
	trees   any   // holds a *trees, or nil in an empty table; [treesOf] explains the type
	last    *page // the page that receives new records; nil if there is none
	removed int   // number of removed records at the start of the first page
	count   int   // records in the table
}

// trees holds the copy-on-write maps of a table.
type trees struct {
	pages  btree.Map[uint64, *page]  // full pages, keyed by their first sequence number
	newest btree.Map[uint64, uint64] // maps the hash of a request ID to the sequence number of its newest record
}

// treesOf returns the trees of a table. They are kept in an interface so that the packages that
// import this one do not instantiate btree.Map again, which slows down the build.
func treesOf(t *Table) *trees {
	if t.trees == nil {
		return new(trees)
	}
	return t.trees.(*trees)
}

// Record identifies a request. Its line is passed separately.
type Record struct {
	Sequence uint64 // must be greater than that of the previous record
	ID       string
	Mark
}

// Mark holds the parts of a record that the caller needs without decoding its line.
type Mark struct {
	Time int64     // microseconds since the Unix epoch
	Sum  [4]uint64 // digest of the record
}

// page holds records with consecutive sequence numbers.
type page struct {
	first  uint64
	marks  []mark
	lines  []byte
	closed bool // the page takes no more records, and lines is compressed
}

type mark struct {
	Mark
	key      uint64 // key and check are the results of keyOf
	previous uint64 // 1 + the sequence of the previous record with the same key; 0 if none
	check    uint32
	end      uint32 // offset of the end of the record's line
}

const (
	pageRecords = 64
	pageBytes   = pageRecords * 288 // a typical line has 270 bytes
)

// Len returns the number of records.
func (t *Table) Len() int { return t.count }

// Fork returns a copy-on-write copy of t. Only the goroutine that owns t may call it.
func (t *Table) Fork() Table {
	c := *t
	c.trees = &trees{pages: *treesOf(t).pages.Copy(), newest: *treesOf(t).newest.Copy()}
	c.last = t.last.copy()
	return c
}

// Overlay returns a writable copy of t that must not be forked. Unlike [Table.Fork], it may be
// called concurrently.
func (t *Table) Overlay() Table {
	c := *t
	private := *treesOf(t)
	c.trees = &private
	c.last = t.last.copy()
	return c
}

// copy returns a page that can be appended to without affecting p. p may be nil.
func (p *page) copy() *page {
	if p == nil {
		return nil
	}
	return &page{first: p.first, marks: slices.Clip(p.marks), lines: slices.Clip(p.lines)}
}

// Add appends a record and its line to the table.
func (t *Table) Add(r Record, line []byte) {
	t.trees = treesOf(t)
	if p := t.last; p == nil || len(p.marks) == pageRecords || r.Sequence != p.first+uint64(len(p.marks)) {
		t.closePage()
		t.last = &page{first: r.Sequence, marks: make([]mark, 0, pageRecords), lines: make([]byte, 0, pageBytes)}
	}

	m := mark{Mark: r.Mark}
	m.key, m.check = keyOf(r.ID)
	if previous, found := treesOf(t).newest.Set(m.key, r.Sequence); found {
		m.previous = 1 + previous
	}
	p := t.last
	p.lines = append(p.lines, line...)
	m.end = uint32(len(p.lines))
	p.marks = append(p.marks, m)
	t.count++
}

// closePage compresses the last page and adds it to the closed pages.
func (t *Table) closePage() {
	if p := t.last; p != nil {
		//lint:ignore SA1019 log entries need S2 anyway
		compressed := bytes.Clone(s2.Encode(nil, p.lines))
		treesOf(t).pages.Set(p.first, &page{
			first:  p.first,
			marks:  p.marks,
			lines:  compressed,
			closed: true,
		})
	}
}

// oldestPage returns the first page, nil if there is no record.
func (t *Table) oldestPage() *page {
	if _, p, ok := treesOf(t).pages.Min(); ok {
		return p
	}
	return t.last
}

// Oldest returns the time and digest of the oldest record, or nil if the table is empty.
func (t *Table) Oldest() *Mark {
	p := t.oldestPage()
	if p == nil {
		return nil
	}
	return &p.marks[t.removed].Mark
}

// RemoveOldest removes the oldest record.
func (t *Table) RemoveOldest() {
	p := t.oldestPage()
	key, sequence := p.marks[t.removed].key, p.first+uint64(t.removed)
	if newest, _ := treesOf(t).newest.Get(key); newest == sequence {
		treesOf(t).newest.Delete(key)
	}

	t.removed++
	t.count--
	if t.removed == len(p.marks) {
		t.removed = 0
		if p.closed {
			treesOf(t).pages.Delete(p.first)
		} else {
			t.last = nil
		}
	}
}

// Find yields the records that may have the given request ID, newest first. There is almost never
// more than one, but hashes can collide, so the caller must compare the ID.
//
//go:noinline
func (t *Table) Find(id string) iter.Seq2[[]byte, Mark] {
	return func(yield func([]byte, Mark) bool) {
		key, check := keyOf(id)
		sequence, found := treesOf(t).newest.Get(key)
		for found {
			p, i := t.find(sequence)
			if p == nil {
				return // the record was removed
			}
			m := p.marks[i]
			if m.check == check && !yield(p.line(p.text(), i), m.Mark) {
				return
			}
			found, sequence = m.previous > 0, m.previous-1
		}
	}
}

// find returns a record's page and its index in that page. The page is nil if the record was
// removed.
func (t *Table) find(sequence uint64) (p *page, index int) {
	if t.last != nil && sequence >= t.last.first {
		p = t.last
	} else {
		treesOf(t).pages.Descend(sequence, func(_ uint64, page *page) bool { p = page; return false })
	}
	if p == nil {
		return nil, 0
	}
	index = int(sequence - p.first)
	if p == t.oldestPage() && index < t.removed {
		return nil, 0
	}
	return p, index
}

// All yields all records, the oldest first.
//
//go:noinline
func (t *Table) All() iter.Seq2[[]byte, Mark] {
	return func(yield func([]byte, Mark) bool) {
		removed := t.removed
		each := func(p *page) bool {
			text := p.text()
			for i := removed; i < len(p.marks); i++ {
				if !yield(p.line(text, i), p.marks[i].Mark) {
					return false
				}
			}
			removed = 0
			return true
		}
		more := true
		treesOf(t).pages.Scan(func(_ uint64, p *page) bool { more = each(p); return more })
		if more && t.last != nil {
			each(t.last)
		}
	}
}

// text returns the page's lines, decompressing them if necessary.
func (p *page) text() []byte {
	if !p.closed {
		return p.lines
	}
	text, err := s2.Decode(nil, p.lines)
	if err != nil {
		panic(err) // impossible: closePage compressed the data
	}
	return text
}

// line returns the line of the record at index. text is the result of p.text.
func (p *page) line(text []byte, index int) []byte {
	begin := uint32(0)
	if index > 0 {
		begin = p.marks[index-1].end
	}
	return text[begin:p.marks[index].end]
}

// keySeed prevents callers from choosing IDs whose keys collide.
var keySeed = maphash.MakeSeed()

// keyOf hashes a request ID into an index key and a check value. Different IDs rarely share a key,
// and almost never share both. The key of a UUIDv7 starts with its timestamp, so new records are
// adjacent in the B-tree and an insert copies fewer tree nodes.
func keyOf(id string) (key uint64, check uint32) {
	sum := maphash.String(keySeed, id)
	var b [8]byte
	binary.BigEndian.PutUint64(b[:], sum)
	if len(id) == 36 {
		// Decode the timestamp in milliseconds. An error is harmless, because any key works.
		_, _ = hex.Decode(b[:6], []byte(id[:8]+id[9:13]))
	}
	return binary.BigEndian.Uint64(b[:]), uint32(sum >> 32)
}
