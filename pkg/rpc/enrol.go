package rpc

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"strings"
	"time"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/rpc/internal/wire"
	"github.com/cpctl/cpctl/pkg/store"
)

// Enrol exchanges a join or login token for a certificate. It uses the first reachable server
// (HOST:PORT).
//
// Enrol sends nothing until the server has proved that it is a node of the token's cluster. It
// retries after temporary errors, which is safe because the certificate request stays the same. A
// rejection is a [*store.Error]. Its code is CodeDenied if the token is used, expired, revoked or
// unknown, or if the server belongs to another cluster, and CodeExists if the name is taken.
func Enrol(ctx context.Context, servers []string, token pki.Token, req cluster.EnrolRequest) (*cluster.Enrolment, error) {
	return EnrolWith(ctx, nil, servers, token, req)
}

// EnrolWith is like [Enrol] but resolves host names with lookup. If lookup is nil, it uses the
// system resolver.
func EnrolWith(ctx context.Context, lookup func(ctx context.Context, host string) ([]string, error), servers []string, token pki.Token, req cluster.EnrolRequest) (*cluster.Enrolment, error) {
	req.Token = token.ID
	req.Secret = token.Secret[:]
	for _, server := range servers {
		if _, _, err := net.SplitHostPort(server); err != nil || strings.HasPrefix(server, "unix:") {
			return nil, store.Errorf(store.CodeInvalid, "invalid server %q: must be HOST:PORT", server)
		}
	}

	began, pause := time.Now(), firstPause
	failures := map[string]string{}
	for {
		all := resolveServers(ctx, lookup, servers) // resolve again on every pass, because addresses may change
		var foreign *store.Error
		for _, server := range all {
			conn, err := dialForEnrolment(ctx, server, token.CA)
			if errors.As(err, &foreign) {
				continue // another server may belong to the cluster
			}

			var e *cluster.Enrolment
			if err == nil {
				e, err = requestEnrolment(ctx, conn, server, token.CA, req)
			}
			if err == nil {
				return e, nil
			}

			var refusal *store.Error
			if errors.As(err, &refusal) && !errors.Is(err, store.ErrUnavailable) && !errors.Is(err, store.ErrUnknown) {
				return nil, refusal
			}
			if ctx.Err() == nil || failures[server.String()] == "" {
				failures[server.String()] = wire.Reason(err)
			}
		}

		if foreign != nil {
			return nil, foreign
		}
		if !waitRetry(ctx, &pause, 0) {
			return nil, (&Client{opts: Options{Servers: servers}, servers: all}).timedOut(failures, time.Since(began))
		}
	}
}

// requestEnrolment sends the request to a verified server, and closes the connection.
func requestEnrolment(ctx context.Context, conn net.Conn, server endpoint, ca [32]byte, args cluster.EnrolRequest) (*cluster.Enrolment, error) {
	defer conn.Close()
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	defer stop()
	req := wire.EnrolRequest{Args: args, TimeoutMS: wire.EnrolWork.Milliseconds()}
	deadline := time.Now().Add(wire.EnrolWork + dialTimeout)
	if at, ok := ctx.Deadline(); ok && at.Before(deadline) {
		deadline = at
		req.TimeoutMS = max((time.Until(at) - wire.AnswerTime).Milliseconds(), 1)
	}
	if err := conn.SetDeadline(deadline); err != nil {
		return nil, err
	}
	if err := wire.WriteJSON(conn, req); err != nil {
		return nil, wire.Broken(err)
	}

	var reply wire.Reply[*cluster.Enrolment]
	if err := wire.ReadJSON(conn, wire.MaxHead, &reply); err != nil {
		return nil, wire.Broken(err)
	}
	if reply.Err != nil {
		return nil, reply.Err
	}
	if reply.Value == nil {
		return nil, store.Errorf(store.CodeInternal, "server %s sent no certificate", server)
	}

	e := reply.Value
	if _, err := pki.CheckEnrolment(ca, args.CSR, e.CertPEM, e.CAPEM); err != nil {
		return nil, err
	}
	return e, nil
}

// dialForEnrolment connects to a server and verifies that its certificate was issued by the CA with
// the given fingerprint.
func dialForEnrolment(ctx context.Context, server endpoint, ca [32]byte) (net.Conn, error) {
	if server.err != nil {
		return nil, server.err
	}

	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	cfg := pki.NewcomerTLS(ca, wire.ProtocolEnrol)
	cfg.ServerName, _, _ = net.SplitHostPort(server.name) // for proxies that route by SNI
	conn, err := (&tls.Dialer{Config: cfg}).DialContext(ctx, "tcp", server.address)
	var alert *net.OpError // a TLS alert, for example about the protocol
	var notTLS tls.RecordHeaderError
	switch {
	case errors.As(err, &notTLS), errors.As(err, &alert) && alert.Op == "remote error":
		return nil, store.Errorf(store.CodeDenied, "server %s is not a cpctl node that accepts join or login tokens: %v", server, err).
			WithHint("check that the address and port match the node's --listen flag; the token was not sent")
	case err != nil:
		return nil, err
	}

	return conn, nil
}
