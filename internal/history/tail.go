package history

import (
	"bytes"
	"encoding/json"
	"slices"
	"sync"

	"github.com/cpctl/cpctl/pkg/store"
)

// tailBytes is the maximum size of a tail's lines.
const tailBytes = 256 << 10

// tail holds the end of the newest file in memory, as consecutive blocks. All watchers read the same
// few lines there, so they share the decoded changes and do not open the file.
type tail []*block

// block holds the lines of the commands between two points. It is immutable.
type block struct {
	from, to Point
	text     []byte
	lines    func() []tailLine // splits text on the first call
}

// tailLine is a line of a block.
type tailLine struct {
	text   []byte
	change func() *Change // decodes text on the first call; nil result if it is invalid
}

// with returns the tail with another block, which holds a copy of text. It leaves t unchanged for
// its readers.
func (t tail) with(from, to Point, text []byte) tail {
	if len(text) > tailBytes {
		return nil
	}

	b := &block{from: from, to: to, text: bytes.Clone(text)}
	b.lines = sync.OnceValue(func() (lines []tailLine) {
		for line := range bytes.Lines(b.text) {
			line = bytes.TrimSuffix(line, []byte("\n"))
			lines = append(lines, tailLine{line, sync.OnceValue(func() *Change { return decodeShared(line) })})
		}
		return lines
	})

	t = append(t, b)
	size := 0
	for i, b := range slices.Backward(t) {
		size += len(b.text)
		if size > tailBytes {
			return t[i+1:]
		}
	}
	return t
}

// after returns the blocks with the changes after a revision. It returns nil if there are no such
// changes, or if the tail lacks some of them.
func (t tail) after(revision uint64) tail {
	for i, b := range slices.Backward(t) {
		if b.to.Revision <= revision {
			break
		}
		if b.from.Revision <= revision {
			return t[i:]
		}
	}
	return nil
}

// sharedDifference lets all copies of a change compare its documents only once.
type sharedDifference struct {
	before, after json.RawMessage
	compute       func() ([]store.FieldDifference, error)
}

// appliesTo reports whether c still has the same documents. [Page.Restrict] may have removed one.
func (d *sharedDifference) appliesTo(c *Change) bool {
	return bytes.Equal(d.before, c.Before) && bytes.Equal(d.after, c.After)
}

// decodeShared is like [decodeLine], for a change that is copied for many readers.
func decodeShared(line []byte) *Change {
	c := decodeLine(line)
	if c != nil {
		d := &sharedDifference{before: c.Before, after: c.After}
		d.compute = sync.OnceValues(func() ([]store.FieldDifference, error) { return store.Difference(d.before, d.after) })
		c.shared = d
	}
	return c
}

// decodeLine returns the change in a line, or nil if the line is invalid.
func decodeLine(line []byte) *Change {
	c := new(Change)
	if json.Unmarshal(line, c) != nil {
		return nil
	}
	return c
}
