package port

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"runtime/debug"
	"slices"
	"sync"
	"time"

	"github.com/cpctl/cpctl/internal/base/limit"
	"github.com/cpctl/cpctl/internal/base/loop"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/pki"
)

// The protocols served on a node's port, negotiated with ALPN.
const (
	ProtocolRaft   = "cpctl-raft/1"
	ProtocolRPC    = "cpctl-rpc/1"
	ProtocolStream = "cpctl-stream/1"
	ProtocolMirror = "cpctl-mirror/1" // the only protocol for mirrors
	ProtocolHTTP   = "http/1.1"       // also the default for clients without ALPN
	ProtocolEnrol  = "cpctl-enrol/1"  // the only protocol that needs no client certificate
)

// Mux accepts connections on one TCP port. After the TLS handshake has authenticated the peer, it
// passes each connection to the listener for the negotiated protocol.
//
// A slow, misconfigured or hostile peer affects only its own connection: handshakes run in
// parallel, each limited by handshakeTimeout. At maxHandshakes, a new connection evicts the oldest
// handshake, so idle connections cannot lock members out. Only nodes may use the Raft protocol,
// because Raft's decoder is not designed for untrusted input.
type Mux struct {
	ln     net.Listener
	config Config
	ctx    context.Context // canceled by Close, which aborts handshakes
	cancel context.CancelFunc
	wg     sync.WaitGroup

	handshakes limit.Conns // handshakes in progress; the oldest is closed at the limit
	pacer      *pacer
	repeats    limit.Once // suppresses repeated warnings

	mu        sync.Mutex // guards all below
	listeners map[string]*protoListener
	closed    bool
}

// Config configures a [Mux].
type Config struct {
	// TLS must authenticate clients. Its GetConfigForClient may return another
	// certificate for each connection.
	TLS *tls.Config

	// Conns tracks the accepted connections. If nil, a new Conns is used.
	Conns *Conns

	// Refused, if not nil, is called for each connection that fails because of the peer.
	Refused func(conn *tls.Conn, err error)

	// Log receives rejected connections and accept errors. If it is nil, nothing is logged.
	Log *slog.Logger

	handshakeTimeout time.Duration // defaults to HandshakeTimeout
	maxHandshakes    int           // defaults to the constant maxHandshakes
}

// NewMux starts to accept connections from ln, which the Mux closes.
func NewMux(ln net.Listener, config Config) *Mux {
	if config.Conns == nil {
		config.Conns = new(Conns)
	}
	config.Log = cmp.Or(config.Log, slog.New(slog.DiscardHandler))
	config.handshakeTimeout = cmp.Or(config.handshakeTimeout, HandshakeTimeout)
	config.maxHandshakes = cmp.Or(config.maxHandshakes, maxHandshakes)

	m := &Mux{ln: ln, config: config, listeners: map[string]*protoListener{}, handshakes: limit.Conns{Max: config.maxHandshakes}, pacer: newPacer()}
	m.ctx, m.cancel = context.WithCancel(context.Background())
	m.wg.Go(m.accept)
	return m
}

// Listener returns the listener for a protocol. It yields *tls.Conn values that have completed the
// handshake. Calls return the same listener until it is closed, and then a new one, which allows
// Raft to restart. Peers that request a protocol without a listener are disconnected.
func (m *Mux) Listener(alpn string) net.Listener {
	m.mu.Lock()
	defer m.mu.Unlock()

	l := m.listeners[alpn]
	if l == nil || l.isClosed() {
		l = newProtoListener(m.ln.Addr(), acceptBacklog, acceptTimeout)
		m.listeners[alpn] = l
	}
	if m.closed {
		l.Close()
	}
	return l
}

// Close stops accepting, aborts the handshakes in progress and closes all listeners.
// Accepted connections stay open: they belong to the callers of Accept.
func (m *Mux) Close() error {
	err := ignoreClosed(m.ln.Close())
	m.end()
	m.wg.Wait()
	return err
}

// end aborts the handshakes and closes the listeners.
func (m *Mux) end() {
	m.cancel()

	m.mu.Lock()
	defer m.mu.Unlock()
	m.closed = true
	for _, l := range m.listeners {
		l.Close()
	}
}

// accept takes connections from the port until it is closed.
func (m *Mux) accept() {
	defer m.end() // the port may also be closed from outside the Mux
	const shortest, longest = 5 * time.Millisecond, time.Second
	pause := shortest
	for {
		conn, err := m.ln.Accept()
		if err == nil {
			pause = shortest
			done := m.handshakes.Add("", conn) // register before the next Accept, so that handshakes whose goroutines have not started yet count toward the limit
			m.wg.Go(func() { m.handshake(conn, done) })
			continue
		}
		if errors.Is(err, net.ErrClosed) || m.ctx.Err() != nil {
			return
		}

		// The process has most likely run out of file descriptors, which is temporary.
		m.repeats.Warn(m.config.Log, "", "cannot accept connections", "address", m.ln.Addr().String(), "error", err)
		loop.Sleep(m.ctx, pause)
		pause = min(2*pause, longest)
	}
}

// errNotAccepted means that this node is starting, stopping or busy. The peer is not at fault.
var errNotAccepted = errors.New("not accepting connections for this protocol right now")

// handshake authenticates the peer and passes the connection to its protocol's listener, or closes
// it. It calls done as soon as the TLS handshake is over.
func (m *Mux) handshake(raw net.Conn, done func()) {
	ctx, cancel := context.WithTimeout(m.ctx, m.config.handshakeTimeout)
	defer cancel()

	// 1. Perform the TLS handshake.
	tracked := m.config.Conns.track(raw)
	defer func() {
		if cause := recover(); cause != nil { // untrusted input must not crash the node
			m.config.Log.Error("panic during a TLS handshake; this is a bug in cpctl", "from", raw.RemoteAddr().String(), "panic", cause, "stack", string(debug.Stack()))
			done()
			tracked.Close()
		}
	}()
	conn := tls.Server(tracked, m.pacer.config(m.config.TLS, tracked, &done))
	err := conn.HandshakeContext(ctx)
	protocol := conn.ConnectionState().NegotiatedProtocol

	// 2. Check that the certificate is still valid. Only Raft connections are rejected here. Package
	// rpc rejects the other connections itself, so that it can send the peer the reason.
	if err == nil {
		protocol = cmp.Or(protocol, ProtocolHTTP)
		certErr := m.config.Conns.add(tracked, conn.ConnectionState())
		if protocol == ProtocolRaft {
			err = certErr
		}
	}

	done()
	m.mu.Lock()
	l := m.listeners[protocol]
	m.mu.Unlock()

	// 3. Allow only nodes to use the Raft protocol, and confine mirrors to their own protocol.
	if err == nil {
		err = checkMirror(tracked.Peer, protocol)
	}
	if err == nil && protocol == ProtocolRaft {
		_, err = NodeOf(conn)
	}

	// 4. Pass the connection to the listener.
	if err == nil {
		if l != nil && l.offer(conn) {
			return
		}
		err = errNotAccepted
	}

	answerPlainHTTP(err)
	tracked.Close()
	if m.ctx.Err() != nil {
		return
	}

	const message = "refused a connection"
	peer := raw.RemoteAddr().String()
	attrs := []any{"peer", peer, "protocol", protocol, "error", err}
	starting := err == errNotAccepted && (l == nil || l.isClosed()) // this node is starting or stopping, and the peer will retry
	if starting || IsNoise(err) {
		m.config.Log.Debug(message, attrs...)
	} else {
		// The key has the protocol, so that health checks do not hide a member or a mirror on the same host.
		host, _, _ := net.SplitHostPort(peer)
		m.repeats.Warn(m.config.Log, host+" "+protocol, message, attrs...)
	}
	if m.config.Refused != nil && err != errNotAccepted {
		m.config.Refused(conn, err)
	}
}

// checkMirror returns an error if a mirror uses any protocol other than the mirror protocol, or if
// a peer that is not a mirror uses the mirror protocol. This is the only check that keeps mirrors
// out of calls, streams and the HTTP API. Those handlers assume that every certificate has a record
// through which it can be revoked, and a mirror's certificate has none.
func checkMirror(peer pki.Identity, protocol string) error {
	if peer.Role.Mirrors() != (protocol == ProtocolMirror) {
		return fmt.Errorf("%s may not use protocol %s", peer, protocol)
	}
	return nil
}

// answerPlainHTTP responds to a plain HTTP request with an error, as net/http does on a TLS port.
func answerPlainHTTP(err error) {
	var notTLS tls.RecordHeaderError
	if !errors.As(err, &notTLS) || notTLS.Conn == nil {
		return
	}
	switch string(notTLS.RecordHeader[:]) {
	case "GET /", "HEAD ", "POST ", "PUT /", "DELET", "OPTIO":
		io.WriteString(notTLS.Conn, "HTTP/1.0 400 Bad Request\r\n\r\nthis port requires https and a client certificate issued by the cluster\n")
	}
}

// IsNoise reports whether a connection error is of no interest to an operator, such as one caused
// by a port scan, a health check or a dropped connection. An invalid certificate is not noise.
func IsNoise(err error) bool {
	var notTLS tls.RecordHeaderError
	var network net.Error
	if errors.As(err, &notTLS) || errors.As(err, &network) {
		return true
	}

	causes := []error{io.EOF, net.ErrClosed, os.ErrDeadlineExceeded, context.DeadlineExceeded}
	return slices.ContainsFunc(causes, func(lost error) bool { return errors.Is(err, lost) })
}

// NodeOf returns the identity of a connection's peer, or an error if the peer is not a node.
func NodeOf(conn net.Conn) (pki.Identity, error) {
	secure, ok := conn.(*tls.Conn)
	if !ok {
		return pki.Identity{}, errors.New("not a TLS connection")
	}

	certs := secure.ConnectionState().PeerCertificates
	if len(certs) == 0 {
		return pki.Identity{}, errors.New("no certificate")
	}

	id, err := pki.IdentityOf(certs[0])
	if err == nil && id.Role != access.Node {
		err = fmt.Errorf("%s is not a node and may not use the Raft protocol", id)
	}
	return id, err
}
