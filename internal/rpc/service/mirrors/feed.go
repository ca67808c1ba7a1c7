package mirrors

import (
	"context"
	"crypto/tls"
	"errors"
	"net"

	"github.com/cpctl/cpctl/internal/activity/audit"
	"github.com/cpctl/cpctl/internal/rpc/local"
	"github.com/cpctl/cpctl/internal/rpc/mirrorwire"
	"github.com/cpctl/cpctl/internal/rpc/wire"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

func (s *Service) Serve(conn net.Conn) {
	cert := conn.(*tls.Conn).ConnectionState().PeerCertificates[0] // the port has verified it
	goodbye, rejected := errors.AsType[*mirrorwire.Goodbye](s.Feed.Serve(s.Ctx, conn, cert))
	if !rejected {
		return
	}

	s.Log.Debug("rejected a mirror", "from", conn.RemoteAddr().String(), "reason", goodbye.Reason, "error", goodbye)
	if id, err := pki.IdentityOf(cert); err == nil && deniesToken(goodbye) {
		s.record.Refused(id.Actor(conn.RemoteAddr().String()), mirrorwire.ALPN, store.Errorf(store.CodeDenied, "%v", goodbye))
	}
}

// deniesToken reports whether a mirror was disconnected because of its token, as opposed to a problem
// with the node or the connection.
func deniesToken(g *mirrorwire.Goodbye) bool {
	return g.Reason == mirrorwire.Revoked || g.Reason == mirrorwire.Expired || g.Reason == mirrorwire.UnknownToken
}

// Admit handles a mirror's enrollment request on this node. A successful enrollment is not
// written to the audit log. The certificate is useful only for opening a stream, and that is logged.
func (s *Service) Admit(ctx context.Context, args cluster.EnrolRequest, source string) mirrorwire.Admission {
	if !pki.TokenID(args.Token) { // do not log arbitrary text
		args.Token = "-"
	}

	e, err := s.Feed.Admit(ctx, args)
	goodbye, rejected := errors.AsType[*mirrorwire.Goodbye](err)
	switch {
	case err == nil:
		return mirrorwire.Admission{Enrolment: e}
	case !rejected:
		return mirrorwire.Admission{Err: wire.ErrorOf(err)}
	case deniesToken(goodbye):
		s.recordRejectedMirror(access.Newcomer(args.Token, source), goodbye)
	}
	return mirrorwire.Admission{Goodbye: goodbye}
}

// recordRejectedMirror logs a mirror's rejected enrollment. Mirrors with a revoked token keep
// retrying, so repeated audit records are suppressed. Attempts with an unknown token share the rate
// limit of rejected logins.
func (s *Service) recordRejectedMirror(by access.Actor, goodbye *mirrorwire.Goodbye) {
	if goodbye.Reason != mirrorwire.UnknownToken { // the token is known, so the caller's identity can be trusted
		s.record.Refused(by, mirrorwire.ALPN, store.Errorf(store.CodeDenied, "%v", goodbye))
		return
	}

	s.record.Anonymous("rejected a mirror", audit.Event{
		Actor:   by.String(),
		Source:  by.Source,
		Type:    "connect",
		Target:  mirrorwire.ALPN,
		Result:  string(store.CodeDenied),
		Message: goodbye.Message,
	})
}

// catchUpForMirror implements [feed.Options.CatchUp].
func (s *Service) catchUpForMirror(ctx context.Context) (current bool, err error) {
	if _, ok := s.Node.Leader(); !ok {
		return false, nil
	}
	asking, cancel := context.WithTimeout(ctx, local.ProbeTimeout)
	defer cancel()
	index, err := s.ReadIndex(asking)
	if errors.Is(err, store.ErrIntegrity) { // this node is ahead of its leader, and is stopping
		return false, err
	}
	if err != nil {
		return false, nil // serve the mirror anyway; heartbeats tell it how stale this node may be
	}

	applying, cancel := context.WithTimeout(ctx, local.ProbeTimeout)
	defer cancel()
	err = s.Node.WaitApplied(applying, index)
	return err == nil, err
}

// auditMirror implements [feed.Options.Audit].
func (s *Service) auditMirror(ctx context.Context, e audit.Event, secret bool) error {
	if !s.record.Enabled() {
		return nil
	}
	e.TenantUID = s.record.EventTenantUID(&e)
	if secret {
		if err := s.record.Ask(ctx, e); err != nil {
			return err
		}
	}
	s.record.Record(e)
	return nil
}
