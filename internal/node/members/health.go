package members

import (
	"sync"
	"time"

	"github.com/cpctl/cpctl/internal/node/transport"
	"github.com/cpctl/cpctl/pkg/cluster"
)

// memberHealth tracks how long each member has been continuously caught up or unresponsive. Only
// the leader polls often enough to know, and only its own observations count, so tracking restarts
// after an election or a pause of the process.
type memberHealth struct {
	mu      sync.Mutex      // guards the rest
	term    <-chan struct{} // identifies the leadership term, and is closed at its end
	began   time.Time       // time of the first poll
	looked  time.Time       // time of the latest poll
	members map[string]healthSince
}

// healthSince is the health of one member. At most one field is set.
type healthSince struct {
	well   time.Time // since when the member has been caught up
	silent time.Time // since when the member has been unresponsive
}

// NoteHealth records the result of a poll. The map answered holds the IDs of the members that
// responded, and the map well holds the IDs of those that are caught up.
func (h *memberHealth) NoteHealth(term <-chan struct{}, now time.Time, all []cluster.Member, answered, well map[string]bool) {
	h.mu.Lock()
	defer h.mu.Unlock()

	if h.term != term || now.Sub(h.looked) > LostAfter {
		h.term = term
		h.began = now
		h.members = map[string]healthSince{}
	}
	h.looked = now

	next := map[string]healthSince{}
	for _, m := range all {
		before := h.members[m.ID]
		switch {
		case well[m.ID]:
			next[m.ID] = healthSince{well: firstOf(before.well, now)}
		case answered[m.ID]:
			next[m.ID] = healthSince{}
		default:
			next[m.ID] = healthSince{silent: firstOf(before.silent, now)}
		}
	}

	h.members = next
}

// firstOf returns the start of a period: begun if it is already set, and otherwise the current
// time.
func firstOf(begun, now time.Time) time.Time {
	if begun.IsZero() {
		return now
	}
	return begun
}

// KeptUpFor returns how long this leader has seen a member continuously caught up.
func (h *memberHealth) KeptUpFor(term <-chan struct{}, nodeID string) time.Duration {
	return h.span(term, func() time.Time { return h.members[nodeID].well })
}

// SilentFor returns how long a member has not responded to this leader.
func (h *memberHealth) SilentFor(term <-chan struct{}, nodeID string) time.Duration {
	return h.span(term, func() time.Time { return h.members[nodeID].silent })
}

// watched returns how long this leader has been polling without interruption.
func (h *memberHealth) watched(term <-chan struct{}) time.Duration {
	return h.span(term, func() time.Time { return h.began })
}

// span returns the time between the result of the function begun and the latest poll. It calls the
// function with the lock held.
func (h *memberHealth) span(term <-chan struct{}, begun func() time.Time) time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()

	at := begun()
	if term == nil || h.term != term || at.IsZero() {
		return 0
	}
	return h.looked.Sub(at)
}

// DefaultLagPatience is how long a member may lag without improving before it is reported as
// lagging. It includes CallTimeout, because a follower's progress is visible only after the
// AppendEntries call completes.
const DefaultLagPatience = transport.CallTimeout + LostAfter

// lagWatch detects members that respond but do not catch up, because their network or disk is too
// slow for the write rate.
type lagWatch struct {
	patience time.Duration

	mu    sync.Mutex
	marks map[string]lagMark // by node ID
}

// lagMark records the last time that a member made progress in catching up.
type lagMark struct {
	at      time.Time
	looked  time.Time
	highest uint64 // highest index applied by any member
	lag     uint64 // how many entries this member was behind
}

// stays records a member's progress and reports whether the member is persistently behind. A member
// counts as catching up if its lag has decreased. Because a healthy member's lag fluctuates under
// load, it also counts as catching up if it has reached the index that the most advanced member had
// when progress was last recorded.
func (w *lagWatch) stays(nodeID string, now time.Time, applied, highest uint64) bool {
	lag := max(highest, applied) - applied

	w.mu.Lock()
	defer w.mu.Unlock()
	if w.marks == nil {
		w.marks = map[string]lagMark{}
	}
	mark, known := w.marks[nodeID]
	// A member that has not been seen recently was down, and is only starting to catch up.
	seen := known && now.Sub(mark.looked) <= 2*LostAfter
	if !seen || lag < mark.lag || applied >= mark.highest {
		mark = lagMark{at: now, highest: highest, lag: lag}
	}
	mark.looked = now
	w.marks[nodeID] = mark

	return lag > 0 && now.Sub(mark.at) > w.patience
}

// forget drops the mark of a former member.
func (w *lagWatch) forget(nodeID string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.marks, nodeID)
}
