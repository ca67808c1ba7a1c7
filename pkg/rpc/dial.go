package rpc

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/cpctl/cpctl/internal/base/hosts"
	"github.com/cpctl/cpctl/internal/base/network"
	"github.com/cpctl/cpctl/internal/rpc/wire"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// dialTimeout limits each handshake of a connection attempt, which leaves time to try the next server.
const dialTimeout = 5 * time.Second

// firstDialTimeout replaces dialTimeout during the first pass through the server list, if there are
// several servers.
const firstDialTimeout = time.Second

// A connection attempt that times out fails with one of these errors, which read the same. errHurried means
// that it had less than dialTimeout, or had only begun a lookup, so the server may only be slow.
var (
	errDialTimeout error = &net.OpError{Op: "dial", Net: "tcp", Err: os.ErrDeadlineExceeded}
	errHurried     error = &net.OpError{Op: "dial", Net: "tcp", Err: os.ErrDeadlineExceeded}
)

// dial connects to a node's Unix socket or TLS port and selects the given protocol.
func (c *Client) dial(ctx context.Context, to endpoint, protocol string, timeout time.Duration) (net.Conn, error) {
	if path, ok := strings.CutPrefix(to.address, "unix:"); ok {
		return dialSocket(ctx, path, protocol)
	}

	if _, _, err := net.SplitHostPort(to.name); err != nil {
		return nil, store.Errorf(store.CodeInvalid, "invalid server %q: must be unix:PATH or HOST:PORT", to.name)
	}
	c.loadRenewed()
	if c.credentials.Load() == nil {
		return nil, store.Errorf(store.CodeDenied, "server %s requires a client certificate, but none is configured",
			to.name).
			WithHint("log in with a token: cpctl login %s --token-file FILE --name CONTEXT", store.ShellWord(to.name))
	}

	cfg, err := c.clientTLS(protocol)
	if err != nil {
		return nil, err
	}
	lookup := c.opts.Lookup
	if to.fallback {
		lookup = func(ctx context.Context, host string) ([]string, error) {
			return c.lookupFallback(ctx, host, timeout)
		}
	}
	conn, err := to.dialTLS(ctx, lookup, cfg, timeout)
	if err != nil {
		return nil, err
	}
	if c.isSelf(conn) {
		conn.Close()
		return nil, errSelf
	}
	return conn, nil
}

// dialTLS connects to a server and authenticates it with cfg. Only a fallback still needs the lookup.
func (s endpoint) dialTLS(ctx context.Context, lookup hosts.Lookup, cfg *tls.Config,
	timeout time.Duration) (*tls.Conn, error) {
	if s.err != nil {
		return nil, s.err
	}

	cfg.ServerName, _, _ = net.SplitHostPort(s.name) // for proxies that route by SNI; nodes ignore it
	conn, err := network.Dialer{Timeout: timeout, Lookup: lookup}.DialTLS(ctx, s.address, cfg)
	if !wire.TimeIsOver(err) && !errors.Is(err, os.ErrDeadlineExceeded) {
		return conn, err
	}
	if timeout < dialTimeout || deadlinePassed(ctx) || errors.Is(err, errHurried) {
		return nil, errHurried
	}
	return nil, errDialTimeout
}

// isSelf reports whether a node has connected to itself.
func (c *Client) isSelf(conn *tls.Conn) bool {
	own, err := c.credentials.Load().Identity()
	if err != nil || own.Role != access.Node {
		return false
	}
	id, err := pki.IdentityOf(conn.ConnectionState().PeerCertificates[0])
	return err == nil && id.NodeID == own.NodeID
}

// clientTLS returns a TLS configuration with the client's certificate. Invalid credentials yield
// CodeDenied, because retrying cannot help.
func (c *Client) clientTLS(protocol string) (*tls.Config, error) {
	own := *c.credentials.Load()
	if err := c.checkCertificate(own, time.Now()); err != nil {
		return nil, err
	}

	id, err := own.Identity()
	if err != nil {
		return nil, err
	}

	cfg, err := pki.ClientTLS(own, id.ClusterID, id.Generation, nil, protocol, "")
	if err != nil {
		return nil, store.Errorf(store.CodeDenied, "invalid credentials: %v", err).
			WithHint("%s", c.suggestContext("check that the certificate matches the private key"))
	}
	if met := c.opts.Met; met != nil {
		verify := cfg.VerifyConnection
		cfg.VerifyConnection = func(cs tls.ConnectionState) error {
			err := verify(cs)
			if err == nil {
				id, _ := pki.IdentityOf(cs.PeerCertificates[0]) // verify has already checked it
				met(id)
			}
			return err
		}
	}

	return cfg, nil
}

// dialSocket connects to a socket and sends the name of the protocol in the first line.
func dialSocket(ctx context.Context, path, protocol string) (net.Conn, error) {
	conn, err := network.For(filepath.Dir(path)).DialContext(ctx, "unix", wire.SocketName(path))
	if err != nil {
		return nil, err
	}
	if _, err := io.WriteString(conn, protocol+"\n"); err != nil {
		conn.Close()
		return nil, err
	}
	return conn, nil
}
