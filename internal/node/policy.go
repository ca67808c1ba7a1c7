package node

import (
	"context"

	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
)

// Policy returns the cluster's policy. If the request contains a new policy, it is stored first.
// Policy runs only on the leader; other nodes return [ErrNotLeader].
func (n *Node) Policy(ctx context.Context, req cluster.PolicyRequest, by access.Actor) (*cluster.PolicyAnswer, error) {
	return n.writer.Policy(ctx, req, by)
}
