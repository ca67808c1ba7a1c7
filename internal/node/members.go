package node

import (
	"context"
	"net"
	"time"

	"github.com/hashicorp/raft"

	"github.com/cpctl/cpctl/internal/node/clusterinfo"
	"github.com/cpctl/cpctl/internal/node/clustertime"
	"github.com/cpctl/cpctl/internal/node/leadership"
	"github.com/cpctl/cpctl/internal/node/level"
	"github.com/cpctl/cpctl/internal/node/members"
	"github.com/cpctl/cpctl/internal/node/port"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
)

// changeTimeout is the timeout for a membership change.
const changeTimeout = 10 * time.Second

// Members returns the members of the newest configuration, sorted by name.
func (n *Node) Members() []cluster.Member {
	future := n.raft().GetConfiguration()
	if future.Error() != nil {
		return nil
	}
	return clusterinfo.Members(future.Configuration(), n.Image())
}

// Roster is like [Node.Members], but also returns the log index of the configuration.
func (n *Node) Roster() ([]cluster.Member, uint64) {
	all, index, err := host{n}.Configuration()
	if err != nil {
		return nil, 0
	}
	return all, index
}

// nodeCertificates returns the newest certificate record of each node, by node ID.
func (n *Node) nodeCertificates() map[string]mutation.Certificate {
	return clusterinfo.Nodes(n.Image())
}

// NameOf returns the name of a node, or "" if it is unknown.
func (n *Node) NameOf(nodeID string) string { return n.nodeCertificates()[nodeID].Name }

// Leader returns the current leader, if known. Its Name is not set.
func (n *Node) Leader() (cluster.Member, bool) {
	addr, id, elected := n.raftInstance.Load().transport.Successor()
	if !elected {
		addr, id = n.raft().LeaderWithID()
	}
	if id == "" {
		return cluster.Member{}, false
	}

	nodeID, hostport, err := clusterinfo.SplitAddress(addr)
	if err != nil {
		return cluster.Member{}, false
	}
	return cluster.Member{ID: nodeID, Address: hostport, Voter: true}, true
}

// Leads reports whether this node believes that it leads.
func (n *Node) Leads() bool { return n.currentTerm.Load() != nil }

// runRaftOperation starts a Raft operation and waits until it completes or Raft shuts down.
func (n *Node) runRaftOperation(ask func(*raft.Raft) raft.Future) error {
	r := n.raftInstance.Load()
	return r.await(ask(r.raft).Error)
}

// openMembers creates the membership and leadership components. The node must have its identity.
func (n *Node) openMembers() {
	h := host{n}
	n.Handover = leadership.New(leadership.Options{
		Node:            h,
		Raft:            h,
		Peers:           h,
		Log:             n.cfg.Log,
		Unfit:           n.unfitToLead,
		RestartRaft:     func() { n.askRestart(stuckForever) },
		Stopping:        n.closing,
		ElectionTimeout: n.cfg.ElectionTimeout,
		StuckAfter:      n.cfg.stuck,
		MaxSkew:         clustertime.MaxSkew,
	})

	moved := members.NewMovedMembers(h, n.cfg.Log, func(ctx context.Context, nodeID, address string) (net.Conn, error) {
		return n.dial(ctx, nodeID, address, port.ProtocolRPC)
	})
	n.MemberSet = members.New(members.Options{
		Node:      h,
		Raft:      h,
		Peers:     h,
		Handover:  n.Handover,
		Moved:     moved,
		Log:       n.cfg.Log,
		Record:    n.cfg.Record,
		Probe:     n.cfg.Probe,
		SteadyFor: n.cfg.steady,
		Step:      n.callStepHook,
	})
	n.Membership = members.NewMembership(members.MembershipOptions{
		Node:        h,
		Raft:        h,
		Peers:       h,
		Members:     n.MemberSet,
		Dir:         n.dir,
		Identity:    n.self,
		Log:         n.cfg.Log,
		Joiner:      n.cfg.Join,
		Credentials: func() pki.Credentials { return n.ownCertificate.Shown() },
		TellMoved:   n.cfg.Move,
		Seek:        n.cfg.Seek,
		Lookup:      n.cfg.Lookup,
	})
	n.levels = level.New(level.Options{
		Node:        h,
		Members:     h,
		LockMembers: n.lockMembers,
		Max:         n.cfg.MaxLevel,
		Log:         n.cfg.Log,
		Record:      n.cfg.Record,
	})
}

// callStepHook calls the test hook that can stop a leader in the middle of a removal.
func (n *Node) callStepHook(at string) error {
	if n.cfg.stepHook == nil {
		return nil
	}
	return n.cfg.stepHook(n, at)
}
