package server

import (
	"context"
	"errors"
	"io"
	"iter"
	"net"
	"time"

	"github.com/cpctl/cpctl/internal/errtext"
	"github.com/cpctl/cpctl/internal/query"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/audit"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/rpc/internal/forward"
	"github.com/cpctl/cpctl/pkg/rpc/internal/restored"
	"github.com/cpctl/cpctl/pkg/rpc/internal/wire"
	"github.com/cpctl/cpctl/pkg/store"
)

// serveStream serves one stream. A forwarded stream names the actor that the forwarding node
// authenticated.
func (s *Server) serveStream(raw net.Conn, caller access.Actor) {
	conn := wire.DeadlineConn{Conn: raw}
	var req wire.StreamRequest
	err := raw.SetReadDeadline(time.Now().Add(headTimeout))
	if err == nil {
		err = wire.ReadJSON(raw, wire.MaxHead, &req)
	}
	if err != nil {
		s.log.Debug("invalid stream request", "error", err)
		return
	}

	by, fromNode := caller, caller.Role == access.Node
	if fromNode && req.From != nil {
		by = *req.From
	}
	limit := wire.MaxStream
	if req.TimeoutMS > 0 {
		limit = min(limit, time.Duration(req.TimeoutMS)*time.Millisecond)
	}
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	e := newEvent(s, streamEvents[req.Op], Caller{Actor: by, Forwarded: fromNode && req.From != nil}, &req)
	// Close the connection after the timeout, even if chunks keep trickling in.
	end := time.AfterFunc(limit+wire.StreamStall, func() { raw.Close() })
	defer end.Stop()
	switch req.Op {
	case "snapshot":
		err = s.sendSnapshot(ctx, conn, by, e)
	case "state":
		err = s.sendState(ctx, conn, caller, req, e)
	case wire.StreamRestore:
		err = s.receiveRestore(ctx, conn, req, by, fromNode, e)
	case wire.StreamRestoreWithoutKeys:
		req.Restore.WithoutKeys = true
		err = wire.WriteChunk(conn, nil) // the empty chunk tells the client that this server can restore without keys
		if err == nil {
			err = s.receiveRestore(ctx, conn, req, by, fromNode, e)
		}
	case wire.StreamApply:
		err = s.receiveManifests(ctx, conn, req, by, fromNode, e)
	case wire.StreamDocuments:
		err = s.sendDocuments(ctx, conn, by, req)
	default:
		err = wire.WriteJSON(conn, wire.StreamReply{Err: store.Errorf(store.CodeInvalid, "%s %q", errtext.UnknownStream, req.Op)})
	}
	if err != nil {
		s.log.Debug("stream failed", "op", req.Op, "error", err)
	}
}

// sendSnapshot streams the current state as an archive, without blocking writes.
func (s *Server) sendSnapshot(ctx context.Context, conn io.ReadWriter, by access.Actor, e *audit.Event) error {
	img, err := recordCall(ctx, s, e, func(ctx context.Context) (*store.Image, error) {
		if err := s.checkNotDiverged("Cluster.Snapshot"); err != nil {
			return nil, err
		}
		if err := access.Check(by, access.Save, ""); err != nil {
			return nil, err
		}
		img, _, err := s.image(ctx, by, cluster.ReadOptions{})
		return img, err
	})
	if err != nil {
		if err := wire.WriteChunk(conn, nil); err != nil {
			return err
		}
		return wire.WriteJSON(conn, wire.StreamRefusal(err))
	}

	w := wire.NewChunkWriter(conn)
	m, err := s.writeArchive(w, img)
	if err != nil {
		return err
	}
	if err := w.Finish(conn); err != nil {
		return err
	}
	return wire.WriteJSON(conn, wire.StreamReply{Manifest: &m})
}

// receiveRestore restores the streamed archive or forwards it to the leader. It drains a rejected
// archive, so that the reply reaches the client.
func (s *Server) receiveRestore(ctx context.Context, conn wire.DeadlineConn, req wire.StreamRequest, by access.Actor, fromNode bool, e *audit.Event) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	archive := wire.NewChunkReader(conn, func() { go waitForClose(conn.Conn, cancel) })
	var reply wire.StreamReply
	restored, err := recordCall(ctx, s, e, func(ctx context.Context) (*cluster.RestoreAnswer, error) {
		if !fromNode {
			if err := s.checkNotDiverged("Cluster.Restore"); err != nil {
				return nil, err
			}
		}
		if err := s.authorize(ctx, by, access.Restore); err != nil { // check this before forwarding the archive
			return nil, err
		}
		if leader, known := s.node.Leader(); known && leader.ID != s.node.ID() && !fromNode {
			return forward.Archive(ctx, s.dialStream(leader), archive, req, by)
		}

		r, err := s.node.Restore(ctx, archive, req.Restore, by)
		if err != nil {
			return nil, err
		}
		return restored.Answer(r, req.Restore.DryRun), nil
	})
	if err != nil {
		reply = wire.StreamRefusal(err)
	}
	reply.Restored = restored
	if _, err := io.CopyN(io.Discard, archive, maxDrain); err != nil && !errors.Is(err, io.EOF) && reply.Err == nil {
		return err
	}
	if reply.Restored != nil && !fromNode && !req.Restore.DryRun {
		reply.Restored.Published = s.published(ctx, reply.Restored.Index)
	}
	return wire.WriteJSON(conn, reply)
}

// waitForClose calls cancel when the client closes the connection. This abandons the restore or
// apply, just as a disconnect abandons a write.
func waitForClose(conn net.Conn, cancel func()) {
	if conn.SetReadDeadline(time.Time{}) == nil {
		conn.Read(make([]byte, 1))
	}
	cancel()
}

// dialStream returns a function that opens a stream to another member.
func (s *Server) dialStream(m cluster.Member) forward.Dial {
	return func(ctx context.Context) (net.Conn, error) { return s.node.Dial(ctx, m, wire.ProtocolStream) }
}

// sendDocuments streams the documents of several tenants, all at the same revision.
func (s *Server) sendDocuments(ctx context.Context, conn io.ReadWriter, by access.Actor, req wire.StreamRequest) error {
	if err := wire.WriteChunk(conn, nil); err != nil { // tells the client that this server supports the stream
		return err
	}

	documents, reply, err := s.documents(ctx, by, req.Documents)
	if errors.Is(err, store.ErrDenied) {
		s.recordRefusal(by, "read", "stream."+req.Op, err)
	}
	if err != nil {
		if err := wire.WriteChunk(conn, nil); err != nil {
			return err
		}
		return wire.WriteJSON(conn, wire.StreamRefusal(err))
	}
	if err := wire.WriteSequence(conn, documents); err != nil {
		return err
	}
	return wire.WriteJSON(conn, reply)
}

func (s *Server) documents(ctx context.Context, by access.Actor, a *cluster.StateRequest) (iter.Seq2[cluster.StateItem, error], wire.StreamReply, error) {
	var none wire.StreamReply
	if a == nil {
		return nil, none, store.Errorf(store.CodeInvalid, "invalid request: the read arguments are missing")
	}
	if err := s.checkNotDiverged("Cluster.List"); err != nil {
		return nil, none, err
	}
	if err := query.CheckState(*a); err != nil {
		return nil, none, err
	}

	if len(a.Tenants) == 0 {
		if err := mayListTenants(by); err != nil {
			return nil, none, err
		}
		if err := access.Check(by, access.Read, ""); err != nil {
			return nil, none, err
		}
	}
	for _, slug := range a.Tenants {
		if err := access.Check(by, access.Read, slug); err != nil {
			return nil, none, err
		}
	}

	img, info, err := s.image(ctx, by, a.Read)
	if err != nil {
		return nil, none, err
	}
	documents, err := query.State(img, *a)
	return documents, wire.StreamReply{Read: &info, Omitted: query.Omitted(img, *a)}, err
}
