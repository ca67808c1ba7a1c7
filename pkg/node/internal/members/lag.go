package members

import (
	"sync"
	"time"

	"github.com/cpctl/cpctl/pkg/node/internal/transport"
)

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
