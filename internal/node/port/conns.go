package port

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/cpctl/cpctl/internal/base/network"
	"github.com/cpctl/cpctl/pkg/pki"
)

// Conns tracks the open inbound and outbound connections whose peers presented a certificate, so
// that they can be closed when the certificate is no longer valid. The zero value is ready to use.
// The fields must be set before first use.
type Conns struct {
	// Check, if not nil, returns an error if a peer's certificate is no longer valid.
	Check func(*Conn) error

	// Met, if not nil, is called by Dial with the peer's identity and any error. The identity is zero if the
	// peer presented no certificate.
	Met func(pki.Identity, error)

	// Dialer opens the connection underneath TLS. If nil, [DialTCP] is used.
	Dialer func(ctx context.Context, address string) (net.Conn, error)

	// Lookup resolves a host name. If nil, the system resolver is used.
	Lookup func(ctx context.Context, host string) ([]string, error)

	// Now returns the time by which certificates expire. If nil, [time.Now] is used.
	Now func() time.Time

	mu   sync.Mutex // guards open and each Conn.expiry
	open map[*Conn]bool
}

// Conn is a tracked connection underneath TLS. Closing it skips the TLS close notification, which
// could block if the peer is not reading.
type Conn struct {
	net.Conn
	Peer pki.Identity
	Cert *x509.Certificate // the peer's certificate

	conns  *Conns
	turn   chan struct{} // the pacer's semaphore, while this connection's handshake holds a slot in it; otherwise nil
	expiry *time.Timer   // closes the connection when Cert expires; nil for nodes and mirrors
}

// DialTCP connects to an address, without TLS.
func DialTCP(ctx context.Context, address string) (net.Conn, error) {
	var d net.Dialer
	return d.DialContext(ctx, "tcp", address)
}

// track wraps a connection whose peer is not known yet.
func (c *Conns) track(raw net.Conn) *Conn { return &Conn{Conn: raw, conns: c} }

// Close closes the connection and forgets it.
func (c *Conn) Close() error {
	c.conns.remove(c)
	return c.Conn.Close()
}

// add registers a connection after its handshake, or returns an error if the peer's certificate is
// no longer valid. It registers before it checks, so that a concurrent revocation is caught either
// by the check or by the CloseIf call that follows the revocation.
func (c *Conns) add(conn *Conn, state tls.ConnectionState) error {
	if len(state.PeerCertificates) == 0 {
		return nil // no certificate, so nothing can be revoked
	}

	id, err := pki.IdentityOf(state.PeerCertificates[0])
	if err != nil {
		return err
	}

	conn.Peer = id
	conn.Cert = state.PeerCertificates[0]

	c.mu.Lock()
	if c.open == nil {
		c.open = map[*Conn]bool{}
	}
	c.open[conn] = true
	if id.NodeID == "" && !id.Role.Mirrors() { // a mirror's stream ends by itself
		now := time.Now
		if c.Now != nil {
			now = c.Now
		}
		conn.expiry = time.AfterFunc(conn.Cert.NotAfter.Sub(now()), func() { conn.Close() })
	}
	c.mu.Unlock()

	if c.Check == nil {
		return nil
	}
	if err := c.Check(conn); err != nil {
		c.remove(conn)
		return err
	}
	return nil
}

func (c *Conns) remove(conn *Conn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.open, conn)
	if conn.expiry != nil {
		conn.expiry.Stop()
	}
}

// CloseIf closes the connections for which bad is true, and returns their peers.
func (c *Conns) CloseIf(bad func(*Conn) bool) (closed []pki.Identity) {
	c.mu.Lock()
	all := slices.Collect(maps.Keys(c.open))
	c.mu.Unlock()

	for _, conn := range all {
		if bad(conn) {
			conn.Close()
			closed = append(closed, conn.Peer)
		}
	}

	return closed
}

// Dial connects to an address with TLS. Only ctx limits the lookup of a host name.
func (c *Conns) Dial(ctx context.Context, config *tls.Config, address string) (net.Conn, error) {
	dial := c.Dialer
	if dial == nil {
		dial = DialTCP
	}
	connect := func(ctx context.Context, _, address string) (net.Conn, error) {
		raw, err := dial(ctx, address)
		if err != nil {
			return nil, err
		}
		return c.track(raw), nil
	}
	conn, err := network.Dialer{Timeout: HandshakeTimeout, Lookup: c.Lookup, Connect: connect}.DialTLS(ctx, address, config)
	if err != nil {
		c.met(refusedPeer(err), err)
		return nil, err
	}

	tracked := conn.NetConn().(*Conn)
	if err := c.add(tracked, conn.ConnectionState()); err != nil {
		tracked.Close()
		return nil, err
	}

	c.met(tracked.Peer, nil)
	return conn, nil
}

func (c *Conns) met(id pki.Identity, err error) {
	if c.Met != nil {
		c.Met(id, err)
	}
}

// refusedPeer returns the unverified identity in a certificate that was rejected with err.
func refusedPeer(err error) (id pki.Identity) {
	if refused, ok := errors.AsType[*tls.CertificateVerificationError](err); ok && len(refused.UnverifiedCertificates) > 0 {
		id, _ = pki.IdentityOf(refused.UnverifiedCertificates[0])
	}
	return id
}

func ignoreClosed(err error) error {
	if errors.Is(err, net.ErrClosed) {
		return nil
	}
	return err
}
