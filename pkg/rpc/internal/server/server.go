package server

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cpctl/cpctl/internal/history"
	"github.com/cpctl/cpctl/internal/network"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/rpc/internal/quota"
	"github.com/cpctl/cpctl/pkg/rpc/internal/secretcheck"
	"github.com/cpctl/cpctl/pkg/rpc/internal/wire"
)

// Server answers operators on the unix socket and other nodes on the port.
type Server struct {
	node  Node
	log   *slog.Logger
	peers *peers

	socket    net.Listener
	record    auditRecord
	followed  followedLogs
	removals  removalSearches
	newcomers *newcomers

	secrets *secretcheck.Checks

	changes  history.Source // nil: this node keeps none
	watchers chan struct{}  // has a place for each call that waits for changes

	observe func(method, code string, took time.Duration)     // may be nil
	http    func(calls HTTPCalls, refusal error) http.Handler // see HandleHTTP; may be nil

	lastBackup    atomic.Pointer[func() time.Time]
	keyExecFailed atomic.Pointer[time.Time] // when a process that exports keys has last said so

	ctx    context.Context // ends with Close; all calls depend on it
	cancel context.CancelFunc

	callers      *quota.Callers
	refusalSlots chan struct{} // limits the refused connections that get the reason at the same time

	mu      sync.Mutex
	conns   map[net.Conn]bool
	running sync.WaitGroup
}

// New returns a server for the node. Serve starts it.
func New(node Node, log *slog.Logger) (*Server, error) {
	s := &Server{
		node:         node,
		log:          log,
		peers:        newPeers(node),
		newcomers:    newNewcomers(),
		secrets:      secretcheck.New(),
		callers:      quota.NewCallers(),
		refusalSlots: make(chan struct{}, maxRefusalAnswers),
		watchers:     make(chan struct{}, maxWatchers),
		conns:        map[net.Conn]bool{},
	}
	s.record.newcomers.Rate = DeniedRate
	s.record.denials.Rate = DeniedRate
	s.record.denials.Most = maxDenied
	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s, nil
}

// ObserveWith has a function called after each call, with the name of the method, the code of
// the error or "ok", and how long it took. It must be called before Serve.
func (s *Server) ObserveWith(observe func(method, code string, took time.Duration)) {
	s.observe = observe
}

// ShowBackups has the status say when the last backup of this node was made, zero if none was.
func (s *Server) ShowBackups(last func() time.Time) { s.lastBackup.Store(&last) }

// Serve listens on a new socket at path and on the node's port. It returns when both
// accept connections.
func (s *Server) Serve(path string) error {
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}

	socket, err := network.For(filepath.Dir(path)).Listen("unix", wire.SocketName(path)) // the directory is 0700
	if err != nil {
		return fmt.Errorf("listen on %s: %w", path, err)
	}
	if err := os.Chmod(path, 0o600); err != nil {
		return errors.Join(err, socket.Close())
	}

	s.socket = socket
	s.accept(socket, quota.MaxConnections, s.serveLocal)
	s.accept(s.node.Listener(wire.ProtocolRPC), 0, func(conn net.Conn) { s.servePeer(conn, wire.ProtocolRPC) })
	s.accept(s.node.Listener(wire.ProtocolStream), 0, func(conn net.Conn) { s.servePeer(conn, wire.ProtocolStream) })
	s.accept(s.node.Listener(wire.ProtocolEnrol), enrolConnections, s.serveNewcomer)
	if s.http != nil {
		s.accept(s.node.Listener(wire.ProtocolHTTP), 0, func(conn net.Conn) { s.servePeer(conn, wire.ProtocolHTTP) })
	}
	if s.changes != nil {
		s.running.Go(s.completeHistory)
	}
	return nil
}

// Close closes all connections.
func (s *Server) Close() error {
	s.cancel()
	err := s.socket.Close()
	s.mu.Lock()
	for c := range s.conns {
		c.Close()
	}
	s.conns = nil
	s.mu.Unlock()
	s.peers.close()
	s.running.Wait()
	return err
}

// accept serves the connections of a listener, at most maxConns at the same time. 0
// means no limit here.
func (s *Server) accept(l net.Listener, maxConns int, serve func(net.Conn)) {
	s.running.Add(1)
	var open chan struct{}
	if maxConns > 0 {
		open = make(chan struct{}, maxConns)
	}
	go func() {
		defer s.running.Done()
		for {
			conn, err := l.Accept()
			if err != nil {
				if errors.Is(err, net.ErrClosed) {
					return
				}
				s.log.Warn("accept", "address", l.Addr().String(), "error", err)
				time.Sleep(50 * time.Millisecond) // probably out of file descriptors; avoid a busy loop
				continue
			}

			leave := func() {}
			if open != nil {
				select {
				case open <- struct{}{}:
					leave = func() { <-open }
				default:
					s.log.Warn("too many connections", "address", l.Addr().String(), "limit", maxConns)
					conn.Close()
					continue
				}
			}

			if !s.trackConn(conn) {
				conn.Close()
				return
			}

			s.running.Add(1)
			go func() {
				defer s.running.Done()
				defer leave()
				defer s.untrackConn(conn)
				defer s.endPanic(new(error)) // outside of a call: the connection ends
				serve(conn)
			}()
		}
	}()
}

// trackConn adds a connection to those that Close closes. It returns false if the
// server is closed.
func (s *Server) trackConn(conn net.Conn) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.conns == nil {
		return false
	}
	s.conns[conn] = true
	return true
}

// untrackConn closes a connection and removes it.
func (s *Server) untrackConn(conn net.Conn) {
	conn.Close()
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.conns, conn)
}

// serveLocal serves an operator on this machine. Root and the node's own user are
// administrators. Other users are refused, whatever the mode of the socket is.
func (s *Server) serveLocal(conn net.Conn) {
	uid, err := wire.PeerUID(conn)
	if err != nil || uid != 0 && uid != uint32(os.Geteuid()) {
		s.log.Warn("refused a connection to the socket", "uid", uid, "error", err)
		s.refuseUser(conn, uid)
		return
	}

	caller := &wire.Caller{By: access.Local(strconv.FormatUint(uint64(uid), 10))}

	// Limit the connections of each user, and tell refused ones the reason.
	_, leave, full := s.callers.Add(caller.By, "", conn)
	conn, protocol, err := wire.ReadPreamble(conn)
	switch {
	case full != nil:
		if err == nil {
			s.refuseConn(conn, protocol, full)
		}
		return
	case err != nil:
		leave()
		s.log.Debug("a connection to the socket that says nothing we know", "error", err)
		return
	}
	defer leave()
	s.serve(conn, protocol, caller, operators)
}

// serve serves an authenticated caller with the calls of a service.
func (s *Server) serve(conn net.Conn, protocol string, caller *wire.Caller, service string) {
	if protocol == wire.ProtocolStream {
		s.serveStream(conn, caller.By)
		return
	}
	caller.Gone, caller.Leave = context.WithCancel(s.ctx)
	defer caller.Leave()
	if protocol == wire.ProtocolHTTP {
		s.serveHTTP(conn, caller)
		return
	}
	caller.Unreadable = func(method string) { s.recordUnreadable(caller.By, method) }
	caller.EndPanic = s.endPanic
	s.serveCalls(wire.NewServerCodec(conn, caller), service)
}

// peerCaller returns the identity of a caller at the port: another node or an operator.
// The error is a *Goodbye if the caller should be told the reason.
func (s *Server) peerCaller(conn net.Conn) (*wire.Caller, error) {
	t, ok := conn.(*tls.Conn)
	if !ok || len(t.ConnectionState().PeerCertificates) == 0 {
		return nil, errors.New("no certificate")
	}

	id, err := pki.IdentityOf(t.ConnectionState().PeerCertificates[0])
	if err != nil {
		return nil, err
	}
	if why, removed := s.node.Farewell(id.Serial, id.NodeID); why != nil {
		bye := &wire.Goodbye{Err: why, Removed: removed}
		s.Refused(id.Actor(conn.RemoteAddr().String()), t.ConnectionState().NegotiatedProtocol, bye)
		return nil, bye
	}
	return &wire.Caller{By: id.Actor(conn.RemoteAddr().String()), NodeID: id.NodeID}, nil
}

// servePeer serves another node or an operator at the port.
func (s *Server) servePeer(conn net.Conn, protocol string) {
	caller, err := s.peerCaller(conn)
	if err != nil {
		s.log.Warn("refused a connection", "from", conn.RemoteAddr().String(), "error", err)
		var bye *wire.Goodbye
		if errors.As(err, &bye) {
			s.refuseConn(conn, protocol, bye)
		}
		return
	}

	taken, leave, err := s.callers.Add(caller.By, protocol, conn)
	if err != nil {
		s.refuseConn(conn, protocol, err)
		return
	}
	defer leave()
	service := operators
	if caller.By.Role == access.Node {
		service = nodes
	}
	if taken != nil {
		caller.Quota = taken
	}
	s.serve(conn, protocol, caller, service)
}

// Probe returns the state of another member.
func (s *Server) Probe(ctx context.Context, m cluster.Member) (cluster.Progress, error) {
	return callPeer[struct{}, cluster.Progress](ctx, s.peers, m, progressMethod, nil, struct{}{})
}
