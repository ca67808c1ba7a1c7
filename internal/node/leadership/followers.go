package leadership

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/cpctl/cpctl/internal/node/transport"
	"github.com/cpctl/cpctl/pkg/cluster"
)

// followers tracks the replication progress of the other members while this node is the leader.
// Raft does not expose that progress. It is the only way to detect a voter with a hung disk, which
// still responds to heartbeats, probes and status requests.
type followers struct {
	mu   sync.Mutex // guards byID
	byID map[raft.ServerID]*follower
}

// follower is the replication progress of one member.
type follower struct {
	term     uint64    // the leader's term when this progress was recorded
	answered time.Time // when the last successful AppendEntries call started, or the first call if none has succeeded
	has      uint64    // last log index that the member has acknowledged
	declined time.Time // when a leadership transfer to this member last failed
}

// called records the start of an AppendEntries call and returns the current time.
func (f *followers) called(id raft.ServerID, term uint64) time.Time {
	now := time.Now()
	f.mu.Lock()
	defer f.mu.Unlock()

	if f.byID == nil {
		f.byID = map[raft.ServerID]*follower{}
	}
	progress := f.byID[id]
	if progress == nil {
		progress = new(follower)
		f.byID[id] = progress
	}
	if progress.term < term {
		progress.term = term
		progress.answered = now
		progress.has = 0
	}
	return now
}

// took records that a successful call replicated the log up to index.
func (f *followers) took(id raft.ServerID, term uint64, began time.Time, index uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()

	progress := f.byID[id]
	if progress.term == term && began.After(progress.answered) {
		progress.answered = began
		progress.has = index
	}
}

// setDeclined records when a leadership transfer to a follower failed. The zero time clears the record.
func (f *followers) setDeclined(id raft.ServerID, at time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()

	if progress := f.byID[id]; progress != nil {
		progress.declined = at
	}
}

// of returns a follower's progress.
func (f *followers) of(id raft.ServerID) (progress follower, known bool) {
	f.mu.Lock()
	defer f.mu.Unlock()

	if f.byID[id] == nil {
		return follower{}, false
	}
	return *f.byID[id], true
}

const (
	// declinedFor is how long a voter is skipped after a failed transfer. Each attempt blocks all
	// writes, so a retrying command must not repeat it immediately.
	declinedFor = 10 * time.Second

	followerTick = 2 * time.Millisecond
)

// MaxSilence returns how long a voter may accept no entries before the cluster stops relying on it, whether as its
// next leader or as a part of its majority. It is longer than an election takes.
func MaxSilence(electionTimeout time.Duration) time.Duration {
	return max(2*time.Second, electionTimeout)
}

// unwilling returns why leadership should not be transferred to a voter, based on its replication
// history, or "" if there is no objection. The text is a phrase that follows the voter's name in a
// message.
func (h *Handover) unwilling(m cluster.Member) string {
	progress, known := h.followers.of(raft.ServerID(m.ID))
	if !known {
		return ""
	}

	if ago := time.Since(progress.declined); ago < declinedFor {
		return fmt.Sprintf("failed to take over leadership %s ago", ago.Round(time.Second))
	}
	if silent := time.Since(progress.answered); silent > MaxSilence(h.ElectionTimeout) {
		return fmt.Sprintf("has accepted no log entries for %s", silent.Round(time.Second))
	}
	return ""
}

// ErrNoEntries means that a voter did not catch up in time for a leadership transfer.
var ErrNoEntries = errors.New("the voter is not accepting log entries")

// awaitFollower waits until a voter has acknowledged a new AppendEntries call and has the leader's
// whole log. Raft makes such a call at most [transport.MaxIdle] after the previous one has returned.
func (h *Handover) awaitFollower(m cluster.Member) error {
	began := time.Now()
	last := h.Raft.LastIndex()
	end := time.NewTimer(h.ElectionTimeout + transport.MaxIdle)
	defer end.Stop()
	tick := time.NewTicker(followerTick)
	defer tick.Stop()

	for {
		progress, _ := h.followers.of(raft.ServerID(m.ID))
		if progress.answered.After(began) && progress.has >= last {
			return nil
		}
		if !h.Raft.IsLeader() {
			return raft.ErrNotLeader
		}

		select {
		case <-tick.C:
		case <-end.C:
			return ErrNoEntries
		case <-h.Stopping:
			return raft.ErrRaftShutdown
		}
	}
}

// AwaitMajority waits until a majority of the given voters has stored all committed entries in this leader's term, and
// returns nil. If that takes longer than [MaxSilence], it returns the voters that are behind.
func (h *Handover) AwaitMajority(voters []cluster.Member) (behind []cluster.Member) {
	term, commit := h.Raft.Term(), h.Raft.CommitIndex()
	hasStored := func(m cluster.Member) bool {
		progress, _ := h.followers.of(raft.ServerID(m.ID))
		return m.ID == h.Node.ID() || (progress.term == term && progress.has >= commit)
	}

	end := time.After(MaxSilence(h.ElectionTimeout))
	tick := time.NewTicker(followerTick)
	defer tick.Stop()
	behind = slices.Clone(voters)
	for {
		if behind = slices.DeleteFunc(behind, hasStored); 2*len(behind) < len(voters) {
			return nil
		}

		select {
		case <-tick.C:
		case <-end:
			return behind
		case <-h.Stopping:
			return behind
		}
	}
}
