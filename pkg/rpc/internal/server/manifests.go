package server

import (
	"context"
	"errors"
	"io"

	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/audit"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/plan"
	"github.com/cpctl/cpctl/pkg/rpc/internal/forward"
	"github.com/cpctl/cpctl/pkg/rpc/internal/wire"
	"github.com/cpctl/cpctl/pkg/store"
)

// manifestNode is a node that applies manifests. Only the leader does it.
type manifestNode interface {
	Apply(ctx context.Context, req *cluster.ApplyRequest, wanted []plan.Wanted, by access.Actor) (*cluster.Applied, error)
}

// receiveManifests applies the manifests that the stream carries, or passes them on to the
// leader. Before its reply it sends what changes.
func (s *Server) receiveManifests(ctx context.Context, conn wire.DeadlineConn, req wire.StreamRequest, by access.Actor, between bool, e *audit.Event) error {
	if err := wire.WriteChunk(conn, nil); err != nil { // ready: this server knows the request
		return err
	}

	// 1. The manifests.
	ctx, left := context.WithCancel(ctx)
	defer left()
	body := wire.NewChunkReader(conn, func() { go waitForClose(conn.Conn, left) })
	wanted, err := wire.ReadLines[plan.Wanted](body)
	var refused *store.Error
	if err != nil && !errors.As(err, &refused) {
		return err
	}
	if _, err := io.CopyN(io.Discard, body, maxDrain); err != nil && !errors.Is(err, io.EOF) {
		return err
	}

	// 2. The change. The caller reads what it is while it is carried out.
	lists := make(chan []plan.Object, 2) // as planned, and as it came to be if that is another one
	sent := make(chan error, 1)
	send := contained(s, func(context.Context) (struct{}, error) { return struct{}{}, wire.WriteObjects(conn, lists) })
	go func() {
		_, err := send(ctx)
		sent <- err
	}()
	var planned []plan.Object
	if req.Apply != nil {
		req.Apply.Planned = func(objects []plan.Object) {
			if planned == nil {
				planned = objects
				lists <- objects
			}
		}
	}
	applied, err := recordCall(ctx, s, e, func(ctx context.Context) (*cluster.Applied, error) {
		if refused != nil {
			return nil, refused
		}
		return s.applyManifests(ctx, wanted, req, by, between)
	})

	// 3. The answer.
	var reply wire.StreamReply
	if err != nil {
		reply = wire.StreamRefusal(err)
	} else {
		reply.Applied = applied
		if objects := applied.Objects; len(objects) != len(planned) || len(objects) > 0 && &objects[0] != &planned[0] {
			lists <- objects
		}
	}
	close(lists)
	if err := <-sent; err != nil {
		return err
	}
	if reply.Applied != nil && !between && !applied.DryRun && applied.Changes() { // the caller reads the objects in the meantime
		applied.Published = s.published(ctx, applied.Index)
	}
	return wire.WriteJSON(conn, reply)
}

// applyManifests applies manifests, or passes them on to the leader. between says that another node
// has passed them on already.
func (s *Server) applyManifests(ctx context.Context, wanted []plan.Wanted, req wire.StreamRequest, by access.Actor,
	between bool) (*cluster.Applied, error) {
	if req.Apply == nil {
		return nil, store.Errorf(store.CodeInvalid, "the request says nothing of what to apply")
	}
	if !between {
		if err := s.checkSound("Cluster.Write"); err != nil {
			return nil, err
		}
	}
	if leader, known := s.node.Leader(); known && leader.ID != s.node.ID() && !between {
		return forward.Manifests(ctx, s.dialStream(leader), wanted, req, by)
	}

	node, ok := s.node.(manifestNode)
	if !ok {
		return nil, store.Errorf(store.CodeInternal, "this node cannot apply manifests")
	}
	if err := s.checkReplay(ctx, by, req.Apply.RequestID); err != nil {
		return nil, err
	}
	return node.Apply(ctx, req.Apply, wanted, by)
}
