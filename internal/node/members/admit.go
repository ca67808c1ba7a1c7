package members

import (
	"context"
	"time"

	"github.com/cpctl/cpctl/internal/node/clusterinfo"
	"github.com/cpctl/cpctl/internal/node/level"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

// Admit adds an enrolled node as a non-voter. The node must be reachable at its address, so that a
// wrong address cannot cost the cluster its quorum. [Members.PromoteReady] promotes it once it has
// caught up. For an existing member, Admit updates the address in place.
func (m *Members) Admit(ctx context.Context, req cluster.AdmitRequest) error {
	if _, err := m.Node.Lead(ctx); err != nil {
		if req.Moved {
			m.Moved.noteAnnounced(ctx, req)
		}
		return err
	}

	// 1. Check that the node has a valid certificate and is reachable.
	record, ok := clusterinfo.Nodes(m.Node.Image())[req.NodeID]
	if !ok || record.Revoked { // checked again below, with the members locked
		return store.Errorf(store.CodeDenied, "node %s has no valid certificate for this cluster", req.NodeID).
			WithHint("move the contents of its data directory aside, and start it with --join")
	}

	node := cluster.Member{ID: req.NodeID, Name: record.Name, Address: req.Address}
	if err := m.Moved.reach(ctx, node.ID, node.Address); err != nil {
		return store.Errorf(store.CodeUnavailable, "node %q is unreachable at %s: %v", node.Name, node.Address, err).
			WithHint("check its --listen and --advertise; nothing was changed")
	}
	if err := m.checkNoCopy(ctx, node); err != nil {
		return err
	}

	// 2. Check that it is not being removed and is not already a member at this address.
	if err := m.Lock(ctx); err != nil {
		return err
	}
	defer m.Unlock()
	img := m.Node.Image()
	leaving := clusterinfo.Leaving(img)
	if clusterinfo.Nodes(img)[node.ID].Revoked || leaving.Of(node.ID) != nil {
		return store.Errorf(store.CodeDenied, "node %q was removed in the meantime", node.Name)
	}

	all, index, err := m.Raft.Configuration()
	if err != nil {
		return err
	}

	before, known := Find(all, node.ID)
	if known && before.Address == node.Address {
		return nil
	}
	if !known { // the cluster level may have risen since the node got its certificate
		self, _ := m.Peers.LastHeard(m.Node.ID())
		if err := level.CheckNewcomer(img, node.Name, req.Level, self.Version); err != nil {
			return err
		}
	}

	// 3. Add it to the Raft configuration.
	if err := m.Raft.AddNonvoter(node, index); err != nil {
		return err
	}
	if known {
		m.Log.Info("updated a member's address", "name", node.Name, "address", node.Address, "before", before.Address)
		return nil
	}

	m.Log.Info("admitted a node as a non-voter", "name", node.Name, "address", node.Address)
	return nil
}

// copyWait is the timeout for probing a member's old address.
const copyWait = time.Second

// checkNoCopy rejects an address change if the member is still running at its old address. In that
// case one of the two was started from a copy of the other's data directory, and the member's
// address would keep switching between the two nodes. A single node that is reachable at both
// addresses passes the check, because it advertises only the new address.
func (m *Members) checkNoCopy(ctx context.Context, node cluster.Member) error {
	all, _, err := m.Raft.Configuration()
	member, known := Find(all, node.ID)
	if err != nil || !known || member.Address == node.Address || m.Probe == nil {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, copyWait)
	defer cancel()
	p, err := m.Probe(ctx, member)
	if err != nil || p.Address != member.Address {
		return nil
	}

	refusal := store.Errorf(store.CodeRefused, "node %q is running at both %s and %s: one uses a copy of the other's data directory", nameOf(member), member.Address, node.Address).
		WithHint("stop one of the two processes permanently and move the contents of its data directory aside; the cluster keeps using the node at %s", member.Address)
	if m.copied.Changed(refusal) {
		m.Log.Warn("two processes are running as the same member; keeping the member's old address", "name", nameOf(member), "at", member.Address, "and_at", node.Address, "hint", refusal.Hint)
	}
	return refusal
}
