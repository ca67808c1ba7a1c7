package rpc

import (
	"context"
	"net"

	"github.com/cpctl/cpctl/internal/rpc/wire"
	"github.com/cpctl/cpctl/pkg/cluster"
)

// State returns the documents of several tenants, all read at the same revision.
func (c *Client) State(ctx context.Context, args cluster.StateRequest) (*cluster.StateAnswer, error) {
	answer := new(cluster.StateAnswer)
	progress := &progressReader{ctx: ctx}
	req := wire.StreamRequest{Op: wire.StreamDocuments, Documents: &args}
	receive := func(conn net.Conn) (err error) {
		from := wire.DeadlineConn{Conn: conn}
		if err := wire.AwaitReady(from, "read several tenants at once"); err != nil {
			return err
		}
		answer.Items, err = wire.ReadSequence[cluster.StateItem](progress.begin(from))
		return err
	}

	s := c.beginDownload()
	for {
		reply, err := s.attempt(ctx, req, receive)
		if err == nil {
			answer.ReadInfo, answer.Omitted = *reply.Read, reply.Omitted
			return answer, nil
		}
		if !s.retry(ctx, err) {
			return nil, suggestStale(args.Read, s.err(ctx))
		}
	}
}
