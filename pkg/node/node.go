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

	"github.com/cpctl/cpctl/internal/history"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/audit"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/disk"
	"github.com/cpctl/cpctl/pkg/fsm"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/node/internal/certs"
	"github.com/cpctl/cpctl/pkg/node/internal/check"
	"github.com/cpctl/cpctl/pkg/node/internal/clusterkeys"
	"github.com/cpctl/cpctl/pkg/node/internal/clustertime"
	"github.com/cpctl/cpctl/pkg/node/internal/core"
	"github.com/cpctl/cpctl/pkg/node/internal/disks"
	"github.com/cpctl/cpctl/pkg/node/internal/home"
	"github.com/cpctl/cpctl/pkg/node/internal/leadership"
	"github.com/cpctl/cpctl/pkg/node/internal/level"
	"github.com/cpctl/cpctl/pkg/node/internal/manifests"
	"github.com/cpctl/cpctl/pkg/node/internal/members"
	"github.com/cpctl/cpctl/pkg/node/internal/port"
	"github.com/cpctl/cpctl/pkg/node/internal/propose"
	"github.com/cpctl/cpctl/pkg/node/internal/raftlog"
	"github.com/cpctl/cpctl/pkg/node/internal/raftsnap"
	"github.com/cpctl/cpctl/pkg/node/internal/restore"
	"github.com/cpctl/cpctl/pkg/node/internal/write"
	"github.com/cpctl/cpctl/pkg/publish"
	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/pkg/store"
)

// The protocols on a node's one port, told apart by ALPN.
const (
	ProtocolRaft   = port.ProtocolRaft
	ProtocolRPC    = port.ProtocolRPC
	ProtocolStream = port.ProtocolStream
	ProtocolEnrol  = port.ProtocolEnrol // the only one without a certificate
)

// Mux takes the connections of one TCP port and hands each to the listener of its
// protocol.
type Mux = port.Mux

// Config is how a node runs. The zero value of every field but Dir works.
type Config struct {
	Dir       string // the data directory, made if it is not there
	Name      string // unique in the cluster; the host name if empty
	Listen    string // host:port; 127.0.0.1:7700 if empty, port 0 picks one once and keeps it
	Advertise string // host:port by which the others reach this node; Listen if empty
	NonVoter  bool   // joins without a vote
	Group     int    // owner group of data/, 0 if the files are the node's alone
	FilesDir  string // the directory that data/ is in; Dir if empty
	Version   string // of the program, for status
	MaxLevel  uint32 // newest level of rules to which the cluster may be raised while this node is a member; mutation.Level if zero

	SnapshotInterval  time.Duration // how often to see whether a snapshot is due; if zero, 10 min, or 30 s with a SnapshotThreshold
	SnapshotThreshold uint64        // entries after which it is; 1024 if zero
	TrailingLogs      uint64        // entries kept behind a snapshot; 4096 if zero, at least 1024
	HeartbeatTimeout  time.Duration // 500 ms if zero
	ElectionTimeout   time.Duration // 500 ms if zero, or HeartbeatTimeout if that is longer
	CertTTL           time.Duration // how long the certificates are good that this node signs while it leads; 90 days if zero, at least MinCertTTL

	Log  *slog.Logger
	Now  func() time.Time // the leader's clock; time.Now if nil
	Stop func(error)      // called once when the node has to stop; ends the process (see ExitCode)

	Join Joiner // how a new node gets into a cluster; nil: it founds one

	hostName bool // Name is the name of the host, and was not chosen

	space      func(dir string) (free, total uint64) // of the disk; disks.Space if nil, tests have others
	disk       disk.FS                               // the real one if nil, tests have others
	stuck      time.Duration                         // after which raft is restarted that refuses every change; stuckAfter if zero
	standstill time.Duration                         // of the leader's log, after which another voter should lead; standstillPatience if zero
	steady     time.Duration                         // that a member keeps up before it votes; promoteAfter if zero
	behind     time.Duration                         // that the lag of a member may last; members.DefaultLagPatience if zero
	step       func(n *Node, at string) error        // in a removal; nothing if nil, tests end a leader there
	boot       string                                // id of the boot; the kernel's if empty

	keptLog  int64                   // bytes that stay of a log that is cut; raftlog.DefaultKeptBytes if zero, tests have less
	replayed int64                   // documents that a restart may change again; fsm's if zero, tests have fewer
	logged   func()                  // is called after each append to the log and each transaction of raft.db; nil, but in tests
	before   func(*mutation.Command) // is told of each command before this node proposes it; may block

	between func(raft.BatchingFSM) raft.BatchingFSM // stands between raft and the state machine; nil, but in tests

	// FetchKey asks another member for a cluster key, by its id. It may be nil.
	FetchKey func(ctx context.Context, m cluster.Member, keyID string) ([]byte, error)

	// Probe asks another member how it is. Nil: only what raft knows is used.
	// Its error is of ErrRemoved or ErrRevoked when that member said so.
	Probe func(ctx context.Context, m cluster.Member) (cluster.Progress, error)

	// DigestAt asks another member for the digest of its state at a log index, and
	// tells it this node's, "" if that does not matter. Nil: states are not compared.
	DigestAt func(ctx context.Context, m cluster.Member, index uint64, own string) (string, error)
	// FetchState has another member send its state, of an index or a later one:
	// take gets what the archive will be, and the archive. Nil: there is no repair.
	FetchState func(ctx context.Context, m cluster.Member, behind uint64, take func(snapshot.Manifest, io.Reader) error) error
	// Seek are addresses, HOST:PORT, where other members may be found when none is
	// where this node knows it to be. Each address of a HOST is looked at.
	Seek []string
	// Lookup returns the addresses of a host name. Nil: the system is asked.
	Lookup func(ctx context.Context, host string) ([]string, error)
	// Move asks another member to tell the leader that this node is at another
	// address now. Nil: a node that does not lead cannot say so.
	Move func(ctx context.Context, to cluster.Member, req cluster.AdmitRequest) error

	// Record puts on record the leader's own changes, and changes of commands that name no objects. It
	// must not wait for the node. It may be nil.
	Record func(audit.Event)
	// Changed is told what each command has done to documents, before the change is visible, and again when the
	// log is replayed at a start. It must not wait. It may be nil.
	Changed func(*history.Effect)
	// Refused is called for refused connections that had a certificate of this cluster. It may be nil.
	Refused func(by access.Actor, protocol string, err error)
	// Renew asks the leader for the next certificate of this node. Nil: a node
	// that does not lead cannot renew.
	Renew func(ctx context.Context, leader cluster.Member, csr []byte) (*cluster.Enrolment, error)
}

// ExitCode is the process's exit code for an error given to Stop.
func ExitCode(err error) int {
	switch {
	case errors.Is(err, mutation.ErrUnreadable), errors.Is(err, store.ErrNewer):
		return 12
	case errors.Is(err, store.ErrIntegrity): // also of a log entry: it was written, and is no longer what it was
		return 11
	case errors.Is(err, ErrLog), errors.Is(err, fsm.ErrMarker):
		return 13
	}

	return 1
}

// Node is a running member.
type Node struct {
	cfg  Config
	dir  *home.Dir
	self *home.Identity
	keys *clusterkeys.Keys

	baseline *history.Baseline // never changes after Open

	holder *certs.Holder // of the certificate of this node
	issuer *certs.Issuer // of certificates, while this node leads

	logs      *raftlog.Store
	committed *publish.CommittedMarker
	files     *publish.Publisher
	place     *disks.Place // of the files
	fsm       *fsm.FSM
	port      net.Listener // held until mux has it
	mux       *port.Mux
	running   atomic.Pointer[running]      // raft and its transport; replaced by restartRaft
	restart   chan string                  // why raft has to be replaced
	lifecycle core.SlowMutex               // one of restartRaft and Close at a time
	loaded    bool                         // the state is what it was before the start
	begun     uint64                       // index of the state that the node started with
	ends      struct{ index, term uint64 } // the last entry of the log at the start

	proposer *propose.Proposer
	handover *leadership.Handover
	confirm  leadership.Rounds
	lead     atomic.Pointer[leaderTerm]
	disk     *disks.Budget // of the log
	writer   *write.Writer
	look     chan struct{} // makes watch look at once
	clock    *clustertime.Clock
	settling sync.Mutex        // held while settled changes
	unnoted  publish.Committed // what would be in raft/committed if it were settled
	settled  atomic.Bool       // the image is not older than what this node showed before its start

	notes      chan bool      // raft's notes of leadership won and lost
	deposed    chan struct{}  // another node was elected while raft waits for the disk
	peers      *members.Table // what the members last said of themselves
	members    *members.Members
	membership *members.Membership // of this node
	levels     *level.Raiser
	restorer   *restore.Restorer
	archives   keptArchives
	manifests  *manifests.Applier
	open       *port.Conns // connections with a certificate
	closing    chan struct{}
	alive      context.Context // ends with closing
	stop       context.CancelFunc
	stopped    sync.Once
	done       sync.WaitGroup

	drift    *check.Watcher
	readBack *raftsnap.ReadBack
	pauses   chan raftPause // changes for which watch stops raft
}

// Image returns the newest state of this node. It never changes.
func (n *Node) Image() *store.Image { return n.fsm.Image() }

// Name returns the node's name.
func (n *Node) Name() string { return n.self.Name }

// ID returns the node's id.
func (n *Node) ID() string { return n.self.NodeID }

// ClusterID returns the id of the cluster.
func (n *Node) ClusterID() string { return n.self.ClusterID }

// Address returns the host:port by which the others reach this node.
func (n *Node) Address() string { return n.self.Advertise }

// Listener returns the accepted connections of one protocol of the port. Their
// peers hold a good certificate of this cluster, but for those of ProtocolEnrol.
func (n *Node) Listener(protocol string) net.Listener { return n.mux.Listener(protocol) }

// Dial connects to another member with one of the port's protocols. The peer is
// the member, or the connection fails.
func (n *Node) Dial(ctx context.Context, m cluster.Member, protocol string) (net.Conn, error) {
	return n.members.Moved.Dial(m.ID, m.Address, func(address string) (net.Conn, error) { return n.dial(ctx, m.ID, address, protocol) })
}

func (n *Node) dial(ctx context.Context, nodeID, address, protocol string) (net.Conn, error) {
	cfg, err := n.holder.ClientTLS(nodeID, protocol)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, port.HandshakeTimeout)
	defer cancel()
	return n.open.Dial(ctx, cfg, address)
}

// WaitApplied returns when this node has applied a log index.
func (n *Node) WaitApplied(ctx context.Context, index uint64) error {
	if err := n.sound(); err != nil {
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
		return store.Errorf(store.CodeUnavailable, "node %s has applied index %d, not %d yet%s", n.self.Name, n.fsm.Image().Index, index, why)
	}

	return nil
}

// WaitPublished returns when this node's files show a log index. It fails when
// they cannot be written now.
func (n *Node) WaitPublished(ctx context.Context, index uint64) error {
	ctx, cancel := n.whileAlive(ctx)
	defer cancel()
	return n.files.Wait(ctx, index)
}

// Stopping reports whether this node is about to end: it applies nothing more.
func (n *Node) Stopping() bool { return n.alive.Err() != nil }

// whileAlive ends a wait also when this node stops.
func (n *Node) whileAlive(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	forget := context.AfterFunc(n.alive, cancel)
	return ctx, func() { forget(); cancel() }
}

// Readable reports whether stale reads may be answered: after a start without a
// marker the node first has to hear from a quorum, and a wrong state is not read.
func (n *Node) Readable() error {
	if err := n.sound(); err != nil {
		return err
	}
	if n.settled.Load() {
		return nil
	}
	return store.Errorf(store.CodeUnavailable, "node %s does not know yet how far it had come before its start; it needs a leader first", n.self.Name)
}

// fail ends the node's work: the process is about to end.
func (n *Node) fail(err error) {
	n.stopped.Do(func() {
		if ExitCode(err) != 13 { // if the log cannot be written, the process also ends while it closes: raft must stop
			select {
			case <-n.closing:
				return
			default:
			}
		}
		if errors.Is(err, ErrLeft) {
			n.cfg.Log.Info("the node stops, and is not to be started again", "reason", err)
		} else {
			n.cfg.Log.Error("the node stops", "error", err)
		}
		n.cfg.Stop(n.advise(err))
	})
}

// Close hands leadership over, stops raft, publishes pending changes and closes every file.
func (n *Node) Close() error {
	if n.raft().State() == raft.Leader && members.CountVoters(n.Members()) > 1 {
		n.handover.BeforeStop()
	}
	close(n.closing)
	n.stop()
	n.lifecycle.Lock()
	ended := n.running.Load().stop()
	n.lifecycle.Unlock()
	if errors.Is(ended, errStuck) {
		n.cfg.Log.Warn("stopping anyway", "error", ended)
		ended = nil
	}
	errs := []error{ended, n.mux.Close()}
	n.proposer.Close()
	n.done.Wait()
	if err := n.files.Close(); err != nil { // they are put right at the next start; the log has everything
		n.cfg.Log.Warn("stopping with files that are not up to date", "error", err)
	}
	n.place.Close()
	errs = append(errs, n.committed.Close(), n.logs.Close(), n.dir.Close())
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("stop node %s: %w", n.self.Name, err)
	}
	return nil
}
