package members

import (
	"context"
	"log/slog"
	"net"
	"sync"

	"github.com/cpctl/cpctl/internal/node/core"
	"github.com/cpctl/cpctl/pkg/cluster"
)

// MovedMembers holds the new addresses of members whose address in Raft's configuration is out of
// date. Only a leader can change the configuration.
type MovedMembers struct {
	node core.Node
	log  *slog.Logger

	// connect opens an RPC connection to an address. The peer must have the given node ID, or be
	// any member if nodeID is empty.
	connect func(ctx context.Context, nodeID, address string) (net.Conn, error)

	mu    sync.Mutex // guards found
	found map[string]newAddress
}

// newAddress is the address at which a moved member was found.
type newAddress struct {
	outdated string // the member's address in the Raft configuration; this entry applies only until that changes
	address  string
}

func NewMovedMembers(node core.Node, log *slog.Logger, connect func(ctx context.Context, nodeID, address string) (net.Conn, error)) *MovedMembers {
	return &MovedMembers{node: node, log: log, connect: connect, found: map[string]newAddress{}}
}

// At returns the address to dial for a member, given its address in the Raft configuration.
func (m *MovedMembers) At(nodeID, configured string) string {
	m.mu.Lock()
	defer m.mu.Unlock()

	if known, ok := m.found[nodeID]; ok && known.outdated == configured {
		return known.address
	}
	return configured
}

// Dial connects to a member. It first tries the new address at which the member was found, if any,
// and then the address in the Raft configuration. It forgets the new address only if the configured
// one works, because the member may just be slow or restarting and no other member may know where
// it is.
func (m *MovedMembers) Dial(nodeID, configured string, dial func(address string) (net.Conn, error)) (net.Conn, error) {
	at := m.At(nodeID, configured)
	conn, err := dial(at)
	if err == nil || at == configured {
		return conn, err
	}

	conn, _ = dial(configured)
	if conn == nil {
		return nil, err
	}

	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.found, nodeID)
	return conn, nil
}

// reach returns nil if a node responds at an address.
func (m *MovedMembers) reach(ctx context.Context, nodeID, address string) error {
	conn, err := m.connect(ctx, nodeID, address)
	if err != nil {
		return err
	}
	conn.Close()
	return nil
}

// noteAnnounced records the address that a member announces, if it is reachable there. A follower needs
// the address too, because it may have to become the leader.
func (m *MovedMembers) noteAnnounced(ctx context.Context, req cluster.AdmitRequest) {
	if err := m.reach(ctx, req.NodeID, req.Address); err != nil {
		m.log.Debug("a member is unreachable at its announced address", "node", req.NodeID, "address", req.Address, "error", err)
		return
	}
	m.note(m.node.Members(), req.NodeID, req.Address)
}

// note records the address of an authenticated node. If the address is new, it returns the member
// and true.
func (m *MovedMembers) note(all []cluster.Member, nodeID, address string) (member cluster.Member, news bool) {
	member, ok := Find(all, nodeID)
	if !ok || nodeID == m.node.ID() || m.At(member.ID, member.Address) == address {
		return cluster.Member{}, false
	}

	m.mu.Lock()
	m.found[member.ID] = newAddress{outdated: member.Address, address: address}
	m.mu.Unlock()
	m.log.Info("found a member at another address", "name", member.Name, "address", address, "known", member.Address)
	return member, true
}
