package clusterkeys

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/cpctl/cpctl/internal/node/clusterinfo"
	"github.com/cpctl/cpctl/internal/node/core"
	"github.com/cpctl/cpctl/internal/node/nodedir"
	"github.com/cpctl/cpctl/internal/node/propose"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// keyFile is the file in the data directory that stores the cluster keys.
const keyFile = nodedir.ClusterKeyFile

// Options configure [Keys].
type Options struct {
	Node core.Node
	Dir  *nodedir.Dir
	Log  *slog.Logger

	// Fetch asks another member for a cluster key, by its ID. It may be nil.
	Fetch func(ctx context.Context, m cluster.Member, keyID string) ([]byte, error)
	// Heard returns the recent status of a member, which may be this node.
	Heard func(nodeID string) (cluster.Progress, bool)
	// AskMembers schedules an early poll of the members.
	AskMembers func()
	// LockMembers blocks membership changes until unlock is called.
	LockMembers func(ctx context.Context) (unlock func(), err error)

	// CheckDiskSpace returns an error unless a majority has disk space for a change.
	CheckDiskSpace func() error
	// ProposeChange proposes a command that changes keys/. It waits while a restore commits.
	ProposeChange func(ctx context.Context, build func(now store.Time) (*mutation.Command, error)) propose.Outcome

	// Settled reports whether this node has finished replaying states that may predate its keys.
	Settled func() bool
	// Term returns the current term of Raft.
	Term func() uint64
	// OnDisk reports whether the published files and the durable state have both reached a log
	// index, so that a power failure cannot roll them back. It may block.
	OnDisk func(ctx context.Context, index uint64) (bool, error)
}

// Keys holds a node's cluster keys. Each key is saved in cluster.key before other nodes rely on it.
type Keys struct {
	node    core.Node
	log     *slog.Logger
	options Options

	ring       atomic.Pointer[pki.Keyring]
	requestKey atomic.Pointer[openedRequestKey]
	rekeying   chan struct{} // semaphore that allows one Rekey call at a time; empty while a call is running

	mu     core.SlowMutex // held while a key is fetched or cluster.key is changed; guards the fields below
	made   string         // check value of the key that this node generated for a rotation
	asked  time.Time      // time of the last failed fetch
	warned time.Time      // time of the last warning about a missing key
}

// New returns an empty [Keys]. Call [Keys.Use] to load the keys.
func New(o Options) *Keys {
	k := &Keys{node: o.Node, log: o.Log, options: o, rekeying: make(chan struct{}, 1)}
	k.rekeying <- struct{}{}
	return k
}

// Use activates keys that are already saved in cluster.key.
func (k *Keys) Use(ring pki.Keyring) { k.ring.Store(&ring) }

// Ring returns the cluster keys that this node holds.
func (k *Keys) Ring() pki.Keyring {
	ring := k.ring.Load()
	if ring == nil {
		return pki.Keyring{}
	}
	return *ring
}

// saveLocked writes ring to cluster.key and then activates it.
func (k *Keys) saveLocked(ring pki.Keyring) error {
	if err := k.options.Dir.SaveClusterKeys(ring); err != nil {
		return err
	}
	k.Use(ring)
	return nil
}

// ClusterKey returns the encoded cluster key with the given ID. The caller must have verified that the
// recipient is a node of this cluster.
func (k *Keys) ClusterKey(id string) ([]byte, error) {
	for _, want := range clusterinfo.ClusterKeys(k.node.Image()) {
		key, ok := k.Ring().Key(want.ID, want.Check)
		if ok && id == want.ID {
			return key.Encode(), nil
		}
	}
	return nil, store.Errorf(store.CodeNotFound, "node %q does not have the cluster key %s", k.node.Name(), id)
}

// SealingKey returns the active cluster key in state img. A leader that lacks the key returns an
// error, and soon transfers leadership.
func (k *Keys) SealingKey(img *store.Image) (pki.ClusterKey, error) {
	want := clusterinfo.ClusterKeys(img)
	if len(want) == 0 {
		return pki.ClusterKey{}, propose.NotProposed("the cluster is not initialized yet")
	}

	key, ok := k.Ring().Key(want[0].ID, want[0].Check)
	if !ok {
		return key, propose.NotProposed(fmt.Sprintf("node %s does not have the cluster key %s yet", k.node.Name(), want[0].ID))
	}
	return key, nil
}

// Missing reports whether this node lacks the active cluster key of state img.
func (k *Keys) Missing(img *store.Image) bool {
	want := clusterinfo.ClusterKeys(img)
	if len(want) == 0 {
		return false
	}
	_, ok := k.Ring().Key(want[0].ID, want[0].Check)
	return !ok
}

// Check returns a fatal error (exit code 11) if no key in cluster.key is a current or former key of
// the cluster. A node with only a former key was offline during a rotation and fetches the new one.
// img must not be a replayed state; see [Options.Settled].
func (k *Keys) Check(img *store.Image) error {
	want := clusterinfo.ClusterKeys(img)
	if len(want) == 0 || slices.ContainsFunc(k.Ring().Checks(), func(check string) bool { return knows(img, check) }) {
		return nil
	}
	return store.Errorf(store.CodeIntegrity, "%s belongs to another cluster: its key ID is %s, not %s", k.options.Dir.File(keyFile), k.Ring().IDs(), want[0].ID)
}

// knows reports whether the key check value belongs to a current or former cluster key.
func knows(img *store.Image, check string) bool {
	roll := clusterinfo.Rollover(img)
	return roll.Knows(check) || slices.ContainsFunc(clusterinfo.ClusterKeys(img), func(k mutation.KeyName) bool { return k.Check == check })
}
