// Package coretest provides an in-memory [core.Node] for testing a node's components. It uses no
// Raft, network or files, so tests take milliseconds.
package coretest

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"
	"uuid"

	"github.com/cpctl/cpctl/internal/node/clusterinfo"
	"github.com/cpctl/cpctl/internal/node/core"
	"github.com/cpctl/cpctl/internal/node/founding"
	"github.com/cpctl/cpctl/internal/node/nodedir"
	"github.com/cpctl/cpctl/internal/node/prepare"
	"github.com/cpctl/cpctl/internal/node/propose"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// Leader is the only node of a new cluster. It leads until the test ends, and applies each command
// immediately to an in-memory state.
type Leader struct {
	Identity    *nodedir.Identity
	Credentials pki.Credentials
	Keys        pki.Keyring

	// ClockOffset is how far Clock is ahead of the real time, a time.Duration.
	ClockOffset atomic.Int64

	t     testing.TB
	image atomic.Pointer[store.Image]
	alive context.Context // ends with the test
	tasks sync.WaitGroup  // goroutines started by Go

	mu   sync.Mutex // guards what follows
	tx   *store.Tx
	last store.Time // the last result of Now
}

var _ core.Node = (*Leader)(nil)

// NewLeader creates a single-node cluster.
func NewLeader(t testing.TB) *Leader {
	t.Helper()
	key, err := pki.NewClusterKey()
	if err != nil {
		t.Fatal(err)
	}

	l := &Leader{t: t, Keys: pki.NewKeyring(key), tx: store.NewImage().Begin()}
	l.image.Store(store.NewImage())

	var stop context.CancelFunc
	l.alive, stop = context.WithCancel(context.Background())
	t.Cleanup(func() {
		stop()
		l.tasks.Wait()
	})

	id, credentials, record, err := founding.NewCluster(l.Keys, "n1", founding.DefaultCertTTL, time.Now())
	if err != nil {
		t.Fatal(err)
	}

	l.Identity = id
	l.Credentials = credentials

	first, err := record.Mutations()
	if err != nil {
		t.Fatal(err)
	}

	l.Put(first...)
	return l
}

// Put applies mutations as one system command. The test fails if they are rejected.
func (l *Leader) Put(changes ...mutation.Mutation) {
	l.t.Helper()
	if _, _, err := l.ProposeOwn(l.alive, "", core.System, changes...); err != nil {
		l.t.Fatal(err)
	}
}

// PutSystem stores a system document directly, for states that would take too many commands to reach.
func (l *Leader) PutSystem(path string, value any) {
	l.t.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.tx.PutSystem(path, value); err != nil {
		l.t.Fatal(err)
	}
	img, _ := l.tx.Freeze(l.Image().Index+1, 1)
	l.image.Store(img)
}

// SetLevel sets the cluster level directly, because no command lowers it.
func (l *Leader) SetLevel(level uint32) {
	l.mu.Lock()
	defer l.mu.Unlock()
	counters := l.tx.Counters()
	counters.Level = level
	l.tx.SetCounters(counters)
	img, _ := l.tx.Freeze(l.Image().Index+1, 1)
	l.image.Store(img)
}

// PutRecord applies one mutation of a kind.
func (l *Leader) PutRecord(kind mutation.Kind, value any) {
	l.t.Helper()
	change, err := clusterinfo.NewSystemMutation(kind, value)
	if err != nil {
		l.t.Fatal(err)
	}
	l.Put(change)
}

// Write executes an operator's request. The test fails if it is rejected.
func (l *Leader) Write(req mutation.Request) {
	l.t.Helper()
	if req.ID == "" {
		req.ID = uuid.New().String()
	}
	completer := prepare.Completer{Keys: l.CompleterKeys(), Clock: func() store.Time { return store.TimeOf(l.Clock()) }}
	pending, err := completer.Begin(l.Image(), l.Now(), &req, access.Local("0").String())
	if err != nil {
		l.t.Fatal(err)
	}

	out := l.Propose(l.alive, func(now store.Time) (*mutation.Command, error) {
		completion, err := pending.Complete(l.Image(), now)
		if err != nil {
			return nil, err
		}
		return completion.Command, nil
	})
	if out.Err != nil {
		l.t.Fatal(out.Err)
	}
	if out.Result.Refusal != nil {
		l.t.Fatalf("the command was refused: %v", out.Result.Refusal)
	}
}

// CompleterKeys returns the cluster key as a [prepare.Keys].
func (l *Leader) CompleterKeys() prepare.Keys { return keys{l.Keys.First()} }

// keys implements [prepare.Keys] with a single cluster key.
type keys struct{ key pki.ClusterKey }

func (k keys) SealingKey(*store.Image) (pki.ClusterKey, error) { return k.key, nil }
func (k keys) RequestKey(*store.Image) (pki.RequestKey, error) { return k.key.RequestKey(), nil }

// Clock returns the time of this node.
func (l *Leader) Clock() time.Time { return time.Now().Add(time.Duration(l.ClockOffset.Load())) }

// ID returns the ID of the node.
func (l *Leader) ID() string { return l.Identity.NodeID }

// Name returns the name of the node.
func (l *Leader) Name() string { return l.Identity.Name }

// Image returns the newest state.
func (l *Leader) Image() *store.Image { return l.image.Load() }

// Members returns this node as the only voter.
func (l *Leader) Members() []cluster.Member {
	return []cluster.Member{{ID: l.ID(), Name: l.Name(), Address: "127.0.0.1:1", Voter: true}}
}

// Lead returns a channel that is closed at the end of the test.
func (l *Leader) Lead(context.Context) (over <-chan struct{}, err error) { return l.alive.Done(), nil }

// ConfirmLeadership succeeds unless ctx is done.
func (l *Leader) ConfirmLeadership(ctx context.Context) error { return ctx.Err() }

// Authorize checks only the actor's role, tenant and owner, not its certificate.
func (l *Leader) Authorize(by access.Actor, do access.Action, tenant string) error {
	return access.CheckIn(l.Image(), by, do, tenant)
}

// Propose applies a command.
func (l *Leader) Propose(_ context.Context, build func(now store.Time) (*mutation.Command, error)) propose.Outcome {
	l.mu.Lock()
	defer l.mu.Unlock()

	command, err := build(l.nowLocked())
	if err != nil {
		return propose.Outcome{Err: err}
	}
	if level := prepare.Level(l.Image()); command.Level > level {
		l.t.Errorf("%s is proposed at level %d, and the cluster is at level %d", command.Op, command.Level, level)
	}

	index := l.Image().Index + 1
	result := applier.Apply(l.tx, index, command)
	img, _ := l.tx.Freeze(index, 1)
	l.image.Store(img)
	return propose.Outcome{Index: index, Result: result}
}

// ProposeOwn applies system mutations as one command.
func (l *Leader) ProposeOwn(ctx context.Context, id, actor string, changes ...mutation.Mutation) (applier.Result, uint64, error) {
	out := l.Propose(ctx, func(now store.Time) (*mutation.Command, error) {
		return &mutation.Command{ID: id, Op: string(changes[0].Kind), Actor: actor, Time: now, Level: prepare.Level(l.Image()), Mutations: changes}, nil
	})
	if out.Err != nil {
		return out.Result, 0, out.Err
	}
	if out.Result.Refusal != nil {
		return out.Result, out.Index, out.Result.Refusal
	}
	return out.Result, out.Index, nil
}

// Now returns a time for a command.
func (l *Leader) Now() store.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.nowLocked()
}

func (l *Leader) nowLocked() store.Time {
	l.last = max(store.TimeOf(l.Clock()), l.last+1)
	return l.last
}

// Go runs a function in a goroutine, whose context ends with the test.
func (l *Leader) Go(run func(ctx context.Context)) { l.tasks.Go(func() { run(l.alive) }) }

// Fail fails the test.
func (l *Leader) Fail(err error) { l.t.Errorf("the node failed: %v", err) }
