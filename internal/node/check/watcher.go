package check

import (
	"context"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/cpctl/cpctl/internal/activity/audit"
	"github.com/cpctl/cpctl/internal/node/core"
	"github.com/cpctl/cpctl/internal/node/nodedir"
	"github.com/cpctl/cpctl/internal/node/raftlog"
	"github.com/cpctl/cpctl/internal/node/raftsnap"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/fsm"
	"github.com/cpctl/cpctl/pkg/publish"
	"github.com/cpctl/cpctl/pkg/snapshot"
)

// Host is the node that a Watcher belongs to.
type Host interface {
	core.Node

	// Others returns the latest status reported by each other member.
	Others() []cluster.Progress

	// Settled reports whether the node has finished replaying old states, and may serve its state.
	Settled() bool

	// RaftLeads reports whether Raft is in the leader state, even if the node is not yet ready to
	// act as leader.
	RaftLeads() bool

	// Configuration returns Raft's current configuration.
	Configuration() (raft.Configuration, error)

	// WithoutRaft stops Raft, calls change, and restarts Raft on the changed files. It returns the
	// error from change, or the error that prevented the call.
	WithoutRaft(ctx context.Context, change func() error) error
}

// Options configures a [Watcher].
type Options struct {
	ClusterID string
	Dir       *nodedir.Dir
	Log       *slog.Logger
	Record    func(audit.Event)
	Stopping  <-chan struct{} // closed when the node stops

	// DigestAt requests a member's state digest at a log index. The parameter own is this node's
	// digest for the member to compare with, or "" to skip that comparison. If DigestAt is nil,
	// states are not compared.
	DigestAt func(ctx context.Context, m cluster.Member, index uint64, own string) (string, error)

	// FetchState requests a member's state at minIndex or later and calls take with the archive's
	// metadata and contents. If FetchState is nil, the state cannot be repaired.
	FetchState func(ctx context.Context, m cluster.Member, minIndex uint64, take func(snapshot.Manifest, io.Reader) error) error
}

// Stores are the components that hold a node's state. A repair updates all of them.
type Stores struct {
	State     *fsm.FSM
	Files     *publish.Publisher
	Shown     *publish.CommittedMarker // records the last index exposed to readers
	Log       *raftlog.Store
	Snapshots func() (*raftsnap.Store, error)
	HasRoom   func(size int) bool // reports whether a snapshot may grow by size bytes
}

// Watcher compares the state of a node with those of the voters.
type Watcher struct {
	host    Host
	options Options
	stores  Stores

	divergence atomic.Pointer[cluster.Drift] // nil unless divergence was detected
	split      atomic.Bool                   // states differ and none has a majority

	marking sync.Mutex     // guards the divergence marker file and the saved field
	saved   *cluster.Drift // the divergence that was last written to the marker file

	doubts  chan struct{} // signals that another node detected a digest mismatch
	wanted  chan struct{} // wakes RunRepairs
	repairs repairs

	// The remaining fields are used only by Run.
	comparedAt time.Time     // when the voters were last asked for their state digests
	pause      time.Duration // delay before the voters are asked again
	undecided  int           // number of comparisons in a row in which no state digest was shared by a majority of voters
	differing  string        // names of the diverged nodes in the last log message
}

// New returns a Watcher for host. Call [Watcher.Load] before any other method, and call
// [Watcher.Attach] before [Watcher.Run].
func New(host Host, options Options) *Watcher {
	return &Watcher{
		host:    host,
		options: options,
		doubts:  make(chan struct{}, 1),
		wanted:  make(chan struct{}, 1),
	}
}

// Attach gives the Watcher access to the node's stores. Call it once they are open.
func (w *Watcher) Attach(stores Stores) { w.stores = stores }

// compareEvery is the interval at which the members' reported digests are compared with this node's.
const compareEvery = 500 * time.Millisecond

// Run periodically compares this node's state with the other members' states until ctx is done.
func (w *Watcher) Run(ctx context.Context) {
	tick := time.NewTicker(compareEvery)
	defer tick.Stop()
	for {
		asked := false
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		case <-w.doubts:
			asked = true
		}

		w.saveMark()
		w.compare(ctx, asked)
	}
}

// Split reports whether the voters' states differ and none of them has a majority.
func (w *Watcher) Split() bool { return w.split.Load() }
