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
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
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
	n.handover = leadership.New(leadership.Options{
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
		return n.dial(ctx, nodeID, address, ProtocolRPC)
	})
	n.members = members.New(members.Options{
		Node:      h,
		Raft:      h,
		Peers:     h,
		Handover:  n.handover,
		Moved:     moved,
		Log:       n.cfg.Log,
		Record:    n.cfg.Record,
		Probe:     n.cfg.Probe,
		SteadyFor: n.cfg.steady,
		Step:      n.callStepHook,
	})
	n.membership = members.NewMembership(members.MembershipOptions{
		Node:        h,
		Raft:        h,
		Peers:       h,
		Members:     n.members,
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

// Transfer transfers leadership to a voter and waits until it has taken over. It runs only on the
// leader.
func (n *Node) Transfer(
	ctx context.Context,
	req cluster.TransferRequest,
	by access.Actor,
) (*cluster.Transferred, error) {
	return n.handover.Transfer(ctx, req, by)
}

// Admit adds an enrolled, reachable node as a non-voter, or updates the address of an existing
// member. It runs only on the leader.
func (n *Node) Admit(ctx context.Context, req cluster.AdmitRequest) error {
	return n.members.Admit(ctx, req)
}

// Promote makes a non-voter a voter once it has caught up. It runs only on the leader.
func (n *Node) Promote(ctx context.Context, name string, by access.Actor) (*cluster.PromoteResult, error) {
	return n.members.Promote(ctx, name, by)
}

// RemoveRequest asks to remove a member. It mirrors [cluster.RemoveRequest], and is a separate type
// for compatibility: the request ID field is named ID here and RequestID there.
type RemoveRequest struct {
	Name    string     // the member's name or ID
	ID      string     // the request ID, which makes the removal idempotent
	AgeUS   int64      // microseconds since the first attempt
	NoTime  bool       // the request's age is unknown
	Again   bool       // an earlier attempt may still be in flight
	Members uint64     // index of the Raft configuration that the caller saw; 0 accepts any configuration
	Decided store.Time // commit time of the newest unfinished removal that the caller knew about
	Left    bool       // the node is leaving on request, as opposed to being removed
}

// Remove removes a member from the cluster and revokes its certificates. It fails if the remaining
// members would have no quorum. It runs only on the leader.
func (n *Node) Remove(ctx context.Context, req RemoveRequest, by access.Actor) (*cluster.RemoveResult, error) {
	return n.members.Remove(ctx, cluster.RemoveRequest{
		Name:      req.Name,
		RequestID: req.ID,
		AgeUS:     req.AgeUS,
		NoTime:    req.NoTime,
		Again:     req.Again,
		Members:   req.Members,
		Decided:   req.Decided,
		Left:      req.Left,
	}, by)
}

// SetAutoremove changes the autoremove setting to the value a. A zero delay turns automatic removal
// off. The parameter seen is the setting that the caller last read, or nil. If it is not nil, the
// call fails unless the current setting equals *seen or already has the new value. SetAutoremove
// runs only on the leader.
func (n *Node) SetAutoremove(
	ctx context.Context,
	a mutation.Autoremove,
	seen *mutation.Autoremove,
	by access.Actor,
) (uint64, error) {
	return n.members.SetAutoremove(ctx, a, seen, by)
}

// [Config.Stop] receives ErrRemoved when this node was removed, and ErrLeft when it has left on
// request. A probe fails with ErrRevoked when the peer reports this node's certificate as revoked.
var (
	ErrRemoved = members.ErrRemoved
	ErrLeft    = members.ErrLeft
	ErrRevoked = members.ErrRevoked
)

// Depart stops this node after the cluster has committed its departure. by is the requesting actor.
func (n *Node) Depart(by string) { n.membership.Depart(by) }

// Departing delays the shutdown of a leaving node until the returned function is called, so that
// the requester can receive its response.
func (n *Node) Departing() func() { return n.membership.HoldDeparture() }
