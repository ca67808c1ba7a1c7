package rpc

import (
	"context"
	"net"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/rpc/internal/wire"
)

// State returns the documents of several tenants, all read at the same revision.
func (c *Client) State(ctx context.Context, args cluster.StateRequest) (*cluster.StateAnswer, error) {
	answer := new(cluster.StateAnswer)
	progress := &progressReader{ctx: ctx}
	req := wire.StreamRequest{Op: wire.StreamDocuments, Documents: &args}
	reply, err := c.readStream(ctx, req, func(conn net.Conn) (err error) {
		from := wire.DeadlineConn{Conn: conn}
		if err := wire.AwaitReady(from, "read several tenants at once"); err != nil {
			return err
		}
		answer.Items, err = wire.ReadSequence[cluster.StateItem](progress.begin(from))
		return err
	}, func() bool { return true })
	if err != nil {
		return nil, suggestStale(args.Read, err)
	}
	answer.ReadInfo, answer.Omitted = *reply.Read, reply.Omitted
	return answer, nil
}
