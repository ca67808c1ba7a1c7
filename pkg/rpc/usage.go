package rpc

import (
	"context"
	"errors"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/rpc/internal/wire"
	"github.com/cpctl/cpctl/pkg/store"
)

// Usage returns the last reported uses of clients, from all pages. An entry can appear more than
// once. A node of an earlier version knows no uses, which is not an error.
func (c *Client) Usage(ctx context.Context, args cluster.UsageRequest) ([]cluster.Use, error) {
	const method = "Cluster.Usage"
	attempt := func(ctx context.Context, conn *wire.Conn) (*cluster.UsageAnswer, error) {
		page, err := wire.Do[cluster.UsageRequest, *cluster.UsageAnswer](ctx, conn, method, nil, args)
		if wire.IsUnknownMethod(err, method) {
			return new(cluster.UsageAnswer), nil
		}
		return page, err
	}
	retryable := func(err error) (bool, error) {
		return errors.Is(err, wire.ErrBroken) || errors.Is(err, store.ErrUnavailable) || errors.Is(err, store.ErrUnknown), err
	}

	var uses []cluster.Use
	for {
		page, err := retry(ctx, c, attempt, retryable, func(last *store.Error) *store.Error { return last })
		if err != nil {
			return nil, err
		}
		uses, args.Cursor = append(uses, page.Uses...), page.Cursor
		if !page.More {
			return uses, nil
		}
	}
}
