package transport_test

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/base/loop"
	"github.com/cpctl/cpctl/internal/base/network"
	"github.com/cpctl/cpctl/internal/node/clusterinfo"
	"github.com/cpctl/cpctl/internal/node/leadership"
	"github.com/cpctl/cpctl/internal/node/port"
	"github.com/cpctl/cpctl/internal/node/raftlog"
	"github.com/cpctl/cpctl/internal/node/raftsnap"
	"github.com/cpctl/cpctl/internal/node/transport"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/test/support/peers"
)

var quiet = slog.New(slog.DiscardHandler)

// node is a machine of a swarm. It outlives its processes.
type node struct {
	s       *swarm
	name    string
	dir     string
	address string
	server  raft.Server
	tls     *tls.Config

	current    atomic.Pointer[process] // the latest one that has started
	fullness   atomic.Int32            // 1 leaves no room for entries, and more none for votes either
	lastStored atomic.Pointer[entry]   // nil if it was deleted
}

func newNode(t *testing.T, s *swarm, ca peers.CA, number int) *node {
	n := &node{s: s, name: fmt.Sprint("n", number), dir: t.TempDir(), address: fmt.Sprint("127.0.0.1:", number)}
	id := n.name + "-id"
	n.server = raft.Server{ID: raft.ServerID(id), Address: clusterinfo.JoinAddress(id, n.address)}

	creds := ca.Member(t, access.Node, n.name)
	cert, err := tls.X509KeyPair(creds.CertPEM, creds.KeyPEM)
	require.NoError(t, err)
	n.tls = &tls.Config{
		Certificates:       []tls.Certificate{cert},
		NextProtos:         []string{port.ProtocolRaft},
		ClientAuth:         tls.RequireAnyClientCert,
		InsecureSkipVerify: true,
		// Resumed sessions of TLS 1.2 need no key exchange, which would take most of the time.
		MaxVersion:         tls.VersionTLS12,
		ClientSessionCache: tls.NewLRUClientSessionCache(0),
	}
	n.tls.SetSessionTicketKeys([][32]byte{{}})
	return n
}

// is reports whether a member of a configuration is this node.
func (n *node) is(member raft.Server) bool { return member.ID == n.server.ID }

// run runs one process after another.
func (n *node) run() {
	for life := 0; !n.s.ended.Load(); life++ {
		p := &process{node: n, id: filepath.Join(n.dir, fmt.Sprint(life), n.name), exits: make(chan exit, 1)}
		downtime, err := p.run()
		n.s.check(err == nil, "%s cannot start or stop: %v", n.name, err)
		time.Sleep(downtime)
	}
}

// process is one run of a node.
type process struct {
	*node
	id    string // names the process on the simulated network
	alive context.Context
	exits chan exit

	disk   volatileDisk
	store  *raftlog.Store
	snaps  *raftsnap.Store
	calls  watchedCalls
	raft   *raft.Raft
	voters leadership.Voters

	nextWriteDelay atomic.Int64 // in nanoseconds
	refusals       atomic.Int32 // consecutive writes that a leadership transfer has refused
	applied        atomic.Int64 // length of this process's prefix of the history
	appliedTerm    atomic.Uint64
}

// exit is the way in which a process ends.
type exit struct {
	crash    bool
	delay    time.Duration // until the process ends
	downtime time.Duration // until the next one starts
}

// stop ends the process, unless it is already ending.
func (p *process) stop(e exit) {
	select {
	case p.exits <- e:
	default:
	}
}

// run connects the parts as package node does, and returns when the process has ended.
func (p *process) run() (downtime time.Duration, err error) {
	alive, kill := context.WithCancel(context.Background())
	defer kill()
	p.alive = alive

	p.store, err = raftlog.Open(&p.disk, filepath.Join(p.dir, "raft.db"), p.logFailed)
	if err != nil {
		return 0, err
	}
	defer p.store.Close()
	if err := p.openSnapshots(); err != nil {
		return 0, err
	}
	p.checkStoredState()

	listener, err := network.For(p.id).Listen("tcp", p.address)
	if err != nil {
		return 0, err
	}
	mux := port.NewMux(listener, port.Config{TLS: p.tls})
	defer mux.Close()
	timeout := electionTimeout * time.Duration(1+rand.IntN(p.s.MaxSkew))
	p.calls = newWatchedCalls(p, p.newTransport(mux, timeout))
	defer p.calls.Close()
	if err := p.startRaft(timeout); err != nil {
		return 0, err
	}
	go p.serveClients()

	e := <-p.exits
	time.Sleep(e.delay)
	p.s.note("stop %s: crash %t", p.name, e.crash)
	p.s.net.Kill(p.id)
	if e.crash {
		_ = p.breakLog()
	}
	kill()
	p.raft.Shutdown()
	p.calls.Close()
	time.Sleep(time.Millisecond) // the process's goroutines end
	if e.crash {
		return e.downtime, p.disk.losePower()
	}
	p.disk.Set(nil)
	return e.downtime, nil
}

// logFailed ends the process after a failed write. Unlike a real node, it leaves Raft the time to
// reject the request, as a follower of an earlier release may do.
func (p *process) logFailed(err error) {
	p.s.check(errors.Is(err, syscall.EIO) || isBrokenOnPurpose(err), "%s stops: %v", p.name, err)
	p.stop(exit{crash: true, delay: rand.N(electionTimeout / 10), downtime: rand.N(p.s.MaxFaultTime)})
}

func (p *process) openSnapshots() (err error) {
	p.snaps, err = raftsnap.Open(&p.disk, filepath.Join(p.dir, "snapshots"), quiet)
	if err != nil {
		return err
	}
	if p.current.Load() == nil && p.s.Compacted {
		if err := p.foundSnapshot(); err != nil {
			return err
		}
	}
	if err := p.store.Verify(); err != nil {
		return err
	}
	if err := p.store.FollowSnapshots(p.snaps, p.restartRaft); err != nil {
		return err
	}
	if p.current.Load() == nil && !p.s.Compacted && p.node == p.s.nodes[0] {
		return p.foundLog()
	}
	return nil
}

func (p *process) restartRaft() { p.stop(exit{delay: rand.N(electionTimeout / 10)}) }

func (p *process) newTransport(mux *port.Mux, timeout time.Duration) *transport.Transport {
	dial := func(ctx context.Context, address string) (net.Conn, error) {
		conn, err := network.For(p.id).DialContext(ctx, "tcp", address)
		if err != nil {
			return nil, err
		}
		return &lossyConn{Conn: conn, from: p.node}, nil
	}
	return transport.New(transport.Config{
		Self:            p.server.ID,
		Address:         p.server.Address,
		Listener:        mux.Listener(port.ProtocolRaft),
		TLS:             func(string) (*tls.Config, error) { return p.tls, nil },
		Conns:           &port.Conns{Dialer: dial},
		FirstIndex:      p.store.FirstIndex,
		NewestSnapshot:  p.store.NewestSnapshot,
		Restart:         p.restartRaft,
		HasRoom:         func([]*raft.Log) bool { return p.fullness.Load() < 1 },
		HasRoomForVote:  func() bool { return p.fullness.Load() < 2 },
		ElectionTimeout: timeout,
		CallTimeout:     p.s.CallTimeout,
		Log:             hclog.NewNullLogger(),
	})
}

func (p *process) startRaft(timeout time.Duration) (err error) {
	config := transport.Timings{Heartbeat: timeout, Election: timeout, SnapshotInterval: time.Hour, TrailingLogs: p.s.TrailingLogs}.Raft()
	config.LocalID = p.server.ID
	config.MaxAppendEntries = p.s.Batch
	config.NoLegacyTelemetry = true
	config.Logger = hclog.NewNullLogger()

	log := faultyLog{p.store, p}
	cache := raftlog.NewCache(log)
	cache.Stored = p.calls.Stored
	snaps := &raftsnap.Limited{SnapshotStore: p.snaps, HasRoom: func(int) bool { return p.fullness.Load() < 1 }}
	p.raft, err = raft.NewRaft(config, p.calls.Machine(machine{p}), watchedLog{cache, p}, raftlog.NewStableStore(log), snaps, p.calls)
	if err != nil {
		return err
	}
	p.calls.Serve(p.raft)
	p.voters.Ask = func(voter raft.Server, term uint64) error {
		return leadership.AskFollower(p.calls.Transport, p.server.ID, voter, term)
	}

	first, last, _ := p.store.Bounds()
	p.s.note("start %s: term %d, log %d-%d", p.name, p.raft.CurrentTerm(), first, last)
	p.current.Store(p)
	p.disk.Set(func(string, string) error {
		if p.alive.Err() != nil || p.s.strikes(p.node, "disk call fails") {
			return syscall.EIO
		}
		return nil
	})
	calls := func() *transport.Transport { return p.calls.Transport }
	go transport.WatchSilence(p.alive.Done(), timeout, calls, quiet)
	go transport.WatchDistance(p.alive.Done(), timeout, calls, quiet)
	return nil
}

// firstMembers returns the configuration with which the cluster starts.
func (p *process) firstMembers() (members raft.Configuration) {
	for i, n := range p.s.nodes {
		server := n.server
		if i >= p.s.Voters {
			server.Suffrage = raft.Nonvoter
		}
		members.Servers = append(members.Servers, server)
	}
	return members
}

// foundLog stores the first entry of the cluster. The other nodes start with an empty log, as if they had
// just joined.
func (p *process) foundLog() error {
	first := &raft.Log{Index: 1, Term: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(p.firstMembers())}
	p.s.stores(p.server.ID, entryOf(first), 0)
	return errors.Join(p.store.SetUint64(raftlog.KeyTerm, first.Term), p.store.StoreLog(first))
}

// foundSnapshot stores the first state of the cluster as a snapshot, so that every log is already compacted.
func (p *process) foundSnapshot() error {
	const index, term = 2, 1
	sink, err := p.snaps.Create(raft.SnapshotVersionMax, index, term, p.firstMembers(), 1, nil)
	if err != nil {
		return err
	}
	return errors.Join(frozenMachine{p, 0}.Persist(sink), sink.Close(), p.store.SetUint64(raftlog.KeyTerm, term))
}

// started reports whether Raft has started. Until then, no hazard strikes.
func (p *process) started() bool { return p.current.Load() == p }

// mayStall pauses the calling goroutine if the hazard of the named operation strikes.
func (p *process) mayStall(operation string) {
	if p.started() && p.s.strikes(p.node, operation+" stalls") {
		loop.Sleep(p.alive, rand.N(p.s.MaxFaultTime))
	}
}

// await waits for a future. Raft never completes some of those that are pending at shutdown, and a
// goroutine that waited for one directly would keep the whole swarm in memory.
func (p *process) await(future raft.Future) error {
	done := make(chan error, 1)
	go func() { done <- future.Error() }()
	select {
	case err := <-done:
		return err
	case <-p.alive.Done():
		return raft.ErrRaftShutdown
	}
}

func (p *process) members() []raft.Server { return p.raft.GetConfiguration().Configuration().Servers }

// leads reports whether the process was the leader of the returned term during the call.
func (p *process) leads() (term uint64, ok bool) {
	term = p.raft.CurrentTerm()
	return term, p.raft.State() == raft.Leader && p.raft.CurrentTerm() == term
}
