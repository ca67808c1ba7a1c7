package snapshot

import (
	"bytes"
	"iter"
	"strings"

	"github.com/cpctl/cpctl/pkg/store"
)

// Change describes one document that differs between two states.
type Change struct {
	Op   byte   // '+' if only in the second state, '-' if only in the first, '~' if modified
	Path string // relative to data/
}

func (c Change) String() string { return string(c.Op) + " " + c.Path }

// Diff yields the differences between a and b under tenants/ and keys/, sorted by path.
func Diff(a, b *store.Image) iter.Seq[Change] {
	return func(yield func(Change) bool) {
		nextA, stopA := iter.Pull(documents(a))
		defer stopA()
		nextB, stopB := iter.Pull(documents(b))
		defer stopB()
		da, inA := nextA()
		db, inB := nextB()
		for inA || inB {
			switch {
			case !inB, inA && da.Path < db.Path: // only a has the next path
				if !yield(Change{'-', da.Path}) {
					return
				}
				da, inA = nextA()
			case !inA, db.Path < da.Path: // only b has it
				if !yield(Change{'+', db.Path}) {
					return
				}
				db, inB = nextB()
			default:
				modified := da != db && !bytes.Equal(da.Bytes, db.Bytes)
				if modified && !yield(Change{'~', da.Path}) {
					return
				}
				da, inA = nextA()
				db, inB = nextB()
			}
		}
	}
}

// documents yields the published documents, sorted by path.
func documents(img *store.Image) iter.Seq[*store.Doc] {
	return func(yield func(*store.Doc) bool) {
		for d := range img.Scan("") {
			if !strings.HasPrefix(d.Path, store.SystemPrefix) && !yield(d) {
				return
			}
		}
	}
}
