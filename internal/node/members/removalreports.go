package members

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/cpctl/cpctl/internal/base/limit"
	"github.com/cpctl/cpctl/internal/base/loop"
	"github.com/cpctl/cpctl/internal/node/clusterinfo"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

// dismissals tracks the members that report that this node was removed. A single member may be
// wrong, and recording the removal is irreversible, so a second member must confirm it if possible.
type dismissals struct {
	mu     sync.Mutex           // guards the rest
	since  time.Time            // time of the first report
	saidAt map[string]time.Time // time of the latest report, by member ID

	contradicted limit.Once // suppresses repeated log lines
}

const (
	dismissalWait = 5 * time.Second  // how long to wait for a second report
	dismissalLast = 15 * time.Second // a report expires unless it is repeated within this time
)

// note records a member's report. It returns the number of reporting members and the time of the
// first report.
func (d *dismissals) note(by string, now time.Time) (count int, since time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()

	for id, at := range d.saidAt {
		if now.Sub(at) > dismissalLast {
			delete(d.saidAt, id)
		}
	}

	if len(d.saidAt) == 0 {
		d.saidAt = map[string]time.Time{}
		d.since = now
	}
	d.saidAt[by] = now
	return len(d.saidAt), d.since
}

// handleDismissal handles a member's report that this node was removed. The node accepts the
// removal if two members report it, if the reporter is the only other member, or if its own state
// confirms it. Otherwise it keeps running as long as some other member responds. If none responds,
// the node stops without recording the removal and checks again at its next start.
func (m *Membership) handleDismissal(by cluster.Member, err error) {
	now := time.Now()
	count, since := m.dismissals.note(by.ID, now)
	if count > 1 || m.isOnlyOther(by) || m.knowsRemoved() {
		m.end(err)
		return
	}
	if now.Sub(since) < dismissalWait {
		return
	}

	if other := m.answeredBy(by, since); other != "" {
		if m.dismissals.contradicted.Changed(err) {
			m.Log.Error("members disagree on whether this node was removed; continuing to run", "says", nameOf(by), "does_not", other, "error", err,
				"hint", "compare the output of cpctl cluster members on both members; to find the member that has diverged: cpctl cluster check")
		}
		return
	}

	var reason *store.Error
	if !errors.As(err, &reason) {
		reason = store.Errorf(store.CodeDenied, "%v", err)
	}
	m.Node.Fail(fmt.Errorf("%w: %w", ErrRemoved, store.Errorf(store.CodeDenied, "%s; reported by node %q, and no other member responds", reason.Message, nameOf(by)).
		WithHint("restart the node to check again; if it was removed, %s", howToRejoin(m.Dir))))
}

// isOnlyOther reports whether other is the only member besides this node.
func (m *Membership) isOnlyOther(other cluster.Member) bool {
	for _, member := range m.Node.Members() {
		if member.ID != other.ID && member.ID != m.Identity.NodeID {
			return false
		}
	}
	return true
}

// knowsRemoved reports whether this node's own state shows that it is no longer a member.
func (m *Membership) knowsRemoved() bool {
	record := clusterinfo.Nodes(m.Node.Image())[m.Identity.NodeID]
	return record.Removed() || !isMember(m.Node.Members(), m.Identity.NodeID)
}

// answeredBy returns the name of a member that has responded since the given time, or "" if there
// is none. The parameter dismisses is the member that reported this node's removal, which is
// skipped.
func (m *Membership) answeredBy(dismisses cluster.Member, since time.Time) string {
	for _, member := range m.Node.Members() {
		if member.ID == dismisses.ID || member.ID == m.Identity.NodeID {
			continue
		}
		if p, ok := m.Peers.LastHeard(member.ID); ok && p.Seen.After(since) {
			return nameOf(member)
		}
	}

	return ""
}

var (
	// ErrRemoved is the error of a node that is no longer a member.
	ErrRemoved = errors.New("this node was removed from the cluster")

	// ErrRevoked means that another member reports this node's certificate as revoked.
	ErrRevoked = errors.New("the certificate of this node was revoked")
)

// HandleRefusal handles a member's rejection of this node. It ignores errors other than
// [ErrRemoved] and [ErrRevoked].
func (m *Membership) HandleRefusal(by cluster.Member, err error) {
	switch {
	case errors.Is(err, ErrRemoved) && wasToldToLeave(err) && m.departing.Load() > 0:
		// Do not stop yet: the caller that asked this node to leave is still waiting for its response.
	case errors.Is(err, ErrRemoved):
		m.handleDismissal(by, err)
	case errors.Is(err, ErrRevoked):
		before := m.revoked.Swap(&err)
		if before == nil || (*before).Error() != err.Error() {
			m.Log.Error("the other members reject this node's connections", "error", err,
				"hint", "remove this node from the cluster (cpctl cluster remove "+store.ShellWord(m.Identity.Name)+"), move the contents of its data directory aside, and join it again")
		}
	}
}

// IsRevoked reports whether a member has said that this node's certificate was revoked.
func (m *Membership) IsRevoked() bool { return m.revoked.Load() != nil }

// AwaitReason briefly polls the members after Raft has removed this node, to learn who requested
// the removal. The node stops either way.
func (m *Membership) AwaitReason(ctx context.Context) {
	const attempts, pause = 5, 200 * time.Millisecond
	for range attempts {
		m.Peers.AskAll()
		if !loop.Sleep(ctx, pause) {
			return
		}
	}
}
