package node

import (
	"context"

	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
)

// Policy returns the cluster's policy, after changing it if the request has a new one. Only the
// leader does this; other nodes return [ErrNotLeader].
func (n *Node) Policy(ctx context.Context, req cluster.PolicyRequest, by access.Actor) (*cluster.PolicyAnswer, error) {
	return n.writer.Policy(ctx, req, by)
}
