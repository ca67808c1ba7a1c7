package load

import (
	"maps"
	"sync"
	"time"

	"github.com/cpctl/cpctl/test/support/histories"
)

// Ledger records the responses that clients got, and the state that the
// acknowledged writes should produce. It is safe for concurrent use.
type Ledger struct {
	Findings *Findings

	began time.Time

	mu           sync.Mutex
	ops          []*histories.Op // since the last check
	acknowledged int             // total number of acknowledged writes
	refused      int             // writes rejected for lack of a leader or of disk space
	hidden       int             // writes acknowledged before they were published
	counted      chan struct{}   // closed at the next acknowledgment
	newest       uint64          // highest revision that was acknowledged
	revisions    map[string]uint64
	outages      int // count of outage starts and ends; odd during an outage
	expected     expected

	state state // only checks use this field, and they run on the test's goroutine
}

// NewLedger returns a ledger that starts with the given documents at the given
// revision.
func NewLedger(revision uint64, docs map[string]histories.Doc) *Ledger {
	found := new(Findings)
	return &Ledger{
		Findings:  found,
		began:     time.Now(),
		counted:   make(chan struct{}),
		newest:    revision,
		revisions: revisionsOf(docs),
		expected:  newExpected(),
		state:     newState(found, revision, docs),
	}
}

func revisionsOf(docs map[string]histories.Doc) map[string]uint64 {
	out := map[string]uint64{}
	for path, d := range docs {
		out[path] = d.Revision
	}
	return out
}

// Now returns the time since the ledger was created, which is the clock of all
// clients.
func (l *Ledger) Now() time.Duration { return time.Since(l.began) }

// Ask records the start of an operation. Its outcome is unknown until the
// client sets it.
func (l *Ledger) Ask(o *histories.Op) *histories.Op {
	l.mu.Lock()
	defer l.mu.Unlock()
	o.Said, o.Call = histories.Unknown, l.Now()
	l.ops = append(l.ops, o)
	return o
}

// Ops returns the operations since the last check. Their clients may still
// modify them.
func (l *Ledger) Ops() []*histories.Op {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.ops
}

// Acknowledged returns the number of acknowledged writes, and a channel that is
// closed at the next one.
func (l *Ledger) Acknowledged() (int, <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.acknowledged, l.counted
}

// Refused returns the number of writes that were rejected for lack of a leader
// or of disk space.
func (l *Ledger) Refused() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.refused
}

// Hidden returns the number of writes that a node acknowledged before it had
// published them.
func (l *Ledger) Hidden() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.hidden
}

// RevisionOf returns the last acknowledged revision of a document, or 0 if it
// is not known to exist.
func (l *Ledger) RevisionOf(path string) uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.revisions[path]
}

// Outage marks the start or the end of a simulated power loss. Responses in
// between are ignored, because the node may have sent them after its disk was
// cut off.
func (l *Ledger) Outage() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.outages++
}

// sending returns the outage counter. Call it before sending a request.
func (l *Ledger) sending() (outages int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.outages
}

// countsLocked reports whether a response is valid because no outage overlapped its request.
// sent is the outage counter from before the request.
func (l *Ledger) countsLocked(sent int) bool { return sent == l.outages && sent%2 == 0 }

// changedLocked notes an acknowledged change.
func (l *Ledger) changedLocked(o *histories.Op) {
	l.newest = max(l.newest, o.Revision)
	l.acknowledged++
	close(l.counted)
	l.counted = make(chan struct{})

	switch o.Kind {
	case histories.Delete:
		maps.DeleteFunc(l.revisions, func(path string, _ uint64) bool { return belongs(path, o.Doc) })
	case histories.Restore:
		l.revisions = revisionsOf(o.Archive)
	default:
		l.revisions[o.Doc] = o.Revision
	}
}
