package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/cpctl/cpctl/internal/activity/audit"
	"github.com/cpctl/cpctl/internal/activity/history"
	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/internal/files/freshness"
	"github.com/cpctl/cpctl/internal/files/unlock"
	"github.com/cpctl/cpctl/internal/node/budget"
	"github.com/cpctl/cpctl/internal/node/certs"
	"github.com/cpctl/cpctl/internal/node/check"
	"github.com/cpctl/cpctl/internal/node/clusterkeys"
	"github.com/cpctl/cpctl/internal/node/clustertime"
	"github.com/cpctl/cpctl/internal/node/core"
	"github.com/cpctl/cpctl/internal/node/diskspace"
	"github.com/cpctl/cpctl/internal/node/leadership"
	"github.com/cpctl/cpctl/internal/node/level"
	"github.com/cpctl/cpctl/internal/node/members"
	"github.com/cpctl/cpctl/internal/node/nodedir"
	"github.com/cpctl/cpctl/internal/node/port"
	"github.com/cpctl/cpctl/internal/node/propose"
	"github.com/cpctl/cpctl/internal/node/raftlog"
	"github.com/cpctl/cpctl/internal/node/raftsnap"
	"github.com/cpctl/cpctl/internal/node/reconcile"
	"github.com/cpctl/cpctl/internal/node/restore"
	"github.com/cpctl/cpctl/internal/node/trusts"
	"github.com/cpctl/cpctl/internal/node/write"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/fsm"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/publish"
	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/pkg/store"
)

// The protocols that share a node's port. They are selected by ALPN.
const (
	ProtocolRaft   = port.ProtocolRaft
	ProtocolRPC    = port.ProtocolRPC
	ProtocolStream = port.ProtocolStream
	ProtocolEnrol  = port.ProtocolEnrol // the only one that needs no client certificate
)

// Config configures a node. Only Dir is required, but such a node lacks most of what a member does;
// see [Open].
type Config struct {
	Dir  string // the data directory; created if it does not exist
	Name string // unique in the cluster; the host name if empty
	// Listen is a host:port, 127.0.0.1:7700 if empty. With port 0, the node picks a free port and reuses
	// it after restarts.
	Listen    string
	Advertise string // host:port by which the others reach this node; Listen if empty
	NonVoter  bool   // join as a non-voter
	Group     int    // group that may read data/; 0 for none
	FilesDir  string // parent directory of data/; Dir if empty
	Version   string // program version, shown in status
	Founder   string // if set, only the node with this name creates a cluster
	MaxLevel  uint32 // highest cluster level allowed while this node is a member; mutation.Level if zero

	// SnapshotInterval is how often to check whether a Raft snapshot is due. If zero, it is 10 min, or
	// 30 s if SnapshotThreshold is set.
	SnapshotInterval time.Duration
	// SnapshotThreshold is the number of new entries that make a snapshot due; 1024 if zero.
	SnapshotThreshold uint64
	// TrailingLogs is the number of log entries that are kept after a snapshot covers them; 4096 if
	// zero, and at least 1024.
	TrailingLogs uint64
	// HeartbeatTimeout is 500 ms if zero.
	HeartbeatTimeout time.Duration
	// ElectionTimeout is 500 ms if zero, or HeartbeatTimeout if that is longer.
	ElectionTimeout time.Duration
	// CertTTL is the lifetime of the certificates that this node signs as leader; 90 days if zero, and
	// at least MinCertTTL.
	CertTTL time.Duration

	// HistoryBudget is the number of bytes per day that the callers bound to one tenant may add to the
	// history. Zero means no limit.
	HistoryBudget int64

	// Log receives all of the node's log records, including Raft's. If it is nil, nothing is logged.
	Log *slog.Logger
	Now func() time.Time // the leader's clock; time.Now if nil

	// Stop is called once when the node has to stop, for example after a disk failure. It may end the
	// process (see [ExitCode]), or have another goroutine call [Node.Close]. It must not wait for the
	// node. If it is nil, the node closes itself.
	Stop func(error)

	Join Joiner // used by a new node to join a cluster; if nil, the node creates a new cluster

	// Unlock encrypts the private keys in Dir. Open converts existing keys to the form that it
	// requires. If it is nil, Dir must not be encrypted.
	Unlock *unlock.Keys

	hostName      bool // Name was defaulted to the host name
	defaultListen bool // Listen was empty

	// The remaining unexported fields are for tests. Their zero values select the defaults.
	space      func(dir string) (free, total uint64) // replaces diskspace.Space
	disk       disk.FS                               // replaces the real file system
	stuck      time.Duration                         // see leadership.Options.StuckAfter
	standstill time.Duration                         // replaces standstillPatience
	steady     time.Duration                         // see members.Options.SteadyFor
	behind     time.Duration                         // replaces members.DefaultLagPatience
	stepHook   func(n *Node, at string) error        // called after each step of a removal
	boot       string                                // replaces the kernel's boot ID

	keptLog       int64                   // replaces raftlog.DefaultKeptBytes
	replayed      int64                   // see fsm.Config.Replayed
	logged        func()                  // called after each log append and each transaction of raft.db
	beforePropose func(*mutation.Command) // called before this node proposes a command; may block

	wrapFSM func(raft.BatchingFSM) raft.BatchingFSM // wraps the state machine

	// FetchKey asks another member for a cluster key, by its ID. It may be nil.
	FetchKey func(ctx context.Context, m cluster.Member, keyID string) ([]byte, error)

	// Probe requests another member's status. If it is nil, only Raft's information is used, and
	// nodes that join never become voters. The error wraps [ErrRemoved] or [ErrRevoked] if the member
	// rejects this node for that reason.
	Probe func(ctx context.Context, m cluster.Member) (cluster.Progress, error)

	// ReadIndex requests the read index from the leader, which may be this node. If it is nil,
	// [Node.Age] is refreshed only while this node is the leader.
	ReadIndex func(ctx context.Context) (uint64, error)

	// DigestAt requests another member's state digest at a log index. own is this node's digest,
	// or "". If DigestAt is nil, states are not compared.
	DigestAt func(ctx context.Context, m cluster.Member, index uint64, own string) (string, error)
	// FetchState downloads another member's state and calls take with the archive and its manifest.
	// The parameter behind is the lowest acceptable log index of that state. If FetchState is nil,
	// a diverged state is not repaired.
	FetchState func(
		ctx context.Context,
		m cluster.Member,
		behind uint64,
		take func(snapshot.Manifest, io.Reader) error,
	) error
	// Seek lists HOST:PORT addresses to search when no member responds at its known address. Every
	// IP address of each HOST is tried.
	Seek []string
	// Lookup resolves a host name. If it is nil, the system resolver is used.
	Lookup func(ctx context.Context, host string) ([]string, error)
	// Move asks another member to forward this node's new address to the leader. If it is nil, only
	// a leader can change its address.
	Move func(ctx context.Context, to cluster.Member, req cluster.AdmitRequest) error

	// Record receives audit events for the leader's automatic changes, and for changes made by
	// commands that do not list the objects they affect. It also receives the event of a recovery
	// that Open finishes. It must not wait for the node. It may be nil.
	Record func(audit.Event)
	// Changed receives each command's effect on documents before the change is visible, and again
	// when the log is replayed at startup. It must not block. It may be nil.
	Changed func(*history.Effect)
	// History reads what Changed has recorded. If it is nil, a guarded apply cannot lift any lockout.
	History history.Source
	// Refused, if not nil, is called when the node rejects a connection whose peer presented a
	// certificate from this cluster's CA.
	Refused func(by access.Actor, protocol string, err error)
	// Renew requests this node's next certificate from the leader. If it is nil, only a leader can
	// renew its certificate.
	Renew func(ctx context.Context, leader cluster.Member, csr []byte) (*cluster.Enrolment, error)
}

// ExitCode is the process's exit code for an error given to Stop.
func ExitCode(err error) int {
	switch {
	case errors.Is(err, mutation.ErrUnreadable), errors.Is(err, store.ErrNewer):
		return 12
	case errors.Is(err, store.ErrIntegrity): // includes a log entry that was corrupted after it was written
		return 11
	case errors.Is(err, ErrLog), errors.Is(err, fsm.ErrMarker):
		return 13
	}

	return 1
}

// Node is a running member.
type Node struct {
	cfg  Config
	dir  *nodedir.Dir
	self *nodedir.Identity
	keys *clusterkeys.Keys

	baseline *history.Baseline // never changes after Open

	ownCertificate *certs.Holder   // manages this node's certificate
	issuer         *certs.Issuer   // signs certificates while this node is the leader
	trusts         *trusts.Service // exchanges JWTs for certificates while this node is the leader

	logs             *raftlog.Store
	committed        *publish.CommittedMarker
	files            *publish.Publisher
	fresh            *freshness.Writer
	filesLocation    *diskspace.Place // location of the published files
	fsm              *fsm.FSM
	images           imageWatch
	port             net.Listener // the TCP listener, until it is passed to mux
	mux              *port.Mux
	raftInstance     atomic.Pointer[raftInstance] // Raft and its transport; replaced by restartRaft
	restart          chan string                  // requests a Raft restart, with the reason
	lifecycle        core.SlowMutex               // serializes Raft restarts and Close
	loaded           bool                         // the snapshot and the log have been replayed
	startIndex       uint64                       // index of the state that the node started with
	lastEntryAtStart struct{ index, term uint64 } // the last log entry at startup

	proposer         *propose.Proposer
	handover         *leadership.Handover
	confirmations    leadership.Rounds
	currentTerm      atomic.Pointer[leaderTerm]
	disk             *diskspace.Budget // disk space for the log
	writer           *write.Writer
	budget           *budget.History
	pollNow          chan struct{} // wakes the watch goroutine
	clock            *clustertime.Clock
	settling         sync.Mutex        // held while the settled field is changed
	pendingCommitted publish.Committed // value to write to raft/committed once settled is true
	settled          atomic.Bool       // the state may be served; see settle.go
	// admitted is set once the state includes this node's admission. After Open, only settleWhenReady uses it.
	admitted bool
	newcomer bool // the log did not list this node at startup

	leadershipChanges chan bool      // Raft's leadership notifications
	deposed           chan struct{}  // signals that another node was elected while Raft was blocked on the disk
	peers             *members.Table // latest status of each member
	losses            members.Losses // only the watch goroutine uses it
	members           *members.Members
	membership        *members.Membership // manages this node's own membership
	levels            *level.Raiser
	restorer          *restore.Restorer
	archives          keptArchives
	manifests         *reconcile.Applier
	conns             *port.Conns // open connections whose peers presented a certificate
	closing           chan struct{}
	alive             context.Context // canceled when the node shuts down
	stop              context.CancelFunc
	stopped           sync.Once
	done              sync.WaitGroup

	failed   chan struct{}  // closed by fail
	failure  error          // set before failed is closed
	closer   core.SlowMutex // held by Close; guards closeErr
	closeErr error

	aheadCheck  latestCheck // see ahead.go
	markedAhead sync.Once

	divergence *check.Watcher
	readBack   *raftsnap.ReadBack
	pauses     chan raftPause // functions for the watch goroutine to run while Raft is stopped

	snapshotWanted chan struct{} // signals that Raft is looking for a snapshot
}

// Image returns this node's latest state. The image is immutable.
func (n *Node) Image() *store.Image { return n.fsm.Image() }

// Name returns the node's name.
func (n *Node) Name() string { return n.self.Name }

// ID returns the node's ID.
func (n *Node) ID() string { return n.self.NodeID }

// ClusterID returns the ID of the cluster.
func (n *Node) ClusterID() string { return n.self.ClusterID }

// Address returns the host:port by which the others reach this node.
func (n *Node) Address() string { return n.self.Advertise }

// Listener returns the listener for a protocol, such as [ProtocolRaft]. Every peer that it accepts
// has presented a certificate from this cluster's CA, unless the protocol is [ProtocolEnrol].
func (n *Node) Listener(protocol string) net.Listener { return n.mux.Listener(protocol) }

// Dial opens a TLS connection to member m and verifies that the peer's certificate belongs to m.
// protocol is the ALPN protocol to request, such as [ProtocolRaft].
func (n *Node) Dial(ctx context.Context, m cluster.Member, protocol string) (net.Conn, error) {
	return n.members.Moved.Dial(m.ID, m.Address, func(address string) (net.Conn, error) {
		return n.dial(ctx, m.ID, address, protocol)
	})
}

func (n *Node) dial(ctx context.Context, nodeID, address, protocol string) (net.Conn, error) {
	cfg, err := n.ownCertificate.ClientTLS(nodeID, protocol)
	if err != nil {
		return nil, err
	}
	return n.conns.Dial(ctx, cfg, address)
}

// WaitApplied waits until this node has applied the log entry at index.
func (n *Node) WaitApplied(ctx context.Context, index uint64) error {
	if err := n.checkNotDiverged(); err != nil {
		return err
	}

	if n.fsm.Image().Index >= index {
		return nil
	}

	ctx, cancel := n.whileAlive(ctx)
	defer cancel()
	if err := n.fsm.Wait(ctx, index); err != nil {
		if n.Stopping() {
			return store.Errorf(store.CodeUnavailable, "node %s is stopping", n.self.Name)
		}
		why := ""
		if !n.disk.HasRoomForEntries(nil) {
			why = ": too little disk space is left for its log"
		}
		return store.Errorf(store.CodeUnavailable, "node %s has applied index %d but has not reached %d yet%s",
			n.self.Name, n.fsm.Image().Index, index, why)
	}

	return nil
}

// WaitPublished waits until this node's published files have reached a log index. It fails if they
// cannot be written.
func (n *Node) WaitPublished(ctx context.Context, index uint64) error {
	ctx, cancel := n.whileAlive(ctx)
	defer cancel()
	return n.files.Wait(ctx, index)
}

// Stopping reports whether this node is shutting down and will apply no more entries.
func (n *Node) Stopping() bool { return n.alive.Err() != nil }

// whileAlive returns a context that is also canceled when this node stops.
func (n *Node) whileAlive(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	forget := context.AfterFunc(n.alive, cancel)
	return ctx, func() { forget(); cancel() }
}

// Readable returns nil if this node may serve stale reads. It returns an error if the state has
// diverged, or if the node has not caught up yet after it joined the cluster or started without a valid
// raft/committed file.
func (n *Node) Readable() error {
	if err := n.checkNotDiverged(); err != nil {
		return err
	}
	return n.checkSettled()
}

// fail reports a fatal error to [Config.Stop], at most once.
func (n *Node) fail(err error) {
	n.stopped.Do(func() {
		if ExitCode(err) != 13 { // a failed log write is fatal even during Close, because Raft must not continue
			select {
			case <-n.closing:
				return
			default:
			}
		}
		if errors.Is(err, ErrLeft) {
			n.cfg.Log.Info("stopping the node; do not restart it", "reason", err)
		} else {
			n.cfg.Log.Error("stopping the node", "error", err)
		}
		n.failure = n.addRecoveryHint(err)
		if n.cfg.Stop != nil {
			n.cfg.Stop(n.failure)
		}
		// If the process is still running, a node with a failed disk or state machine must not go on
		// voting or acknowledging entries until it is closed.
		if r := n.raftInstance.Load(); r != nil && ExitCode(err) != 1 {
			r.beginStop()
		}
		close(n.failed)
	})
}

// closeOnFailure closes the node if it fails. It stands in for a missing [Config.Stop].
func (n *Node) closeOnFailure() {
	select {
	case <-n.failed:
		if err := n.Close(); err != nil {
			n.cfg.Log.Error("failed to close the node", "error", err)
		}
	case <-n.closing:
	}
}

// Close transfers leadership, stops Raft, publishes pending changes and closes all files. Later
// calls return the same result.
func (n *Node) Close() error {
	n.closer.Lock()
	defer n.closer.Unlock()
	if !n.Stopping() {
		n.closeErr = n.close()
	}
	return n.closeErr
}

func (n *Node) close() error {
	if members.CountVoters(n.Members()) == 1 {
		n.closeSnapshotGap() // the only copy of the state may be in memory
	} else if n.raft().State() == raft.Leader {
		n.handover.BeforeStop()
	}
	close(n.closing)
	n.stop()
	n.lifecycle.Lock()
	ended := n.raftInstance.Load().stop()
	n.lifecycle.Unlock()
	if errors.Is(ended, errStuck) {
		n.cfg.Log.Warn("raft did not shut down cleanly; stopping the node anyway", "error", ended)
		ended = nil
	}
	errs := []error{ended, n.mux.Close()}
	n.proposer.Close()
	n.done.Wait()
	n.conns.CloseIf(func(*port.Conn) bool { return true }) // Raft leaves its connections open
	if err := n.files.Close(); err != nil {                // the next start rebuilds the published files from the log
		n.cfg.Log.Warn("stopping the node although its published files are not up to date", "error", err)
	}
	n.filesLocation.Close()
	errs = append(errs, n.committed.Close(), n.logs.Close())
	n.dir.MarkStopped()
	errs = append(errs, n.dir.Close())
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("stop node %s: %w", n.self.Name, err)
	}
	return nil
}

// LogAppends returns the number and total duration of log appends since the node started.
func (n *Node) LogAppends() (count uint64, took time.Duration) { return n.logs.Appends() }

// CertificateEnd returns the expiry time of this node's current certificate.
func (n *Node) CertificateEnd() time.Time { return n.ownCertificate.Credentials().Ends }
