package node

import (
	"context"
	"time"

	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/store"
)

// Ready returns nil if this leader would accept a write now. It runs the checks that precede every
// proposal, and checks that the log is not stalled. It also returns the read index, which a node
// must have applied to be up to date.
func (n *Node) Ready(ctx context.Context, by access.Actor) (uint64, error) {
	index, err := n.ReadIndex(ctx)
	if err != nil {
		return 0, err
	}
	if to := n.Handover.UnderWay(); to != "" {
		return 0, store.Errorf(store.CodeUnavailable, "leadership is being transferred to node %s", to)
	}
	if _, err := n.Keys.RequestKey(n.Image()); err != nil {
		return 0, err
	}
	if full := n.disk.Check(); full != nil {
		return 0, full
	}
	// Followers with a hung disk still confirm leadership, so check the age of pending entries.
	if waited := n.proposer.InFlight.Oldest(); waited > stalled {
		return 0, store.Errorf(store.CodeUnavailable, "changes have been waiting %s for a majority of the voters to store them",
			waited.Round(100*time.Millisecond))
	}
	if n.Writer.Exhausted(by) {
		return 0, store.Errorf(store.CodeUnavailable, "%s has made too many changes and is being rate limited", by)
	}
	return index, nil
}

// stalled is how long an entry may be pending before the log counts as stalled. An election takes
// less time.
const stalled = 2 * time.Second
