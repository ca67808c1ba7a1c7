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

// serveStream serves one stream. If another node has forwarded it, the request names
// the actor that node has authenticated.
func (s *Server) serveStream(raw net.Conn, caller access.Actor) {
	conn := wire.DeadlineConn{Conn: raw}
	var req wire.StreamRequest
	err := raw.SetReadDeadline(time.Now().Add(headTimeout))
	if err == nil {
		err = wire.ReadJSON(raw, wire.MaxHead, &req)
	}
	if err != nil {
		s.log.Debug("a stream that asks for nothing we know", "error", err)
		return
	}

	by, between := caller, caller.Role == access.Node
	if between && req.From != nil {
		by = *req.From
	}
	limit := wire.MaxStream
	if req.TimeoutMS > 0 {
		limit = min(limit, time.Duration(req.TimeoutMS)*time.Millisecond)
	}
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	e := newEvent(s, streamEvents[req.Op], Caller{Actor: by, Forwarded: between && req.From != nil}, &req)
	// Close the connection at the end of the time, even if chunks still arrive slowly.
	end := time.AfterFunc(limit+wire.StreamStall, func() { raw.Close() })
	defer end.Stop()
	switch req.Op {
	case "snapshot":
		err = s.sendSnapshot(ctx, conn, by, e)
	case "state":
		err = s.sendState(ctx, conn, caller, req, e)
	case wire.StreamRestore:
		err = s.receiveRestore(ctx, conn, req, by, between, e)
	case wire.StreamRestoreWithoutKeys:
		req.Restore.WithoutKeys = true
		err = wire.WriteChunk(conn, nil)
		if err == nil { // tells the client that this server supports the stream
			err = s.receiveRestore(ctx, conn, req, by, between, e)
		}
	case wire.StreamApply:
		err = s.receiveManifests(ctx, conn, req, by, between, e)
	case wire.StreamDocuments:
		err = s.sendDocuments(ctx, conn, by, req)
	default:
		err = wire.WriteJSON(conn, wire.StreamReply{Err: store.Errorf(store.CodeInvalid, "%s %q", errtext.UnknownStream, req.Op)})
	}
	if err != nil {
		s.log.Debug("a stream broke", "op", req.Op, "error", err)
	}
}

// sendSnapshot streams the current state as an archive, while changes continue.
func (s *Server) sendSnapshot(ctx context.Context, conn io.ReadWriter, by access.Actor, e *audit.Event) error {
	img, err := recordCall(ctx, s, e, func(ctx context.Context) (*store.Image, error) {
		if err := s.checkSound("Cluster.Snapshot"); err != nil {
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

// receiveRestore restores the archive of the stream, or forwards it to the leader. It
// reads the rest of a refused archive, so that the reply reaches the client.
func (s *Server) receiveRestore(ctx context.Context, conn wire.DeadlineConn, req wire.StreamRequest, by access.Actor, between bool, e *audit.Event) error {
	ctx, left := context.WithCancel(ctx)
	defer left()
	archive := wire.NewChunkReader(conn, func() { go waitForClose(conn.Conn, left) })
	var reply wire.StreamReply
	restored, err := recordCall(ctx, s, e, func(ctx context.Context) (*cluster.RestoreAnswer, error) {
		if !between {
			if err := s.checkSound("Cluster.Restore"); err != nil {
				return nil, err
			}
		}
		if err := s.authorize(ctx, by, access.Restore); err != nil { // before the archive is forwarded
			return nil, err
		}
		if leader, known := s.node.Leader(); known && leader.ID != s.node.ID() && !between {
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
	if reply.Restored != nil && !between && !req.Restore.DryRun {
		reply.Restored.Published = s.published(ctx, reply.Restored.Index)
	}
	return wire.WriteJSON(conn, reply)
}

// waitForClose calls left when the client has closed the connection. The restore is
// then abandoned, like a write whose caller is gone.
func waitForClose(conn net.Conn, left func()) {
	if conn.SetReadDeadline(time.Time{}) == nil {
		conn.Read(make([]byte, 1))
	}
	left()
}

// dialStream returns a function that opens a stream to another member.
func (s *Server) dialStream(m cluster.Member) forward.Dial {
	return func(ctx context.Context) (net.Conn, error) { return s.node.Dial(ctx, m, wire.ProtocolStream) }
}

// sendDocuments streams the documents of several tenants at one moment.
func (s *Server) sendDocuments(ctx context.Context, conn io.ReadWriter, by access.Actor, req wire.StreamRequest) error {
	if err := wire.WriteChunk(conn, nil); err != nil { // ready: this server knows the request
		return err
	}

	documents, info, err := s.documents(ctx, by, req.Documents)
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
	return wire.WriteJSON(conn, wire.StreamReply{Read: &info})
}

func (s *Server) documents(ctx context.Context, by access.Actor, a *cluster.StateRequest) (iter.Seq2[cluster.StateItem, error], cluster.ReadInfo, error) {
	var none cluster.ReadInfo
	if a == nil {
		return nil, none, store.Errorf(store.CodeInvalid, "the request says nothing of what to read")
	}
	if err := s.checkSound("Cluster.List"); err != nil {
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
	return documents, info, err
}
