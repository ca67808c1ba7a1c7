package leadership

import (
	"cmp"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/cpctl/cpctl/internal/node/core"
	"github.com/cpctl/cpctl/pkg/cluster"
)

// Raft is the part of the node's Raft instance that a [Handover] uses.
type Raft interface {
	// IsLeader reports whether this node is currently the leader.
	IsLeader() bool

	// Leader returns the current leader, if known. Its Name is not set.
	Leader() (cluster.Member, bool)

	// Term is Raft's current term. CommitIndex and LastIndex are those of its log.
	Term() uint64
	CommitIndex() uint64
	LastIndex() uint64

	// TransferLeadership asks a voter to take over. It returns nil once this node has stepped down.
	TransferLeadership(to cluster.Member) error

	// RefusesChanges reports whether Raft rejects writes because of a leadership transfer.
	RefusesChanges() bool
}

// Peers provides the status and clock offsets of the other members.
type Peers interface {
	core.Peers

	// ClockOffset is how far the clock of a member is ahead of the cluster's.
	ClockOffset(nodeID string) time.Duration
}

// Options configure a [Handover].
type Options struct {
	Node  core.Node
	Raft  Raft
	Peers Peers
	Log   *slog.Logger

	// Unfit returns the status code for why this node is unfit to lead, or "" if it is fit.
	Unfit func() string
	// RestartRaft replaces a Raft instance that is stuck rejecting all writes.
	RestartRaft func()
	// Stopping is closed when the node stops.
	Stopping <-chan struct{}

	ElectionTimeout time.Duration
	StuckAfter      time.Duration // how long Raft may reject writes before a restart; 5s if zero
	MaxSkew         time.Duration // maximum clock offset from the cluster time
}

// Handover transfers leadership from this node to another voter.
type Handover struct {
	Options
	followers followers

	target       atomic.Pointer[string]    // name of the target of the current transfer, or nil
	clockYielded atomic.Pointer[time.Time] // time of the last transfer caused by clock skew
}

// New returns a [Handover]. The node need not be the leader.
func New(o Options) *Handover {
	o.StuckAfter = cmp.Or(o.StuckAfter, defaultStuckAfter)
	return &Handover{Options: o}
}

// Begin marks a transfer to the named voter as in progress until end is called. It reports false
// if another transfer is in progress.
func (h *Handover) Begin(name string) (end func(), ok bool) {
	if !h.target.CompareAndSwap(nil, &name) {
		return nil, false
	}
	return func() { h.target.Store(nil) }, true
}

// UnderWay returns the name of the target of the current transfer, or "" if there is none.
func (h *Handover) UnderWay() string {
	if name := h.target.Load(); name != nil {
		return *name
	}
	return ""
}
