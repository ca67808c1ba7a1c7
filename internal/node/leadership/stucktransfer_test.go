package leadership

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// stuckLeader is a leader whose raft rejects all changes until a given time, because it
// believes that a transfer is in progress (hashicorp/raft#696).
type stuckLeader struct {
	fakeLeader
	until time.Time
}

func (l stuckLeader) RefusesChanges() bool { return time.Now().Before(l.until) }

func TestRaftStuckInATransferIsRestarted(t *testing.T) {
	const firstRestart = defaultStuckAfter + defaultStuckAfter/10 // the extra tenth is one check interval
	for _, tt := range []struct {
		name        string
		stuckFor    time.Duration
		ownTransfer bool
		want        []time.Duration
	}{
		{"briefly", defaultStuckAfter - time.Second, false, nil},
		{"until the restart", defaultStuckAfter + time.Second, false, []time.Duration{firstRestart}},
		{"in spite of the restart", time.Hour, false, []time.Duration{firstRestart, firstRestart + restartPause}},
		{"during a transfer of this node", time.Hour, true, nil},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				start := time.Now()
				restarts := make(chan time.Duration, 100)
				h := newFakeHandover(nil)
				h.Raft = stuckLeader{until: start.Add(tt.stuckFor)}
				h.RestartRaft = func() { restarts <- time.Since(start) }
				if tt.ownTransfer {
					h.Begin("n2")
				}
				go h.WatchTransfers(t.Context())
				time.Sleep(2 * restartPause)

				var got []time.Duration
				for len(restarts) > 0 {
					got = append(got, <-restarts)
				}
				if !slices.Equal(got, tt.want) {
					t.Errorf("restarted after %v, want %v", got, tt.want)
				}
			})
		})
	}
}
