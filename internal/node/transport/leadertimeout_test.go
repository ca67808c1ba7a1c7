package transport

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// The timeout runs from the last contact with the leader, and fires once per period of
// silence.
func TestLeaderTimeoutFiresOncePerSilentPeriod(t *testing.T) {
	t.Parallel()
	s := silence{pickTimeout: func() time.Duration { return 700 * time.Millisecond }}
	start := time.Now()
	at := func(ms int) time.Time { return start.Add(time.Duration(ms) * time.Millisecond) }
	for _, tt := range []struct {
		name      string
		state     raft.RaftState
		last, now time.Time
		want      bool
	}{
		{"no contact yet", raft.Follower, time.Time{}, at(0), false},
		{"heard just now", raft.Follower, at(0), at(10), false},
		{"silent, within the timeout", raft.Follower, at(0), at(690), false},
		{"silent for too long", raft.Follower, at(0), at(710), true},
		{"still silent", raft.Follower, at(0), at(900), false},
		{"heard again", raft.Follower, at(1000), at(1001), false},
		{"silent again", raft.Follower, at(1000), at(1800), true},
		{"a leader", raft.Leader, at(1000), at(9000), false},
		{"a candidate", raft.Candidate, at(2000), at(9000), false},
	} {
		if got := s.timedOut(tt.state, tt.last, tt.now); got != tt.want {
			t.Errorf("%s: %v, want %v", tt.name, got, tt.want)
		}
	}
}

// The timeout must fire on time wherever the last contact falls between two checks. A
// late check would delay the election.
func TestSilentLeaderIsDetectedOnTime(t *testing.T) {
	t.Parallel()
	const timeout = 500 * time.Millisecond
	random := rand.New(rand.NewPCG(1, 2))
	for range 2000 {
		s := silence{pickTimeout: func() time.Duration {
			return timeout * time.Duration(minSilence+random.IntN(maxSilence-minSilence)) / 100
		}}
		start := time.Now()
		lastContact := start.Add(time.Duration(random.Int64N(int64(5 * time.Second))))
		for now := start; ; now = now.Add(s.next(now, timeout)) {
			heard := lastContact
			if now.Before(lastContact) { // until then, a heartbeat arrives every 50 ms
				heard = lastContact.Add(-lastContact.Sub(now).Truncate(50*time.Millisecond) - 50*time.Millisecond)
			}
			if !s.timedOut(raft.Follower, heard, now) {
				continue
			}
			if silent := now.Sub(lastContact); silent < timeout*minSilence/100 || silent > timeout*maxSilence/100+2*time.Millisecond {
				t.Fatalf("timed out after %s of silence", silent)
			}
			break
		}
	}
}
