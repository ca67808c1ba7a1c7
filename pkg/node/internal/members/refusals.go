package members

import (
	"context"
	"errors"
	"time"

	"github.com/cpctl/cpctl/pkg/cluster"
)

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
				"hint", "remove this node from the cluster (cpctl cluster remove "+m.Identity.Name+"), and join again with an empty data directory")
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
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
		}
	}
}
