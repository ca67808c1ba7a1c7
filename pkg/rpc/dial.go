package rpc

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/cpctl/cpctl/internal/base/network"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/rpc/internal/wire"
	"github.com/cpctl/cpctl/pkg/store"
)

// dialTimeout limits a single connection attempt, which leaves time to try the next server.
const dialTimeout = 5 * time.Second

// firstDialTimeout replaces dialTimeout during the first pass through the server list, if there are
// several servers.
const firstDialTimeout = time.Second

// dial connects to a node's Unix socket or TLS port and selects the given protocol.
func (c *Client) dial(ctx context.Context, to endpoint, protocol string) (net.Conn, error) {
	if path, ok := strings.CutPrefix(to.address, "unix:"); ok {
		return dialSocket(ctx, path, protocol)
	}

	host, _, err := net.SplitHostPort(to.name)
	if err != nil {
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
	if to.err != nil {
		return nil, to.err
	}

	cfg.ServerName = host // for proxies that route by SNI; nodes ignore it
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	conn, err := (&tls.Dialer{Config: cfg}).DialContext(ctx, "tcp", to.address)
	if err != nil && wire.TimeIsOver(err) {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: os.ErrDeadlineExceeded}
	}
	if err == nil && c.isSelf(conn.(*tls.Conn)) {
		conn.Close()
		return nil, errSelf
	}
	return conn, err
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
			WithHint("the certificate must match the private key; see: cpctl context show")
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
