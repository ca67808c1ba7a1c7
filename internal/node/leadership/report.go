package leadership

import (
	"context"
	"log/slog"
	"strings"
	"time"

	"github.com/cpctl/cpctl/internal/base/limit"
	"github.com/cpctl/cpctl/internal/base/loop"
	"github.com/cpctl/cpctl/pkg/cluster"
)

const (
	leaderPoll        = 500 * time.Millisecond
	leaderlessWarning = 10 * time.Second // an election takes about a second
)

// OutageRate limits how often the same kind of outage is logged. An outage that exceeds it is logged
// later, if it still lasts.
var OutageRate = limit.Rate{PerSecond: 1.0 / 60, AtOnce: 3}

// leaderTracker selects the leadership events to log: a new leader, and a long time without a leader.
// Raft's own log lines cover every step of every election.
type leaderTracker struct {
	leader string    // ID of the last leader
	since  time.Time // when the leader was lost; zero while there is one
	warned bool

	outages *limit.Bucket // limits the warnings if the leader keeps coming and going
}

// look records the current leader, or "" for none. changed reports a new leader. leaderless is true
// once per outage, when it has lasted long enough for a warning.
func (l *leaderTracker) look(leader string, now time.Time) (changed, leaderless bool) {
	if leader != "" {
		changed = leader != l.leader || l.warned
		*l = leaderTracker{leader: leader, outages: l.outages}
		return changed, false
	}

	if l.since.IsZero() {
		l.since = now
	}
	if l.warned || now.Sub(l.since) < leaderlessWarning {
		return false, false
	}

	l.warned, _ = l.outages.Take(1, now)
	return false, l.warned
}

// Reporter logs leadership changes.
type Reporter struct {
	Self   string                        // this node's ID; its own leadership is logged elsewhere
	Leader func() (cluster.Member, bool) // returns the current leader, if this node knows it
	NameOf func(nodeID string) string
	Term   func() uint64
	Log    *slog.Logger

	// Unreachable returns the names of the voters that do not respond to this node.
	Unreachable func() []string
}

// Run logs leadership changes until ctx is done.
func (r Reporter) Run(ctx context.Context) {
	news := leaderTracker{outages: &limit.Bucket{Rate: OutageRate}}
	ledTerm := r.Term() // latest term with a known leader, or the term at startup
	for range loop.Every(ctx, leaderPoll) {
		leader, known := r.Leader()
		name := r.NameOf(leader.ID)
		if known && name == "" {
			continue // a new node has not received the member list yet
		}

		before, now := news, time.Now()
		changed, leaderless := news.look(leader.ID, now)
		switch term := r.Term(); {
		case known:
			ledTerm = term
		case leaderless && term > ledTerm+1: // a new term needs the pre-votes of a majority
			r.Log.Warn("there is no leader: several elections had no winner", append(r.outage(news.since),
				"hint", "check each voter's log for a slow disk or a long round trip")...)
		case leaderless: // this node cannot tell whether the others are down, or it is cut off from them
			r.Log.Warn("there is no leader that this node can reach: it serves no writes until it reaches a majority of the voters",
				r.outage(news.since)...)
		}
		if known && before.warned { // a warning, so that a log without info lines has the end of the outage too
			r.Log.Warn("this node has a leader again", "leader", name, "after", now.Sub(before.since).Round(time.Second))
		}
		if changed && leader.ID != r.Self {
			r.Log.Info("another node is the leader", "leader", name, "term", r.Term())
		}
	}
}

// outage returns the log attributes that describe a period without a leader.
func (r Reporter) outage(since time.Time) []any {
	attrs := []any{"for", time.Since(since).Truncate(time.Second), "since", since}
	if names := r.Unreachable(); len(names) > 0 {
		attrs = append(attrs, "unreachable", strings.Join(names, ","))
	}
	return attrs
}
