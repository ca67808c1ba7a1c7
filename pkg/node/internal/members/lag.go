package members

import (
	"sync"
	"time"

	"github.com/cpctl/cpctl/pkg/node/internal/transport"
)

// DefaultLagPatience is how long a member may lag without improving. It includes CallTimeout,
// because a follower's progress shows only after the call that carries the entries.
const DefaultLagPatience = transport.CallTimeout + LostAfter

// lagWatch detects members that respond but do not catch up, because their network or disk is too
// slow for the write rate.
type lagWatch struct {
	patience time.Duration

	mu    sync.Mutex
	marks map[string]lagMark // by node id
}

// lagMark records the last time that a member gained on the others.
type lagMark struct {
	at      time.Time
	looked  time.Time
	highest uint64 // highest index applied by any member
	lag     uint64 // of this member, in entries
}

// stays records a member's progress and reports whether it is persistently behind. The member gains
// when its lag falls or when it reaches the previous mark's highest index. The second test is
// needed because a healthy member's lag fluctuates under load.
func (w *lagWatch) stays(nodeID string, now time.Time, applied, highest uint64) bool {
	lag := max(highest, applied) - applied

	w.mu.Lock()
	defer w.mu.Unlock()
	if w.marks == nil {
		w.marks = map[string]lagMark{}
	}
	mark, known := w.marks[nodeID]
	seen := known && now.Sub(mark.looked) <= 2*LostAfter // otherwise it was down and is just starting to catch up
	if !seen || lag < mark.lag || applied >= mark.highest {
		mark = lagMark{at: now, highest: highest, lag: lag}
	}
	mark.looked = now
	w.marks[nodeID] = mark

	return lag > 0 && now.Sub(mark.at) > w.patience
}
