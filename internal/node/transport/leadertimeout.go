package transport

import (
	"errors"
	"log/slog"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// Raft checks for a silent leader only when a timer fires, one to three heartbeat timeouts after
// the last contact. A follower whose timer has not fired yet denies its vote to other followers.
// An election therefore waits for the slower of two followers, a second or more after the leader
// died.
//
// WatchSilence monitors the leader continuously and triggers Raft's check shortly after Raft's
// minimum timeout has passed. Raft still decides whether to start an election.

// The check is triggered after a random percentage of the heartbeat timeout in this range, because
// two followers that start elections simultaneously would split the vote.
const (
	minSilence = 120
	maxSilence = 160
)

// firstSilence is the percentage for the first voter on slow disks; see [Transport.silencePercent].
const firstSilence = 105

// silencePercent returns the percentage of the heartbeat timeout after which to trigger Raft's check.
//
// On slow disks, it follows the order of the voters instead of chance. The winner is the last node of a
// majority to miss the leader, and Raft asks the voters that precede it before it writes its own vote.
// That saves four of the twelve syncs.
func (t *Transport) silencePercent() int {
	voters := t.voters()
	i := slices.IndexFunc(voters, func(s raft.Server) bool { return s.ID == t.config.Self })
	if i < 0 || len(voters) == 1 || !t.elections.hasSlowDisk() {
		return minSilence + rand.IntN(maxSilence-minSilence)
	}
	return firstSilence + (maxSilence-firstSilence)*i/(len(voters)-1)
}

// silence tracks how long a follower has had no contact with its leader.
type silence struct {
	pickTimeout func() time.Duration
	heard       time.Time     // last contact with the leader
	timeout     time.Duration // how long the leader may be silent before Raft's check is triggered; 0 after the trigger
}

// timedOut reports whether to trigger Raft's check. It returns true once per period of silence.
func (s *silence) timedOut(state raft.RaftState, last, now time.Time) bool {
	if state != raft.Follower || last.IsZero() {
		s.heard, s.timeout = time.Time{}, 0
		return false
	}
	if !last.Equal(s.heard) {
		s.heard = last
		s.timeout = s.pickTimeout()
		return false
	}
	if s.timeout > 0 && now.Sub(last) >= s.timeout {
		s.timeout = 0
		return true
	}
	return false
}

// next returns the delay until the next poll: the time left until the current silence times out,
// or one heartbeat timeout if no timeout is pending.
func (s *silence) next(now time.Time, heartbeatTimeout time.Duration) time.Duration {
	if s.timeout == 0 {
		return heartbeatTimeout
	}
	return max(s.heard.Add(s.timeout).Sub(now), time.Millisecond)
}

// WatchSilence makes Raft notice a silent leader promptly, and tells the transport when an election
// is over. It runs until stop is closed. current returns the transport in use.
func WatchSilence(stop <-chan struct{}, heartbeatTimeout time.Duration, current func() *Transport, log *slog.Logger) {
	s := silence{pickTimeout: func() time.Duration {
		return heartbeatTimeout * time.Duration(current().silencePercent()) / 100
	}}
	timer := time.NewTimer(heartbeatTimeout)
	defer timer.Stop()
	for {
		select {
		case <-timer.C:
		case <-stop:
			return
		}

		t := current()
		r := t.serves.Load()
		_, leader := r.LeaderWithID()
		follows := leader != "" && time.Since(t.LastContact()) < heartbeatTimeout
		if follows || r.State() == raft.Leader {
			t.noteLeader()
		}
		timedOut := s.timedOut(r.State(), t.LastContact(), time.Now())
		timer.Reset(s.next(time.Now(), heartbeatTimeout))
		if !timedOut {
			continue
		}
		if err := t.LookForLeader(); err != nil {
			log.Warn("failed to trigger Raft's check for a silent leader", "error", err)
		}
	}
}

// LookForLeader makes a follower's heartbeat timer fire. A candidate restarts its timer if the election
// timeout has changed. Raft wakes its main loop only when the heartbeat timeout is shortened, so
// LookForLeader lengthens it first.
func (t *Transport) LookForLeader() error {
	t.elections.mu.Lock()
	defer t.elections.mu.Unlock()
	r := t.serves.Load()
	config := r.ReloadableConfig()
	longer := config
	longer.HeartbeatTimeout++
	longer.ElectionTimeout++

	err := r.ReloadConfig(longer)
	return errors.Join(err, r.ReloadConfig(config))
}
