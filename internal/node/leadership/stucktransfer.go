package leadership

import (
	"context"
	"time"

	"github.com/cpctl/cpctl/internal/base/loop"
)

// Raft v1.7.3 rejects all writes during a leadership transfer, and can miss the end of the transfer.
// Its transfer goroutine waits for the target's replication goroutine. If that one is blocked on a
// hung voter, it exits at the end of the term without signaling. From then on, Raft rejects all
// writes whenever this process leads, and only a new Raft instance clears the condition.
//
// HandTo avoids such transfers where it can, and WatchTransfers detects the rest.
const (
	defaultStuckAfter = 5 * time.Second // a normal transfer ends within two election timeouts
	restartPause      = time.Minute     // minimum time between two restarts of Raft
)

// WatchTransfers restarts Raft when it is stuck in a leadership transfer that has already ended. It
// runs until ctx is done.
func (h *Handover) WatchTransfers(ctx context.Context) {
	patience := max(h.StuckAfter, 2*h.ElectionTimeout)
	var refusing, restarted time.Time // when Raft began to reject writes, and its last restart
	for range loop.Every(ctx, h.StuckAfter/10) {
		now := time.Now()
		switch {
		case !h.refusesChanges():
			refusing = time.Time{}
		case refusing.IsZero():
			refusing = now
		case now.Sub(refusing) >= patience && (restarted.IsZero() || now.Sub(restarted) >= restartPause):
			h.RestartRaft()
			refusing = time.Time{}
			restarted = now
		}
	}
}

// refusesChanges reports whether Raft rejects this leader's writes because of a transfer, although
// none is in progress.
func (h *Handover) refusesChanges() bool {
	return h.UnderWay() == "" && h.Raft.IsLeader() && h.Raft.RefusesChanges()
}
