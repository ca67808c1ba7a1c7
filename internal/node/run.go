package node

import (
	"crypto/tls"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/cpctl/cpctl/internal/node/clusterinfo"
	"github.com/cpctl/cpctl/internal/node/leadership"
	"github.com/cpctl/cpctl/internal/node/port"
	"github.com/cpctl/cpctl/internal/node/raftlog"
	"github.com/cpctl/cpctl/internal/node/raftsnap"
	"github.com/cpctl/cpctl/internal/node/transport"
)

// raftInstance is one Raft instance, from its start to its shutdown.
type raftInstance struct {
	raft      *raft.Raft
	transport *transport.Transport
	electors  leadership.Voters
	fence     *fence
	stopped   chan struct{} // closed after the shutdown
	once      sync.Once
	err       error // result of the shutdown; set before stopped is closed
}

// stopPatience is how long to wait for Raft's goroutines to exit. A goroutine that is waiting for a
// follower's response can take up to CallTimeout, but it holds no lock and modifies nothing.
const stopPatience = 3 * time.Second

var errStuck = errors.New("some raft goroutines have not exited")

// stop shuts Raft down and waits for it. It may be called again. A node that is closing can ignore errStuck.
func (r *raftInstance) stop() error {
	r.beginStop()
	<-r.stopped
	return r.err
}

// beginStop starts the shutdown without waiting, so Raft's own goroutines may call it.
func (r *raftInstance) beginStop() {
	r.once.Do(func() {
		shutdown := r.raft.Shutdown()
		// Close the transport before returning. Otherwise Raft would reject a request whose write has
		// failed, and the leader would go back to entries that this node may not have. Raft would also
		// wait for an incoming snapshot to finish.
		closed := r.transport.Close()
		go func() {
			defer close(r.stopped)
			ended := make(chan error, 1)
			go func() { ended <- shutdown.Error() }()
			select {
			case err := <-ended:
				r.err = errors.Join(err, closed)
			case <-time.After(stopPatience):
				r.err = errors.Join(errStuck, closed)
			}
		}()
	})
}

// await waits until a Raft future completes or Raft shuts down. Raft never completes some of the
// futures that are pending at shutdown.
func (r *raftInstance) await(future func() error) error { return r.awaitUntil(future, nil) }

// awaitUntil is like await, but also returns when lost is closed.
func (r *raftInstance) awaitUntil(future func() error, lost <-chan struct{}) error {
	answered := make(chan error, 1)
	go func() { answered <- future() }()
	select {
	case err := <-answered:
		return err
	case <-lost:
		return raft.ErrLeadershipLost
	case <-r.stopped:
	}

	select {
	case err := <-answered:
		return err
	default:
		return raft.ErrRaftShutdown
	}
}

// enqueueTimeout is how long Raft may take to accept an entry or a membership change. If the
// timeout expires, the entry or change was definitely not proposed.
const enqueueTimeout = 2 * time.Second

// appendEntry submits an entry to Raft. wait blocks until the entry is applied and returns the
// state machine's response.
func (n *Node) appendEntry(entry []byte) (wait func() (any, error)) {
	r := n.raftInstance.Load()
	var lost <-chan struct{}
	if l := n.currentTerm.Load(); l != nil {
		lost = l.lost
	}
	future := r.raft.Apply(entry, enqueueTimeout)
	return func() (any, error) {
		if err := r.awaitUntil(future.Error, lost); err != nil {
			return nil, err
		}
		return future.Response(), nil
	}
}

// snapshotNow makes Raft take a snapshot, so that the log can be compacted.
func (n *Node) snapshotNow() error {
	r := n.raftInstance.Load()
	return r.await(r.raft.Snapshot().Error)
}

func (n *Node) raft() *raft.Raft { return n.raftInstance.Load().raft }

// openRaft opens the port and starts Raft on the stores that openState opened.
func (n *Node) openRaft(founding bool) error {
	if err := n.listen(); err != nil {
		return err
	}
	if founding {
		server := raft.Server{
			ID:      raft.ServerID(n.self.NodeID),
			Address: clusterinfo.JoinAddress(n.self.NodeID, n.self.Advertise),
		}
		if err := n.logs.Bootstrap(server); err != nil {
			return err
		}
	}
	return n.startRaft()
}

// startRaft starts a Raft instance on the node's stores.
func (n *Node) startRaft() error {
	snaps, err := n.snapshots()
	if err != nil {
		return err
	}

	stores := new(fence)
	logger := transport.NewLogger(n.cfg.Log, n.NameOf)
	calls := n.newTransport(logger)
	timer := &syncTimer{
		dir:             n.cfg.Dir,
		electionTimeout: n.cfg.ElectionTimeout,
		log:             n.cfg.Log,
		noteSync:        calls.NoteSync,
	}
	log := guardedLog{haltingLog{timedLog{stores.Log(n.logs), timer}}, n}
	machine := calls.Machine(stores.Machine(n.fsm))
	if n.cfg.wrapFSM != nil {
		machine = n.cfg.wrapFSM(machine)
	}
	kept := &raftsnap.Limited{
		SnapshotStore: stores.Snapshots(snaps),
		HasRoom:       n.hasRoomOnLogDisk,
		Wanted:        n.wantSnapshot,
		MayOpen: func() error {
			// A leader whose state has diverged must not send snapshots. Ask Raft whether this node is the
			// leader, because n.currentTerm is updated only later.
			if r := n.raftInstance.Load(); r != nil && r.raft.State() == raft.Leader {
				return n.divergence.AllowSnapshot()
			}
			return nil
		},
	}
	stable := raftlog.NewStableStore(log)
	cache := raftlog.NewCache(log)
	cache.Stored = calls.Stored
	config := n.raftConfig()
	config.Logger = logger
	r, err := n.newRaft(func() (*raft.Raft, error) {
		return raft.NewRaft(config, machine, cache, stable, kept, n.Handover.Observe(calls))
	})
	if err != nil {
		return errors.Join(fmt.Errorf("start raft: %w", err), calls.Close())
	}

	calls.Serve(r)
	self := raft.ServerID(n.self.NodeID)
	ask := func(s raft.Server, term uint64) error { return leadership.AskFollower(calls, self, s, term) }
	n.raftInstance.Store(&raftInstance{
		raft:      r,
		transport: calls,
		electors:  leadership.Voters{Ask: ask},
		fence:     stores,
		stopped:   make(chan struct{}),
	})
	return leadership.HoldAlone(r, self, calls.LookForLeader)
}

// newTransport returns a Raft transport that uses this node's port.
func (n *Node) newTransport(log hclog.Logger) *transport.Transport {
	return transport.New(transport.Config{
		Self:     raft.ServerID(n.self.NodeID),
		Address:  clusterinfo.JoinAddress(n.self.NodeID, n.self.Advertise),
		Listener: n.mux.Listener(port.ProtocolRaft),
		TLS: func(nodeID string) (*tls.Config, error) {
			return n.ownCertificate.ClientTLS(nodeID, port.ProtocolRaft)
		},
		Conns:           n.conns,
		Find:            n.MemberSet.Moved.Dial,
		FirstIndex:      n.logs.FirstIndex,
		NewestSnapshot:  n.logs.NewestSnapshot,
		Restart:         func() { n.askRestart(notLoaded) },
		HasRoom:         n.disk.HasRoomForEntries,
		HasRoomForVote:  n.disk.HasRoomForVote,
		Deposed:         n.noteDeposed,
		ElectionTimeout: n.cfg.ElectionTimeout,
		Log:             log,
	})
}
