package node

import (
	"context"

	"github.com/hashicorp/raft"

	"github.com/cpctl/cpctl/internal/node/check"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

// Divergence describes how this node's state has diverged from the majority, or returns nil.
func (n *Node) Divergence() *cluster.Drift { return n.divergence.Divergence() }

// CheckState returns an error if this node's state has diverged and must not be served.
func (n *Node) CheckState() *store.Error { return n.divergence.Refusal() }

// checkNotDiverged is like [Node.CheckState], but its result has type error. Converting CheckState's nil
// pointer to an error directly would produce a non-nil error.
func (n *Node) checkNotDiverged() error {
	if why := n.CheckState(); why != nil {
		return why
	}
	return nil
}

// DigestAt waits until this node has applied a log index and returns its state digest at that
// index. The parameter theirs is the requesting node's digest at the same index, or "".
func (n *Node) DigestAt(ctx context.Context, index uint64, theirs string) (string, error) {
	return n.divergence.DigestAt(ctx, index, theirs)
}

// newDivergenceWatcher returns the component that detects and repairs a diverged state.
func (n *Node) newDivergenceWatcher() *check.Watcher {
	return check.New(divergenceHost{host{n}}, check.Options{
		ClusterID:  n.self.ClusterID,
		Dir:        n.dir,
		Log:        n.cfg.Log,
		Record:     n.cfg.Record,
		Stopping:   n.closing,
		DigestAt:   n.cfg.DigestAt,
		FetchState: n.cfg.FetchState,
	})
}

// divergenceHost adapts the node to [check.Host].
type divergenceHost struct{ host }

var _ check.Host = divergenceHost{}

func (h divergenceHost) Others() []cluster.Progress { return h.peers.Others(h.self.NodeID) }

func (h divergenceHost) Settled() bool { return h.settled.Load() }

func (h divergenceHost) RaftLeads() bool { return h.raft().State() == raft.Leader }

func (h divergenceHost) Configuration() (raft.Configuration, error) {
	current := h.raft().GetConfiguration()
	return current.Configuration(), current.Error()
}

func (h divergenceHost) WithoutRaft(ctx context.Context, change func() error) error {
	return h.withoutRaft(ctx, change)
}
