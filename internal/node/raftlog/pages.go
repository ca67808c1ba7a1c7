package raftlog

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"os"
	"slices"
)

// pageFile validates the structure of raft.db, which is a bbolt file in format version 2.
//
// bbolt itself checks only the two meta pages. It trusts all other pages, which it
// reads through mapped memory. If the newer meta page is damaged, it uses the older
// one, and with it an older state of the log. So the whole file is checked before bbolt
// opens it.
//
// Pages have no checksum, but bbolt packs them tightly: the elements come first, followed by their
// data, over as many pages as necessary. A flipped bit in a count, offset or length therefore
// causes a gap, an overlap or leftover bytes. A flipped bit in a key or pointer breaks the key
// order or leads to the wrong page. The only case that passes is a pointer to an older copy of the
// same page, which the entry checksums (checksum.go) and the tail file (open.go) detect.
type pageFile struct {
	file io.ReaderAt
	size int64  // file size in bytes
	page int64  // page size in bytes
	high uint64 // high-water mark: all pages in use have lower IDs
	free uint64 // first page of the freelist, or boltNoList
	seen map[uint64]bool

	conf        map[string][]byte // stable store values
	first, last uint64            // range of log indexes, or 0 if the log is empty
	sizes       []int             // stored size of each entry in bytes
}

const (
	boltMagic   = 0xED0CDAED
	boltVersion = 2
	boltHead    = 16 // size of a page header
	boltElement = 16 // size of a leaf or branch element
	boltBucket  = 16 // size of a bucket header, which precedes an inline page
	boltNoList  = ^uint64(0)
	maxPage     = 64 << 10
	maxDepth    = 20 // limit on the depth of the tree; ample, because each branch page has at least two children

	pageBranch   = 1
	pageLeaf     = 2
	pageMeta     = 4
	pageFree     = 16
	freeOverflow = 1<<16 - 1 // marks a freelist whose length does not fit into the page header

	leafBucket = 1 // flag of an element that is a bucket
)

var order = binary.NativeEndian

// readPages validates the structure of a log file from its meta pages to its last leaf. The result
// includes the stable store values and the range of log indexes.
func readPages(f *os.File) (*pageFile, error) {
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}

	p := &pageFile{file: f, size: info.Size(), seen: map[uint64]bool{}, conf: map[string][]byte{}}
	root, err := p.meta()
	if err != nil {
		return nil, err
	}
	if err := p.buckets(root); err != nil {
		return nil, err
	}
	return p, p.freeList()
}

// meta reads both meta pages and returns the root page that the newer one points to. A power
// failure cannot damage a meta page, because each fits in one sector, which a disk writes
// atomically.
func (p *pageFile) meta() (root uint64, err error) {
	var newest uint64
	for i := range uint64(2) {
		if i == 0 {
			p.page = 1 << 12 // provisional, until the first meta page gives the real size
		}
		b := make([]byte, 512)
		if _, err := p.file.ReadAt(b, int64(i)*p.page); err != nil {
			return 0, fmt.Errorf("read meta page %d: %w", i, unexpectedEnd(err))
		}

		m := b[boltHead:]
		sum := fnv.New64a()
		sum.Write(m[:56])
		size := int64(order.Uint32(m[8:]))
		txid := order.Uint64(m[48:])
		validHeader := order.Uint64(b) == i && order.Uint16(b[8:]) == pageMeta && order.Uint32(m) == boltMagic && order.Uint32(m[4:]) == boltVersion
		validSize := size >= 1<<10 && size <= maxPage && size&(size-1) == 0
		sizesDiffer := i == 1 && size != p.page
		if !validHeader || order.Uint64(m[56:]) != sum.Sum64() || !validSize || sizesDiffer {
			return 0, fmt.Errorf("meta page %d is damaged", i)
		}

		p.page = size
		if i == 0 || txid > newest {
			newest = txid
			root = order.Uint64(m[16:])
			p.high = order.Uint64(m[40:])
			p.free = order.Uint64(m[32:])
		}
	}

	if p.high > uint64(p.size/p.page) {
		return 0, fmt.Errorf("file is truncated: it has %d bytes, but uses %d pages of %d bytes", p.size, p.high, p.page)
	}
	return root, nil
}

// buckets reads the root page and its two buckets: the log and the stable store.
func (p *pageFile) buckets(root uint64) error {
	b, err := p.read(root)
	if err != nil {
		return err
	}

	var names []string
	err = leaf(b, func(flags uint32, key, value []byte) error {
		names = append(names, string(key))
		if flags != leafBucket || len(value) < boltBucket || order.Uint64(value[8:]) != 0 {
			return fmt.Errorf("page %d: %q is not a bucket", root, key)
		}

		each := p.value
		if string(key) == "logs" {
			each = p.entry
		}
		if top := order.Uint64(value); top != 0 {
			if len(value) != boltBucket {
				return fmt.Errorf("page %d: bucket %q is too long", root, key)
			}
			return p.readTree(top, nil, nil, maxDepth, each)
		}

		inline := value[boltBucket:]
		if len(inline) < boltHead || order.Uint64(inline) != 0 || order.Uint16(inline[8:]) != pageLeaf || order.Uint32(inline[12:]) != 0 {
			return fmt.Errorf("page %d: bucket %q is damaged", root, key)
		}
		if used, err := checkPacked(inline); err != nil || used != int64(len(inline)) {
			return fmt.Errorf("page %d: bucket %q is damaged", root, key)
		}
		return leaf(inline, withoutFlags(each))
	})
	if err == nil && (len(names) != 2 || names[0] != "conf" || names[1] != "logs") {
		err = fmt.Errorf("page %d: found buckets %q, expected conf and logs", root, names)
	}
	return err
}

// readTree reads a page and all pages below it in the tree. Every key in them must satisfy low <=
// key < high.
func (p *pageFile) readTree(id uint64, low, high []byte, depth int, each func(key, value []byte) error) error {
	b, err := p.read(id)
	if err != nil {
		return err
	}

	within := func(key []byte) error {
		if (low != nil && bytes.Compare(key, low) < 0) || (high != nil && bytes.Compare(key, high) >= 0) {
			return fmt.Errorf("page %d: key %x is out of range", id, key)
		}
		return nil
	}
	if order.Uint16(b[8:]) == pageLeaf {
		return leaf(b, withoutFlags(func(key, value []byte) error {
			return errors.Join(within(key), each(key, value))
		}))
	}
	if depth == 0 {
		return fmt.Errorf("page %d: page tree contains a cycle", id)
	}

	type child struct {
		key []byte
		id  uint64
	}
	var children []child
	err = elements(b, func(e, data []byte) error {
		key := data
		children = append(children, child{key, order.Uint64(e[8:])})
		return within(key)
	})
	if err != nil {
		return err
	}

	for i, c := range children {
		end := high
		if i+1 < len(children) {
			end = children[i+1].key
		}
		if err := p.readTree(c.id, c.key, end, depth-1, each); err != nil {
			return err
		}
	}

	return nil
}

// freeList validates bbolt's list of free pages. The list exists only if another program has opened
// the file for writing. No page on the list may be in use, because bbolt would overwrite it.
func (p *pageFile) freeList() error {
	if p.free == boltNoList {
		return nil
	}

	b, err := p.readExtent(p.free, pageFree)
	if err != nil {
		return err
	}

	ids, count := b[boltHead:], uint64(order.Uint16(b[10:]))
	if count == freeOverflow { // the real count precedes the IDs
		ids, count = ids[8:], order.Uint64(ids)
	}
	if count > uint64(len(ids)/8) {
		return fmt.Errorf("page %d is damaged: too small to list %d free pages", p.free, count)
	}

	before := uint64(1)
	for i := range count {
		id := order.Uint64(ids[8*i:])
		if id <= before || id >= p.high || p.seen[id] {
			return fmt.Errorf("page %d is damaged: page %d is wrongly listed as free", p.free, id)
		}
		before = id
	}

	return nil
}

// read returns a branch or leaf page with its overflow pages.
func (p *pageFile) read(id uint64) ([]byte, error) {
	b, err := p.readExtent(id, pageBranch, pageLeaf)
	if err != nil {
		return nil, err
	}

	pages := int64(len(b)) / p.page
	used, err := checkPacked(b)
	if err == nil && (used+p.page-1)/p.page != pages {
		err = fmt.Errorf("its content size (%d bytes) does not match its length (%d pages)", used, pages)
	}
	if err != nil {
		return nil, fmt.Errorf("page %d is damaged: %w", id, err)
	}
	return b, nil
}

// readExtent returns a page with its overflow pages and marks them as seen. The page must be of
// one of the given kinds.
func (p *pageFile) readExtent(id uint64, kinds ...uint16) ([]byte, error) {
	head := make([]byte, boltHead)
	if id < 2 || id >= p.high {
		return nil, fmt.Errorf("reference to unused page %d", id)
	}
	if _, err := p.file.ReadAt(head, int64(id)*p.page); err != nil {
		return nil, fmt.Errorf("page %d cannot be read: %w", id, unexpectedEnd(err))
	}

	flags, more := order.Uint16(head[8:]), uint64(order.Uint32(head[12:]))
	if order.Uint64(head) != id || !slices.Contains(kinds, flags) || id+more >= p.high {
		return nil, fmt.Errorf("page %d is damaged: invalid page header", id)
	}

	for i := id; i <= id+more; i++ {
		if p.seen[i] {
			return nil, fmt.Errorf("page %d is used twice", i)
		}
		p.seen[i] = true
	}

	b := make([]byte, int64(more+1)*p.page)
	if _, err := p.file.ReadAt(b, int64(id)*p.page); err != nil {
		return nil, fmt.Errorf("page %d cannot be read: %w", id, unexpectedEnd(err))
	}
	return b, nil
}

// checkPacked checks that the elements of a page and their data follow each other
// without gaps, and returns their size.
func checkPacked(b []byte) (used int64, err error) {
	err = elements(b, func(_, data []byte) error { used += boltElement + int64(len(data)); return nil })
	return used + boltHead, err
}

// elements calls the function each for every element of a page, passing the element's data. The
// data is the key in a branch page, and the key and value in a leaf page.
func elements(b []byte, each func(element, data []byte) error) error {
	if len(b) < boltHead {
		return errors.New("page is too short")
	}

	isLeaf, count := order.Uint16(b[8:]) == pageLeaf, int64(order.Uint16(b[10:]))
	next, size := int64(boltHead+count*boltElement), int64(len(b))
	if next > size {
		return fmt.Errorf("page is too small for %d elements", count)
	}

	var before []byte
	for i := range count {
		at := boltHead + i*boltElement
		e := b[at : at+boltElement]
		pos := int64(order.Uint32(e))
		ksize := int64(order.Uint32(e[4:]))
		vsize := int64(0)
		if isLeaf {
			pos = int64(order.Uint32(e[4:]))
			ksize = int64(order.Uint32(e[8:]))
			vsize = int64(order.Uint32(e[12:]))
		}
		end := next + ksize + vsize
		if at+pos != next || ksize == 0 || end > size {
			return fmt.Errorf("element %d has an invalid offset or size", i)
		}

		key := b[next : next+ksize]
		if i > 0 && bytes.Compare(before, key) >= 0 {
			return fmt.Errorf("element %d is out of order", i)
		}

		before = key
		if err := each(e, b[next:end]); err != nil {
			return err
		}
		next = end
	}

	return nil
}

// leaf calls the function each for every key in a leaf page.
func leaf(b []byte, each func(flags uint32, key, value []byte) error) error {
	return elements(b, func(e, data []byte) error {
		ksize := order.Uint32(e[8:])
		return each(order.Uint32(e), data[:ksize], data[ksize:])
	})
}

// withoutFlags adapts a callback for use with [leaf] on pages that must not contain buckets.
func withoutFlags(each func(key, value []byte) error) func(uint32, []byte, []byte) error {
	return func(flags uint32, key, value []byte) error {
		if flags != 0 {
			return fmt.Errorf("key %x has unexpected flags", key)
		}
		return each(key, value)
	}
}

// entry records an entry of the log. Its content is checked later, with its checksum.
func (p *pageFile) entry(key, value []byte) error {
	if len(key) != 8 {
		return fmt.Errorf("key %x is not a log index", key)
	}

	index := binary.BigEndian.Uint64(key)
	switch {
	case p.last == 0:
		p.first = index
	case index != p.last+1:
		return fmt.Errorf("expected log entry %d, found entry %d", p.last+1, index)
	}

	p.last = index
	if index == 0 {
		return errors.New("invalid log index 0")
	}

	p.sizes = append(p.sizes, len(value))
	return nil
}

func (p *pageFile) value(key, value []byte) error {
	p.conf[string(key)] = bytes.Clone(value)
	return nil
}

// unexpectedEnd replaces io.EOF with an error that says the file is truncated.
func unexpectedEnd(err error) error {
	if errors.Is(err, io.EOF) {
		return errors.New("file is truncated")
	}
	return err
}
