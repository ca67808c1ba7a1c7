package server

import (
	"context"
	"crypto/tls"
	"errors"
	"net"

	"github.com/cpctl/cpctl/internal/mirror/feed"
	"github.com/cpctl/cpctl/internal/mirror/protocol"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/audit"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/rpc/internal/wire"
	"github.com/cpctl/cpctl/pkg/store"
)

// maxMirrorConnections limits the connections from mirrors. It is higher than the number of mirrors
// that a node serves, so that the extra ones can connect and be told why they are rejected.
const maxMirrorConnections = feed.MaxMirrors + 256

// newFeed returns the feed for mirrors, or nil if the node cannot serve them.
func (s *Server) newFeed() *feed.Feed {
	node, ok := s.node.(feed.Node)
	if !ok {
		return nil
	}
	return feed.New(feed.Options{
		Node:       node,
		Log:        s.log,
		CatchUp:    s.catchUpForMirror,
		Audit:      s.auditMirror,
		ReportUses: s.ReportUses,
	})
}

// serveMirrors starts accepting the streams of mirrors.
func (s *Server) serveMirrors() {
	if s.mirrors == nil {
		return
	}
	s.running.Go(func() { s.mirrors.Run(s.ctx) })
	s.running.Go(s.pruneMirrors)
	s.accept(s.node.Listener(protocol.ALPN), maxMirrorConnections, s.serveMirror)
}

func (s *Server) serveMirror(conn net.Conn) {
	cert := conn.(*tls.Conn).ConnectionState().PeerCertificates[0] // the port has verified it
	goodbye, rejected := errors.AsType[*protocol.Goodbye](s.mirrors.Serve(s.ctx, conn, cert))
	if !rejected {
		return
	}

	s.log.Debug("rejected a mirror", "from", conn.RemoteAddr().String(), "reason", goodbye.Reason, "error", goodbye)
	if id, err := pki.IdentityOf(cert); err == nil && deniesToken(goodbye) {
		s.Refused(id.Actor(conn.RemoteAddr().String()), protocol.ALPN, store.Errorf(store.CodeDenied, "%v", goodbye))
	}
}

// deniesToken reports whether a mirror was disconnected because of its token, as opposed to a problem
// with the node or the connection.
func deniesToken(g *protocol.Goodbye) bool {
	return g.Reason == protocol.Revoked || g.Reason == protocol.Expired || g.Reason == protocol.UnknownToken
}

// admitMirror handles a mirror's enrollment request on this node. A successful enrollment is not
// written to the audit log. The certificate is useful only for opening a stream, and that is logged.
func (s *Server) admitMirror(ctx context.Context, args cluster.EnrolRequest, source string) protocol.Admission {
	if s.mirrors == nil {
		return protocol.Admission{Err: store.Errorf(store.CodeRefused, "this node cannot serve mirrors")}
	}
	if !pki.TokenID(args.Token) { // do not log arbitrary text
		args.Token = "-"
	}

	e, err := s.mirrors.Admit(ctx, args)
	goodbye, rejected := errors.AsType[*protocol.Goodbye](err)
	switch {
	case err == nil:
		return protocol.Admission{Enrolment: e}
	case !rejected:
		return protocol.Admission{Err: wire.ErrorOf(err)}
	case deniesToken(goodbye):
		s.recordRejectedMirror(access.Newcomer(args.Token, source), goodbye)
	}
	return protocol.Admission{Goodbye: goodbye}
}

// recordRejectedMirror logs a mirror's rejected enrollment. Mirrors with a revoked token keep
// retrying, so repeated audit records are suppressed. Attempts with an unknown token share the rate
// limit of rejected logins.
func (s *Server) recordRejectedMirror(by access.Actor, goodbye *protocol.Goodbye) {
	if goodbye.Reason != protocol.UnknownToken { // the token is known, so the caller's identity can be trusted
		s.Refused(by, protocol.ALPN, store.Errorf(store.CodeDenied, "%v", goodbye))
		return
	}

	s.recordAnonymous("rejected a mirror", audit.Event{
		Actor:   by.String(),
		Source:  by.Source,
		Type:    "connect",
		Target:  protocol.ALPN,
		Result:  string(store.CodeDenied),
		Message: goodbye.Message,
	})
}

// catchUpForMirror implements [feed.Options.CatchUp].
func (s *Server) catchUpForMirror(ctx context.Context) (current bool, err error) {
	if _, ok := s.node.Leader(); !ok {
		return false, nil
	}
	asking, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	index, err := s.readIndex(asking)
	if errors.Is(err, store.ErrIntegrity) { // this node is ahead of its leader, and is stopping
		return false, err
	}
	if err != nil {
		return false, nil // serve the mirror anyway; heartbeats tell it how stale this node may be
	}

	applying, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	err = s.node.WaitApplied(applying, index)
	return err == nil, err
}

// auditMirror implements [feed.Options.Audit].
func (s *Server) auditMirror(ctx context.Context, e audit.Event, secret bool) error {
	if !s.hasAuditLog() {
		return nil
	}
	e.TenantUID = s.eventTenantUID(&e)
	if secret {
		if err := s.record.Ask(ctx, e); err != nil {
			return err
		}
	}
	s.record.Record(e)
	return nil
}
