package members

import (
	"log/slog"
	"time"

	"github.com/cpctl/cpctl/internal/base/limit"
	"github.com/cpctl/cpctl/internal/node/leadership"
	"github.com/cpctl/cpctl/pkg/cluster"
)

// logLossAfter is how long a member must be silent before its loss is logged. It is longer than
// [LostAfter], so that a restart causes no warning.
const logLossAfter = 10 * time.Second

// Losses logs the members that stop responding, and later their return or removal. All of these lines
// are warnings, so that a log without info lines also shows that an outage is over.
//
// Only a leader logs a loss, because any other node may itself be the one that is cut off. Every voter
// tracks the silences, so that a new leader knows when they began. A node that has logged a loss logs
// its end even if it no longer leads.
//
// Peers and Log must be set before the first use. Losses is not safe for concurrent use.
type Losses struct {
	Peers *Table
	Log   *slog.Logger

	polled   time.Time            // when the latest poll began
	presence map[string]*presence // by node ID
}

// presence is what this node has observed and logged about a member.
type presence struct {
	member      cluster.Member
	silentSince time.Time    // zero while the member responds
	logged      bool         // the current silence was logged as a loss
	losses      limit.Bucket // limits the warnings if the member keeps coming and going
}

// Poll is the result of one poll of all members.
type Poll struct {
	Began    time.Time
	Members  []cluster.Member
	Answered map[string]bool // IDs of the members that responded, including this node
	Leads    bool            // this node was the leader during the poll
}

// Note records a poll, and logs the changes that it shows.
func (l *Losses) Note(poll Poll) {
	// A process that was paused does not know whether a member was silent in the meantime.
	paused := poll.Began.Sub(l.polled) > logLossAfter
	l.polled = poll.Began

	next := make(map[string]*presence, len(poll.Members))
	for _, member := range poll.Members {
		p := l.presence[member.ID]
		if p == nil {
			p = &presence{losses: limit.Bucket{Rate: leadership.OutageRate}}
		}
		if paused && !p.logged {
			p.silentSince = time.Time{}
		}
		p.member = member
		l.noteMember(p, poll)
		next[member.ID] = p
	}

	for id, p := range l.presence {
		if next[id] == nil && p.logged {
			l.logEnd("a lost member was removed from the cluster", p, poll)
		}
	}
	l.presence = next
}

func (l *Losses) noteMember(p *presence, poll Poll) {
	if poll.Answered[p.member.ID] {
		if p.logged {
			l.logEnd("a lost member responds again", p, poll)
		}
		p.silentSince, p.logged = time.Time{}, false
		return
	}

	p.silentSince = firstOf(p.silentSince, poll.Began)
	silentFor := poll.Began.Sub(p.silentSince)
	if p.logged || !poll.Leads || silentFor <= logLossAfter {
		return
	}
	if p.logged, _ = p.losses.Take(1, poll.Began); p.logged {
		l.Log.Warn("a member is lost: it does not respond to the leader", "name", nameOf(p.member), "address", p.member.Address,
			"since", p.silentSince, "for", silentFor.Round(time.Second), "can_lose", l.canLose(poll.Members))
	}
}

func (l *Losses) logEnd(message string, p *presence, poll Poll) {
	l.Log.Warn(message, "name", nameOf(p.member), "address", p.member.Address,
		"after", poll.Began.Sub(p.silentSince).Round(time.Second), "can_lose", l.canLose(poll.Members))
}

// canLose returns how many more voters may fail before writes stop. As in the cluster's status, a voter
// that lags or has a full disk does not count.
func (l *Losses) canLose(all []cluster.Member) int {
	able := 0
	for _, member := range all {
		s, _ := l.Peers.Of(member.ID)
		if member.Voter && IsFresh(s.Progress) && !s.Lagging && !s.Short {
			able++
		}
	}
	majority := CountVoters(all)/2 + 1
	return max(able-majority, 0)
}
