package rpc

import (
	"context"

	"github.com/cpctl/cpctl/pkg/cluster"
)

// Policy returns the cluster's policy, after changing it if the request has a new one.
func (c *Client) Policy(ctx context.Context, args cluster.PolicyRequest) (*cluster.PolicyAnswer, error) {
	if args.Set != nil {
		ensureRequestID(&args.RequestID)
	}
	return callRetrying[cluster.PolicyRequest, *cluster.PolicyAnswer](ctx, c, "Cluster.Policy", args)
}
