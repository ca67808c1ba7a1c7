// Package core defines the interface through which the components of a node use the node.
// Package node implements it. A component that needs less declares a smaller interface.
package core

import (
	"context"
	"sync"

	"github.com/cpctl/cpctl/internal/node/clusterinfo"
	"github.com/cpctl/cpctl/internal/node/propose"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// System is the actor recorded for commands that the cluster issues automatically.
const System = "system"

// ErrNotLeader is returned by a node that is not the leader. Nothing was proposed, so the caller
// may retry on another node.
var ErrNotLeader = store.Errorf(store.CodeUnavailable, "this node is not the leader")

// Node is the running node that a component belongs to.
type Node interface {
	// ID returns the node's ID, and Name its name in the cluster.
	ID() string
	Name() string

	// Image returns this node's latest state. The image is immutable.
	Image() *store.Image

	// Members returns the members of the cluster, sorted by name.
	Members() []cluster.Member

	// Lead waits until this leader has applied everything that earlier leaders committed. The
	// returned channel is closed when the node loses leadership. If this node is not the leader, Lead
	// returns [ErrNotLeader].
	Lead(ctx context.Context) (over <-chan struct{}, err error)

	// ConfirmLeadership waits until a majority has confirmed that this node leads, and
	// until this node has applied everything that was committed before the call.
	ConfirmLeadership(ctx context.Context) error

	// Authorize checks against the leader's state that an actor may perform an action in a tenant,
	// or in the cluster if tenant is empty. A denial has the code [store.CodeDenied].
	Authorize(by access.Actor, do access.Action, tenant string) error

	// Propose appends a command to the log and waits for its outcome. build creates the command
	// for a timestamp, and may be called again with a later one.
	Propose(ctx context.Context, build func(now store.Time) (*mutation.Command, error)) propose.Outcome

	// ProposeOwn proposes system mutations as one command and returns its result and log index. A
	// rejection is returned as an error. A non-empty id makes the command idempotent.
	ProposeOwn(ctx context.Context, id, actor string, changes ...mutation.Mutation) (applier.Result, uint64, error)

	// Now returns a command timestamp that is later than all previous ones.
	Now() store.Time

	// Go runs a function in a goroutine. On shutdown, the node cancels ctx and waits for it.
	Go(run func(ctx context.Context))

	// Fail stops the node because of a fatal error.
	Fail(err error)
}

// Committer is the part of a [Node] that [CommitRequest] uses.
type Committer interface {
	ProposeOwn(ctx context.Context, id, actor string, changes ...mutation.Mutation) (applier.Result, uint64, error)
}

// CommitSystemMutation commits a single system mutation and returns its log index.
func CommitSystemMutation(ctx context.Context, node Committer, actor string, kind mutation.Kind, value any) (index uint64, err error) {
	return CommitRequest(ctx, node, "", actor, kind, value)
}

// CommitRequest is like [CommitSystemMutation], but applies the mutation at most once for a request ID. A retry
// changes nothing, and returns the index of the first attempt. If id is empty, every call applies the mutation.
func CommitRequest(ctx context.Context, node Committer, id, actor string, kind mutation.Kind, value any) (index uint64, err error) {
	if err := store.CheckRequestID(id); id != "" && err != nil {
		return 0, store.Errorf(store.CodeInvalid, "%v", err)
	}
	change, err := clusterinfo.NewSystemMutation(kind, value)
	if err != nil {
		return 0, err
	}

	result, index, err := node.ProposeOwn(ctx, id, actor, change)
	earlier := result.Replayed
	if earlier == nil {
		return index, err
	}
	if earlier.Op != string(kind) { // the applier compares only digests, which system commands lack
		return 0, store.Errorf(store.CodeRequestReused, "request ID %s was already used for another change (%s)", id, earlier.Op)
	}
	return earlier.Index, err
}

// Authorizer is the part of a [Node] that [MayDo] uses.
type Authorizer interface {
	Lead(ctx context.Context) (over <-chan struct{}, err error)
	Authorize(by access.Actor, do access.Action, tenant string) error
}

// MayDo returns an error unless node is the leader and the actor may perform the action in the
// tenant. An empty tenant means the cluster.
func MayDo(ctx context.Context, node Authorizer, by access.Actor, do access.Action, tenant string) error {
	if _, err := node.Lead(ctx); err != nil {
		return err
	}
	return node.Authorize(by, do, tenant)
}

// Peers provides the status of the other members.
type Peers interface {
	// AskAll polls every other member and returns when each has responded or timed out.
	AskAll()

	// LastHeard returns a member's latest status. Its Seen field is the time of receipt.
	LastHeard(nodeID string) (cluster.Progress, bool)
}

// SlowMutex is a mutex that may be held while waiting for the network or a timer. Waiting
// for a [sync.Mutex] stops the clock of [testing/synctest], so tests in simulated time
// would deadlock on one that is held that long. The zero value is unlocked.
type SlowMutex struct {
	once sync.Once
	held chan struct{}
}

// Lock waits until the mutex is available and locks it.
func (m *SlowMutex) Lock() {
	m.once.Do(func() { m.held = make(chan struct{}, 1) })
	m.held <- struct{}{}
}

// Unlock unlocks the mutex.
func (m *SlowMutex) Unlock() { <-m.held }
