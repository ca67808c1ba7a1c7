package transport

import (
	"context"
	"fmt"
	"net"
	"time"

	"github.com/hashicorp/raft"

	"github.com/cpctl/cpctl/internal/base/limit"
	"github.com/cpctl/cpctl/internal/node/clusterinfo"
	"github.com/cpctl/cpctl/internal/node/port"
)

// maxConnections limits the inbound Raft connections per node. A node pools maxPool connections
// and opens new ones when it considers them dead. At the limit the oldest connection is closed, so
// a node is never locked out.
const maxConnections = 64

// streamLayer provides Raft's connections over the node's port. Addresses have the form of
// clusterinfo.JoinAddress and include the node ID, so the dialer can verify the peer's identity. Raft
// itself would talk to any node at the address.
type streamLayer struct {
	net.Listener
	config  Config
	alive   context.Context // cancels dials in progress
	inbound limit.Conns     // by node ID
}

var _ raft.StreamLayer = (*streamLayer)(nil)

// newStreamLayer returns the stream layer of a transport. config.Conns must not be nil.
func newStreamLayer(alive context.Context, config Config) *streamLayer {
	return &streamLayer{Listener: config.Listener, config: config, alive: alive, inbound: limit.Conns{Max: maxConnections}}
}

// Addr returns the advertised address, not the listen address. Raft sends it to followers as the
// leader's address.
func (s *streamLayer) Addr() net.Addr { return raftAddr(s.config.Address) }

// Accept returns the next connection from a node. It accepts any node with an unrevoked certificate
// for this cluster and generation (the count of disaster recoveries), even if the node is not in
// the Raft configuration. An outdated configuration therefore cannot lock out a new leader.
// Certificates with other roles are rejected by package port.
func (s *streamLayer) Accept() (net.Conn, error) {
	for {
		conn, err := s.Listener.Accept()
		if err != nil {
			return nil, err
		}

		id, err := port.NodeOf(conn)
		if err == nil {
			return &inboundConn{conn, s.inbound.Add(id.NodeID, conn)}, nil
		}

		if s.config.Log != nil {
			s.config.Log.Warn("refused a raft connection", "peer", conn.RemoteAddr().String(), "error", err)
		}
		conn.Close()
	}
}

// inboundConn is a connection that is counted until it is closed.
type inboundConn struct {
	net.Conn
	remove func()
}

// Close closes the connection and removes it from the per-node count.
func (c *inboundConn) Close() error {
	c.remove()
	return c.Conn.Close()
}

// hangUp terminates all inbound connections from a node, including those Raft is reading from.
func (s *streamLayer) hangUp(nodeID string) {
	s.inbound.Each(nodeID, func(conn net.Conn) {
		conn.SetDeadline(time.Unix(1, 0)) // the reader closes it
	})
}

// Dial connects to the node named in address and verifies its identity. It ignores Raft's timeout
// in favor of the shorter ones of [port.Conns.Dial], because when a node comes back, dialing again is
// faster than waiting for a pending attempt.
func (s *streamLayer) Dial(address raft.ServerAddress, _ time.Duration) (net.Conn, error) {
	nodeID, hostport, err := clusterinfo.SplitAddress(address)
	if err != nil {
		return nil, err
	}

	config, err := s.config.TLS(nodeID)
	if err != nil {
		return nil, fmt.Errorf("dial node %s: %w", nodeID, err)
	}

	dial := func(address string) (net.Conn, error) { return s.config.Conns.Dial(s.alive, config, address) }
	var conn net.Conn
	if s.config.Find != nil {
		conn, err = s.config.Find(nodeID, hostport, dial)
	} else {
		conn, err = dial(hostport)
	}
	if err != nil {
		return nil, fmt.Errorf("dial node %s at %s: %w", nodeID, hostport, err)
	}
	return conn, nil
}

// raftAddr is a raft.ServerAddress as a net.Addr.
type raftAddr string

func (a raftAddr) Network() string { return "tcp" }
func (a raftAddr) String() string  { return string(a) }
