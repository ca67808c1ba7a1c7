package members

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/cpctl/cpctl/internal/activity/audit"
	"github.com/cpctl/cpctl/internal/base/limit"
	"github.com/cpctl/cpctl/internal/node/clusterinfo"
	"github.com/cpctl/cpctl/internal/node/core"
	"github.com/cpctl/cpctl/internal/node/leadership"
	"github.com/cpctl/cpctl/internal/node/propose"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// autoChangeTimeout is the timeout for an automatic membership change.
const autoChangeTimeout = 10 * time.Second

// LostAfter is how long a member may go without responding before it counts as lost.
const LostAfter = 5 * time.Second

// Raft gives access to the node's Raft configuration. Each change takes the index of the
// configuration that it is based on, and fails with [propose.NotProposed] if that index is stale.
type Raft interface {
	// Configuration returns the members of the newest configuration, sorted by name, and
	// the index of its log entry.
	Configuration() (all []cluster.Member, index uint64, err error)

	// AddVoter promotes a member to voter.
	AddVoter(m cluster.Member, index uint64) error

	// AddNonvoter adds a non-voter. For an existing member, it only updates the address.
	AddNonvoter(m cluster.Member, index uint64) error

	// RemoveMember takes a member out of the configuration.
	RemoveMember(m cluster.Member, index uint64) error

	// CommitIndex is the index of the last committed entry.
	CommitIndex() uint64
}

// Options configure [Members].
type Options struct {
	Node     core.Node
	Raft     Raft
	Peers    core.Peers
	Handover *leadership.Handover
	Moved    *MovedMembers
	Log      *slog.Logger

	// Record writes the leader's automatic changes to the audit log.
	Record func(audit.Event)
	// Probe requests a member's status at the given address. It may be nil.
	Probe func(ctx context.Context, m cluster.Member) (cluster.Progress, error)
	// SteadyFor is how long a member must stay caught up before promotion. The default is 2s.
	SteadyFor time.Duration
	// Step is a test hook that is called after each step of a removal. An error aborts the removal.
	Step func(at string) error
}

// Members changes the cluster's membership while this node is the leader.
type Members struct {
	Options
	memberHealth
	changes propose.Mutex // held while the members are changed

	// These suppress repeated log lines.
	unfinished limit.Once // unfinished removals
	unremoved  limit.Once // lost members that cannot be removed
	copied     limit.Once // members that are running at two addresses
}

// New returns a [Members]. The node need not be the leader.
func New(o Options) *Members {
	o.SteadyFor = cmp.Or(o.SteadyFor, defaultSteadyFor)
	if o.Step == nil {
		o.Step = func(string) error { return nil }
	}
	return &Members{Options: o, changes: propose.NewMutex()}
}

// Lock blocks other membership changes until Unlock. It fails if ctx is done first.
func (m *Members) Lock(ctx context.Context) error {
	return m.changes.Lock(ctx, propose.MembersBusy)
}

// Unlock releases the lock on membership changes.
func (m *Members) Unlock() { m.changes.Unlock() }

// mayChange returns an error unless this node leads and the actor may change the members.
func (m *Members) mayChange(ctx context.Context, by access.Actor) (over <-chan struct{}, err error) {
	over, err = m.Node.Lead(ctx)
	if err != nil {
		return nil, err
	}
	return over, m.Node.Authorize(by, access.Members, "")
}

// unknown returns the error for a name that is not a member, with the reason if it was removed.
func (m *Members) unknown(name string) *store.Error {
	e := store.Errorf(store.CodeNotFound, "node %q is not a member of this cluster", name).WithHint("see: cpctl cluster members")

	var last mutation.Certificate
	for id, record := range clusterinfo.Nodes(m.Node.Image()) {
		if (record.Name == name || id == name) && record.Removed() && (last.Serial == "" || applier.Newer(record, last)) {
			last = record
		}
	}

	if last.Serial != "" {
		e.Message += " anymore: " + last.Why
	}
	return e
}

// Find returns the member with the given name or ID.
func Find(all []cluster.Member, name string) (cluster.Member, bool) {
	for _, member := range all {
		if member.Name == name || member.ID == name {
			return member, true
		}
	}
	return cluster.Member{}, false
}

// isMember reports whether a node is among the members.
func isMember(all []cluster.Member, nodeID string) bool {
	return slices.ContainsFunc(all, func(member cluster.Member) bool { return member.ID == nodeID })
}

// CountVoters returns the number of voters.
func CountVoters(all []cluster.Member) (count int) {
	for _, member := range all {
		if member.Voter {
			count++
		}
	}
	return count
}

// nameOf returns a member's name, or its ID if no name is recorded yet.
func nameOf(member cluster.Member) string {
	return cmp.Or(member.Name, member.ID)
}
