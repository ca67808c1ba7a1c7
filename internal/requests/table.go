// Package requests has the table of executed requests: a line of text for each, the oldest
// first, found by the request's id. Only the caller reads the lines.
//
// Begin with Table.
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

// Table has up to half a million records, and hardly one is ever read. So they are kept as
// lines, many in one piece of memory: a garbage collection takes longer the more pieces there
// are.
//
// A copy of a table may be read while the original is changed, see Fork.
type Table struct {
	trees   any   // a *trees, or nil in an empty table; see [treesOf]
	last    *page // gets the next records; nil before the first one
	removed int   // deleted records at the beginning of the first page
	count   int   // records in the table
}

// trees holds the copy-on-write maps of a table.
type trees struct {
	pages  btree.Map[uint64, *page]  // first sequence -> full page
	newest btree.Map[uint64, uint64] // keyOf an id -> sequence of the newest record with that key
}

// treesOf returns the trees of a table. They are kept in an interface so that the packages that
// import this one do not instantiate btree.Map again, which slows down the build.
func treesOf(t *Table) *trees {
	if t.trees == nil {
		return new(trees)
	}
	return t.trees.(*trees)
}

// Record is a request without its line.
type Record struct {
	Sequence uint64 // higher than that of the record before
	ID       string
	Mark
}

// Mark is what the caller needs of a record without reading its line.
type Mark struct {
	Time int64     // microseconds since the Unix epoch
	Sum  [4]uint64 // digest of the record
}

// page has the records of consecutive sequences.
type page struct {
	first uint64
	marks []mark
	lines []byte
	ended bool // the page is full, and the lines are compressed
}

type mark struct {
	Mark
	key    uint64 // keyOf the id, with check
	before uint64 // 1 + the sequence of the record before it with the same key; 0: there is none
	check  uint32
	end    uint32 // of the line
}

const (
	pageRecords = 64
	pageBytes   = pageRecords * 288 // the usual line has 270
)

// Len returns the number of records.
func (t *Table) Len() int { return t.count }

// Fork returns a copy. Only the owner of t may call it.
func (t *Table) Fork() Table {
	c := *t
	c.trees = &trees{pages: *treesOf(t).pages.Copy(), newest: *treesOf(t).newest.Copy()}
	c.last = t.last.copy()
	return c
}

// Overlay returns a copy that must not be forked. Many may be made of one table at a time.
func (t *Table) Overlay() Table {
	c := *t
	private := *treesOf(t)
	c.trees = &private
	c.last = t.last.copy()
	return c
}

// copy returns a page that can get other records than p, which may be nil.
func (p *page) copy() *page {
	if p == nil {
		return nil
	}
	return &page{first: p.first, marks: slices.Clip(p.marks), lines: slices.Clip(p.lines)}
}

// Add adds a record with its line behind all others.
func (t *Table) Add(r Record, line []byte) {
	t.trees = treesOf(t)
	if p := t.last; p == nil || len(p.marks) == pageRecords || r.Sequence != p.first+uint64(len(p.marks)) {
		t.endPage()
		t.last = &page{first: r.Sequence, marks: make([]mark, 0, pageRecords), lines: make([]byte, 0, pageBytes)}
	}

	m := mark{Mark: r.Mark}
	m.key, m.check = keyOf(r.ID)
	if before, found := treesOf(t).newest.Set(m.key, r.Sequence); found {
		m.before = 1 + before
	}
	p := t.last
	p.lines = append(p.lines, line...)
	m.end = uint32(len(p.lines))
	p.marks = append(p.marks, m)
	t.count++
}

// endPage puts the last page to the full ones.
func (t *Table) endPage() {
	if p := t.last; p != nil {
		treesOf(t).pages.Set(p.first, &page{first: p.first, marks: p.marks, lines: bytes.Clone(s2.Encode(nil, p.lines)), ended: true})
	}
}

// oldestPage returns the first page, nil if there is no record.
func (t *Table) oldestPage() *page {
	if _, p, ok := treesOf(t).pages.Min(); ok {
		return p
	}
	return t.last
}

// Oldest returns the mark of the oldest record, nil if there is none.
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
		if p.ended {
			treesOf(t).pages.Delete(p.first)
		} else {
			t.last = nil
		}
	}
}

// Find yields the records that may have a request id, the newest first. Nearly always there is
// one at most, but the caller must compare the id.
//
//go:noinline
func (t *Table) Find(id string) iter.Seq2[[]byte, Mark] {
	return func(yield func([]byte, Mark) bool) {
		key, check := keyOf(id)
		sequence, found := treesOf(t).newest.Get(key)
		for found {
			p, i := t.find(sequence)
			if p == nil {
				return // deleted
			}
			m := p.marks[i]
			if m.check == check && !yield(p.line(p.text(), i), m.Mark) {
				return
			}
			found, sequence = m.before > 0, m.before-1
		}
	}
}

// find returns the page of a record and its index there, nil if it is not remembered.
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

// text returns the lines of the page.
func (p *page) text() []byte {
	if !p.ended {
		return p.lines
	}
	text, err := s2.Decode(nil, p.lines)
	if err != nil {
		panic(err) // impossible: endPage has compressed it
	}
	return text
}

// line returns the line of a record in the text of the page.
func (p *page) line(text []byte, index int) []byte {
	begin := uint32(0)
	if index > 0 {
		begin = p.marks[index-1].end
	}
	return text[begin:p.marks[index].end]
}

// keySeed keeps callers from choosing ids with equal keys.
var keySeed = maphash.MakeSeed()

// keyOf returns two numbers by which a request id is found. Different ids rarely have the
// same key, and hardly ever both. A UUIDv7 begins with its time, and so does its key: new records
// are neighbours in the tree, of which fewer nodes change then.
func keyOf(id string) (key uint64, check uint32) {
	sum := maphash.String(keySeed, id)
	var b [8]byte
	binary.BigEndian.PutUint64(b[:], sum)
	if len(id) == 36 {
		_, _ = hex.Decode(b[:6], []byte(id[:8]+id[9:13])) // the time in milliseconds; other ids may have any key
	}
	return binary.BigEndian.Uint64(b[:]), uint32(sum >> 32)
}
