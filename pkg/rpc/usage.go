package rpc

import (
	"context"

	"github.com/cpctl/cpctl/internal/base/stall"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/rpc/internal/server"
)

// Usage returns the last reported uses of clients, from all pages. An entry can appear more than
// once. A node of an earlier version knows no uses, which is not an error.
func (c *Client) Usage(ctx context.Context, args cluster.UsageRequest) ([]cluster.Use, error) {
	var uses []cluster.Use
	for {
		page, err := callOptional(ctx, c, server.ClusterUsage, args)
		if err != nil {
			return nil, err
		}
		if page == nil {
			return uses, nil
		}
		uses, args.Cursor = append(uses, page.Uses...), page.Cursor
		if !page.More {
			return uses, nil
		}
		stall.Progress(ctx)
	}
}
