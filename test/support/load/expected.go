package load

import (
	"fmt"
	"strings"

	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/histories"
)

// expected tracks the requests whose effects readers may see. A request can
// take effect before its response arrives.
type expected struct {
	removals  map[string]*removal // by path; a tenant's entry covers all of its documents
	rotations map[string]int      // number in flight, by keyset path
	restores  []*restore
}

// removal tracks the deletions of one path.
type removal struct {
	pending int    // number in flight
	last    uint64 // revision of the last acknowledged deletion
}

// restore tracks a restore from the moment it is requested.
type restore struct {
	op       *histories.Op
	number   int
	after    uint64 // highest acknowledged revision when it was requested
	revision uint64 // revision of the restore; 0 until known
}

func newExpected() expected {
	return expected{removals: map[string]*removal{}, rotations: map[string]int{}}
}

// expect notes that a write is about to be sent.
func (l *Ledger) expect(o *histories.Op) {
	l.mu.Lock()
	defer l.mu.Unlock()
	e := &l.expected
	switch o.Kind {
	case histories.Rotate:
		e.rotations[o.Doc]++
	case histories.Delete:
		if e.removals[o.Doc] == nil {
			e.removals[o.Doc] = new(removal)
		}
		e.removals[o.Doc].pending++
	case histories.Restore:
		e.restores = append(e.restores, &restore{op: o, number: len(e.restores) + 1, after: l.newest})
	}
}

// settle records that the outcome of a write is known.
func (e *expected) settle(o *histories.Op) {
	switch o.Kind {
	case histories.Rotate:
		e.rotations[o.Doc]--
	case histories.Delete:
		r := e.removals[o.Doc]
		r.pending--
		r.last = max(r.last, o.Revision)
	case histories.Restore:
		for _, r := range e.restores {
			if r.op != o {
				continue
			}
			if r.revision = o.Revision; o.Said != histories.Done {
				r.revision = r.after // finished without effect
			}
		}
	}
}

// mayBeGone reports whether a deletion or a restore may have removed a document
// that existed at the given revision.
func (l *Ledger) mayBeGone(path string, revision uint64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	e := &l.expected
	for _, name := range []string{path, tenantOf(path)} {
		if r := e.removals[name]; r != nil && (r.pending > 0 || r.last > revision) {
			return true
		}
	}
	for _, r := range e.restores {
		if r.revision > 0 && r.revision <= revision {
			continue
		}
		// If the tenant was recreated after the archive was saved, the restore
		// removes all of its documents before it publishes the archived ones.
		was := e.removals[tenantOf(path)]
		if _, kept := r.op.Archive[path]; !kept || was != nil && (was.pending > 0 || was.last > r.op.Saved) {
			return true
		}
	}
	return false
}

// describeRemovals describes the requests that mayBeGone considers, for failure
// messages.
func (l *Ledger) describeRemovals(path string) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	var out []string
	for _, name := range []string{path, tenantOf(path)} {
		if r := l.expected.removals[name]; r != nil {
			out = append(out, fmt.Sprintf("%s: %d removals are asked for, the last was at %d", name, r.pending, r.last))
		}
	}
	for _, r := range l.expected.restores {
		_, kept := r.op.Archive[path]
		out = append(out, fmt.Sprintf("restore %d: saved at %d, asked for after %d, done at %d, with this document: %v", r.number, r.op.Saved, r.after, r.revision, kept))
	}
	return strings.Join(out, "; ")
}

// restored returns a restore whose archive has the document at the given revision, or nil. It
// skips the restores numbered up to and including later.
func (l *Ledger) restored(path string, revision uint64, later int) *restore {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, r := range l.expected.restores {
		if d, there := r.op.Archive[path]; r.number > later && there && d.Revision == revision {
			return r
		}
	}
	return nil
}

// crossed reports whether a restore may have happened between two revisions.
func (l *Ledger) crossed(from, to uint64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, r := range l.expected.restores {
		if (r.revision == 0 || r.revision > from) && r.after < to {
			return true
		}
	}
	return false
}

// published reports whether all restores have finished at or before the given
// revision. Until then, a JWKS may already be restored while its keyset is not.
func (l *Ledger) published(revision uint64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, r := range l.expected.restores {
		if r.revision == 0 || r.revision > revision {
			return false
		}
	}
	return true
}

// restores returns the number of restores requested so far.
func (l *Ledger) restores() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.expected.restores)
}

// rotating returns a tenant with a key rotation in flight, or "".
func (l *Ledger) rotating() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	for path, n := range l.expected.rotations {
		if ref, err := store.ParsePath(path); err == nil && n > 0 && ref.Kind == "keyset" {
			return ref.Tenant
		}
	}
	return ""
}

// tenantOf is the path of the tenant that a document belongs to.
func tenantOf(path string) string { return store.TenantPath(slugOf(path)) }

// slugOf is the tenant that a document belongs to.
func slugOf(path string) string { return strings.SplitN(path, "/", 3)[1] }

// belongs reports whether deleting the document at deleted also removes path,
// because it is the same document or its tenant.
func belongs(path, deleted string) bool {
	return path == deleted || deleted == tenantOf(path)
}
