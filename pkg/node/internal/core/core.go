// Package core is what the parts of a node see of it: one small interface, which
// pkg/node implements. A part that needs less asks for less, with an interface of its
// own.
package core

import (
	"context"
	"time"

	"github.com/cpctl/cpctl/internal/revocation"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/node/internal/propose"
	"github.com/cpctl/cpctl/pkg/node/internal/records"
	"github.com/cpctl/cpctl/pkg/store"
)

// System is the actor of commands that no operator asked for.
const System = "system"

// ErrNotLeader is the answer of a node that cannot decide. Nothing was proposed, and
// another node may be asked.
var ErrNotLeader = store.Errorf(store.CodeUnavailable, "this node is not the leader")

// Node is the running member that a part belongs to.
type Node interface {
	// ID returns the node's id, and Name its name in the cluster.
	ID() string
	Name() string

	// Image returns the newest state of this node. It never changes.
	Image() *store.Image

	// Members returns the members of the cluster, sorted by name.
	Members() []cluster.Member

	// Lead waits until this node may decide: it leads, and has applied everything that
	// earlier leaders committed. over is closed when it leads no longer. A node that
	// does not lead returns ErrNotLeader.
	Lead(ctx context.Context) (over <-chan struct{}, err error)

	// ConfirmLeadership waits until a majority has confirmed that this node leads, and
	// until this node has applied everything that was committed before the call.
	ConfirmLeadership(ctx context.Context) error

	// Authorize checks, by the state of the leader, whether an actor may do something
	// in a tenant, "" for the cluster. The error is of store.CodeDenied.
	Authorize(by access.Actor, do access.Action, tenant string) error

	// Propose puts a command into the log and waits for its outcome. build completes
	// the command for a time, and may be called again for a later one.
	Propose(ctx context.Context, build func(now store.Time) (*mutation.Command, error)) propose.Outcome

	// ProposeOwn proposes mutations of the cluster's own bookkeeping as one command, and
	// returns its result and log index. A refusal is an error. An id makes the command
	// take effect once, however often it is proposed; it may be empty.
	ProposeOwn(ctx context.Context, id, actor string, changes ...mutation.Mutation) (applier.Result, uint64, error)

	// Now returns a time for a command: later than that of every command before.
	Now() store.Time

	// Go runs a function in a goroutine for which a stop of the node waits. Its context
	// ends when the node stops.
	Go(run func(ctx context.Context))

	// Fail ends the process: this node has to stop.
	Fail(err error)
}

// Levels raises the level of the cluster's rules.
type Levels interface {
	// Raise brings the cluster to a level at least, or returns a refusal that names the
	// nodes which are not ready for it. because is what needs the level.
	Raise(ctx context.Context, to uint32, because string) error

	// Check returns the error with which Raise would refuse. It changes nothing.
	Check(ctx context.Context, to uint32, because string) error
}

// Reach raises the cluster to a level. A dry run only checks that it could.
func Reach(ctx context.Context, levels Levels, to uint32, because string, dryRun bool) error {
	if dryRun {
		return levels.Check(ctx, to, because)
	}
	return levels.Raise(ctx, to, because)
}

// ReachRecord raises the cluster to the level that has the revocation record, and reports the
// result in effects. A dry run only checks that it could. It returns no error, because a
// revocation takes effect at every level. because names the object with the revocation.
func ReachRecord(ctx context.Context, levels Levels, because string, dryRun bool, effects *cluster.SideEffects) (reached bool) {
	// Leave the caller at least half of its time for the revocation itself.
	if deadline, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)/2)
		defer cancel()
	}

	if Reach(ctx, levels, revocation.Level, "recording a revocation of "+because, dryRun) != nil {
		effects.RevocationUnrecorded = true
		return false
	}
	effects.RaisedLevel = revocation.Level
	return true
}

// Record puts one value on record, and returns the index of its log entry.
func Record(ctx context.Context, node Node, actor string, kind mutation.Kind, value any) (index uint64, err error) {
	change, err := records.Change(kind, value)
	if err != nil {
		return 0, err
	}
	_, index, err = node.ProposeOwn(ctx, "", actor, change)
	return index, err
}

// Wake has the reader of a channel, which has room for one value, look at once. It does not block.
func Wake(look chan<- struct{}) {
	select {
	case look <- struct{}{}:
	default: // the reader has not looked since the last time
	}
}

// MayDo returns an error unless a node leads and an actor may do something in a tenant, "" for the cluster.
func MayDo(ctx context.Context, node Node, by access.Actor, do access.Action, tenant string) error {
	if _, err := node.Lead(ctx); err != nil {
		return err
	}
	return node.Authorize(by, do, tenant)
}

// Peers is what a node knows of the other members.
type Peers interface {
	// AskAll asks every other member how it is, and returns when each has answered or
	// has had its time.
	AskAll()

	// LastHeard returns what a member last said of itself, and when in Seen.
	LastHeard(nodeID string) (cluster.Progress, bool)
}
