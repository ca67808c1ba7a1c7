package members

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cpctl/cpctl/internal/base/limit"
	"github.com/cpctl/cpctl/internal/node/core"
	"github.com/cpctl/cpctl/internal/node/nodedir"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/pki"
)

// RaftState is a read-only view of the Raft configuration and leader.
type RaftState interface {
	// Configuration is the same as [Raft.Configuration].
	Configuration() (all []cluster.Member, index uint64, err error)

	// Leads reports whether this node believes that it leads.
	Leads() bool

	// Leader returns the current leader, if known. Its Name is not set.
	Leader() (leader cluster.Member, known bool)

	// SinceContact returns the time since this node last heard from a leader. It is 0 on the
	// leader, and negative if there has been no contact.
	SinceContact() time.Duration
}

// MembershipOptions configure a [Membership].
type MembershipOptions struct {
	Node     core.Node
	Raft     RaftState
	Peers    core.Peers
	Members  *Members
	Dir      *nodedir.Dir
	Identity *nodedir.Identity
	Log      *slog.Logger

	// Joiner is required only while the node is joining.
	Joiner Joiner
	// Credentials returns the node's current TLS credentials.
	Credentials func() pki.Credentials
	// TellMoved asks another member to forward this node's new address to the leader. If it is
	// nil, only a leader can change its address.
	TellMoved func(ctx context.Context, to cluster.Member, req cluster.AdmitRequest) error
	// Seek lists HOST:PORT addresses to search when no member responds at its known address.
	Seek []string
	// Lookup resolves a host name. If it is nil, the system resolver is used.
	Lookup func(ctx context.Context, host string) ([]string, error)
}

// Membership manages this node's own membership: joining, address changes and leaving.
type Membership struct {
	MembershipOptions

	// These fields are used when this node's address has changed.
	telling atomic.Bool // a goroutine is notifying the leader; only that goroutine may use movedAt and untold
	movedAt time.Time   // time of the first attempt; zero once the leader has the address
	untold  limit.Once  // suppresses repeated log lines

	// These fields are used while this node searches for other members.
	searchMu  sync.Mutex // guards searching and searched
	searching bool
	searched  time.Time // when the last search ended

	// These fields are used when other members reject this node.
	dismissals dismissals
	revoked    atomic.Pointer[error] // a member's report that this node's certificate was revoked

	// These fields are used while this node leaves the cluster.
	ending    sync.Once
	departing atomic.Int32 // leave requests that still await their response
}

// NewMembership returns the membership of a node, which may not have joined yet.
func NewMembership(o MembershipOptions) *Membership { return &Membership{MembershipOptions: o} }
