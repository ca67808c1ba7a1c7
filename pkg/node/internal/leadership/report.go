package leadership

import (
	"context"
	"log/slog"
	"time"

	"github.com/cpctl/cpctl/internal/base/loop"
	"github.com/cpctl/cpctl/pkg/cluster"
)

const (
	leaderPoll        = 500 * time.Millisecond
	leaderlessWarning = 10 * time.Second // an election takes about a second
)

// leaderTracker selects the leadership events to log: a new leader, and a long time without a leader.
// Raft's own log lines cover every step of every election.
type leaderTracker struct {
	leader string    // ID of the last leader
	since  time.Time // when the leader was lost; zero while there is one
	warned bool
}

// look records the current leader, or "" for none. changed reports a new leader. leaderless is true
// once per outage, when it has lasted long enough for a warning.
func (l *leaderTracker) look(leader string, now time.Time) (changed, leaderless bool) {
	if leader != "" {
		changed = leader != l.leader || l.warned
		*l = leaderTracker{leader: leader}
		return changed, false
	}

	if l.since.IsZero() {
		l.since = now
	}
	if l.warned || now.Sub(l.since) < leaderlessWarning {
		return false, false
	}

	l.warned = true
	return false, true
}

// Reporter logs leadership changes.
type Reporter struct {
	Self   string                        // this node's ID; its own leadership is logged elsewhere
	Leader func() (cluster.Member, bool) // returns the current leader, if this node knows it
	NameOf func(nodeID string) string
	Term   func() uint64
	Log    *slog.Logger
}

// Run logs leadership changes until ctx is done.
func (r Reporter) Run(ctx context.Context) {
	var news leaderTracker
	ledTerm := r.Term() // latest term with a known leader, or the term at startup
	for range loop.Every(ctx, leaderPoll) {
		leader, known := r.Leader()
		name := r.NameOf(leader.ID)
		if known && name == "" {
			continue // a new node has not received the member list yet
		}

		changed, leaderless := news.look(leader.ID, time.Now())
		switch term := r.Term(); {
		case known:
			ledTerm = term
		case leaderless && term > ledTerm+1: // a new term needs the pre-votes of a majority
			r.Log.Warn("there is no leader: several elections had no winner", "for", leaderlessWarning,
				"hint", "check each voter's log for a slow disk or a long round trip")
		case leaderless:
			r.Log.Warn("there is no leader: writes are unavailable until a majority of the voters can reach each other", "for", leaderlessWarning)
		}
		if changed && leader.ID != r.Self {
			r.Log.Info("another node is the leader", "leader", name, "term", r.Term())
		}
	}
}
