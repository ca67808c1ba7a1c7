package transport

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/internal/base/network"
	"github.com/cpctl/cpctl/internal/node/clusterinfo"
	"github.com/cpctl/cpctl/internal/node/port"
	"github.com/cpctl/cpctl/internal/node/raftlog"
	"github.com/cpctl/cpctl/internal/node/raftsnap"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/peers"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// lines is a state machine that stores each command as a line. It ignores duplicates,
// so a command can be retried after an unknown outcome.
type lines struct {
	mu  sync.Mutex
	got []string

	failsOnce atomic.Bool // the next Restore fails
}

func (l *lines) Apply(e *raft.Log) any {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !slices.Contains(l.got, string(e.Data)) {
		l.got = append(l.got, string(e.Data))
	}
	return len(l.got)
}

func (l *lines) ApplyBatch(entries []*raft.Log) []any {
	results := make([]any, len(entries))
	for i, e := range entries {
		if e.Type == raft.LogCommand {
			results[i] = l.Apply(e)
		}
	}
	return results
}

func (l *lines) all() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.got)
}

func (l *lines) Snapshot() (raft.FSMSnapshot, error) { return frozenLines(l.all()), nil }

func (l *lines) Restore(r io.ReadCloser) error {
	if l.failsOnce.Swap(false) {
		return errors.Join(io.ErrUnexpectedEOF, r.Close())
	}
	b, err := io.ReadAll(r)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.got = nil; len(b) > 0 {
		l.got = strings.Split(string(b), "\n")
	}
	return errors.Join(err, r.Close())
}

type frozenLines []string

func (f frozenLines) Persist(sink raft.SnapshotSink) error {
	if _, err := io.WriteString(sink, strings.Join(f, "\n")); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return sink.Close()
}

func (frozenLines) Release() {}

// wirePeer is a Raft node that uses the real port, log and snapshot store.
type wirePeer struct {
	t     *testing.T
	name  string
	host  string // name on the simulated network
	creds pki.Credentials
	mux   *port.Mux
	addr  raft.ServerAddress
	logs  *raftlog.Store
	snaps *raftsnap.Store
	stale chan struct{}

	fsm   *lines
	trans *Transport
	raft  *raft.Raft

	dialer  func(ctx context.Context, address string) (net.Conn, error)
	timeout time.Duration          // RPC timeout; 5 s if zero
	commits time.Duration          // raft's CommitTimeout; 5 ms if zero
	patient time.Duration          // heartbeat and election timeout; 300 ms if zero
	hasRoom func([]*raft.Log) bool // whether entries fit on disk; nil means always
	canVote func() bool            // whether a vote fits on disk; nil means always
	storing func()                 // optional hook before entries are stored; may block

	deleting func() error       // optional hook before entries are deleted; an error prevents that
	reading  func(index uint64) // optional hook before an entry is read; may block

	restarts atomic.Int32 // how often the transport has asked for a new Raft
}

func newWirePeer(t *testing.T, ca peers.CA, name string) *wirePeer {
	t.Helper()
	return newWirePeerOn(t, ca, name, nil)
}

// newWirePeerOn returns a peer whose log uses fs.
func newWirePeerOn(t *testing.T, ca peers.CA, name string, fs disk.FS) *wirePeer {
	t.Helper()
	dir := t.TempDir()
	p := &wirePeer{t: t, name: name, host: filepath.Base(dir), creds: ca.Member(t, access.Node, name), stale: make(chan struct{}, 1)}
	p.dialer = dialerOf(dir)
	ln, err := network.For(dir).Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	p.mux = port.NewMux(ln, port.Config{TLS: peers.ServerTLS(t, p.creds)})
	t.Cleanup(func() { p.mux.Close() })
	p.addr = clusterinfo.JoinAddress(name+"-id", ln.Addr().String())
	if p.logs, err = raftlog.Open(fs, filepath.Join(dir, "raft.db"), func(err error) { t.Errorf("%s stopped: %v", name, err) }); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { p.logs.Close() })
	if p.snaps, err = raftsnap.Open(disk.Real{}, filepath.Join(dir, "snapshots"), slog.New(slog.DiscardHandler)); err != nil {
		t.Fatal(err)
	}
	if err := p.logs.FollowSnapshots(p.snaps, func() { p.stale <- struct{}{} }); err != nil {
		t.Fatal(err)
	}
	return p
}

// dialerOf returns the dialer of the node in dir. It connects in memory if the test runs in simulated time.
func dialerOf(dir string) func(ctx context.Context, address string) (net.Conn, error) {
	sockets := network.For(dir)
	return func(ctx context.Context, address string) (net.Conn, error) {
		return sockets.DialContext(ctx, "tcp", address)
	}
}

func (p *wirePeer) server() raft.Server {
	return raft.Server{ID: raft.ServerID(p.name + "-id"), Address: p.addr}
}

func (p *wirePeer) config() *raft.Config {
	cfg := raft.DefaultConfig()
	cfg.LocalID = p.server().ID
	patient := cmp.Or(p.patient, 300*time.Millisecond)
	cfg.HeartbeatTimeout, cfg.ElectionTimeout, cfg.LeaderLeaseTimeout = patient, patient, patient/2
	cfg.CommitTimeout = cmp.Or(p.commits, 5*time.Millisecond)
	cfg.NoLegacyTelemetry = true
	cfg.Logger = NewLogger(slog.New(slog.DiscardHandler), testName)
	return cfg
}

// wantLog checks the first and last index of the log.
func (p *wirePeer) wantLog(first, last uint64) {
	p.t.Helper()
	f, l, err := p.logs.Bounds()
	assert.NoError(p.t, err, p.name)
	assert.Equal(p.t, first, f, "first log index of %s", p.name)
	assert.Equal(p.t, last, l, "last log index of %s", p.name)
}

// storingLog calls hooks before it stores, deletes or reads entries.
type storingLog struct {
	*raftlog.Cache
	storing  func()
	deleting func() error
	reading  func(index uint64)
}

func (s storingLog) GetLog(index uint64, entry *raft.Log) error {
	if s.reading != nil {
		s.reading(index)
	}
	return s.Cache.GetLog(index, entry)
}

func (s storingLog) DeleteRange(first, last uint64) error {
	if s.deleting != nil {
		if err := s.deleting(); err != nil {
			return err
		}
	}
	return s.Cache.DeleteRange(first, last)
}

func (s storingLog) StoreLogs(logs []*raft.Log) error {
	if s.storing != nil {
		s.storing()
	}
	return s.Cache.StoreLogs(logs)
}

// newTransport returns a transport with this peer's identity.
func (p *wirePeer) newTransport(log hclog.Logger) *Transport {
	return New(Config{
		Self:     p.server().ID,
		Address:  p.addr,
		Listener: p.mux.Listener(port.ProtocolRaft),
		TLS: func(id string) (*tls.Config, error) {
			return pki.ClientTLS(p.creds, peers.ClusterID, 1, nil, port.ProtocolRaft, id)
		},
		Conns:          &port.Conns{Dialer: p.dialer},
		FirstIndex:     p.logs.FirstIndex,
		NewestSnapshot: p.logs.NewestSnapshot,
		Restart:        func() { p.restarts.Add(1) },
		HasRoom:        p.hasRoom,
		HasRoomForVote: p.canVote,
		CallTimeout:    cmp.Or(p.timeout, 5*time.Second),
		Log:            log,
	})
}

// start starts Raft on the peer's stores. It may be called again after stop.
func (p *wirePeer) start() {
	p.t.Helper()
	cfg := p.config()
	p.trans = p.newTransport(cfg.Logger)
	p.fsm = new(lines)
	var err error
	if p.raft, err = raft.NewRaft(cfg, p.trans.Machine(p.fsm), storingLog{raftlog.NewCache(p.logs), p.storing, p.deleting, p.reading}, raftlog.NewStableStore(p.logs), p.snaps, p.trans); err != nil {
		p.t.Fatal(err)
	}
	p.trans.Serve(p.raft)
	r, trans := p.raft, p.trans
	p.t.Cleanup(func() { r.Shutdown().Error(); trans.Close() })
}

func (p *wirePeer) stop() {
	p.t.Helper()
	if err := errors.Join(p.raft.Shutdown().Error(), p.trans.Close()); err != nil {
		p.t.Errorf("stop %s: %v", p.name, err)
	}
}

// hasSnapshot writes a one-line snapshot. Call it before start.
func (p *wirePeer) hasSnapshot(index, term uint64, members raft.Configuration) {
	p.t.Helper()
	_, trans := raft.NewInmemTransport(p.addr)
	sink, err := p.snaps.Create(1, index, term, members, 1, trans)
	if err != nil {
		p.t.Fatal(err)
	}
	if err := (frozenLines{"from the snapshot"}).Persist(sink); err != nil {
		p.t.Fatal(err)
	}
}

// leaderOf waits for one leader that all peers know, and returns it.
func leaderOf(t *testing.T, all ...*wirePeer) (leader *wirePeer) {
	t.Helper()
	poll.Until(t, peers.Patience, "a leader that all know", func() bool {
		i := slices.IndexFunc(all, func(p *wirePeer) bool { return p.raft.State() == raft.Leader })
		if i < 0 {
			return false
		}
		leader = all[i]
		for _, p := range all {
			if addr, id := p.raft.LeaderWithID(); addr != leader.addr || id != leader.server().ID {
				return false
			}
		}
		return true
	})
	return leader
}

func wantLines(t *testing.T, want []string, all ...*wirePeer) {
	t.Helper()
	for _, p := range all {
		poll.Until(t, peers.Patience, fmt.Sprintf("%s has applied all %d commands", p.name, len(want)), func() bool { return slices.Equal(p.fsm.all(), want) })
	}
}

// foundThree starts a three-node cluster with the given Raft CommitTimeout.
func foundThree(t *testing.T, commits time.Duration) []*wirePeer {
	t.Helper()
	ca := peers.NewCA(t)
	all := []*wirePeer{newWirePeer(t, ca, "n1"), newWirePeer(t, ca, "n2"), newWirePeer(t, ca, "n3")}
	var members raft.Configuration
	for _, p := range all {
		members.Servers = append(members.Servers, p.server())
		p.commits = commits
		p.start()
	}
	if err := all[0].raft.BootstrapCluster(members).Error(); err != nil {
		t.Fatal(err)
	}
	return all
}

func TestThreeNodesReplicateAndFailOver(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		all := foundThree(t, 0)
		var want []string
		apply := func(n int, all ...*wirePeer) {
			t.Helper()
			for range n {
				command := fmt.Sprintf("command %d", len(want))
				if err := leaderOf(t, all...).raft.Apply([]byte(command), 5*time.Second).Error(); err != nil {
					t.Fatalf("%s: %v", command, err)
				}
				want = append(want, command)
			}
		}
		apply(20, all...)
		wantLines(t, want, all...)
		leader := leaderOf(t, all...)

		// Close the port too, so that the others cannot reach the old leader.
		leader.stop()
		leader.mux.Close()
		rest := slices.DeleteFunc(slices.Clone(all), func(p *wirePeer) bool { return p == leader })
		apply(20, rest...)
		wantLines(t, want, rest...)
	})
}

// If a follower's log holds a deposed leader's entries beyond the snapshot that the
// new leader sends, its Raft instance rejects that leader until it is recreated. See
// snapshots.go in package raftlog.
func TestFollowerWithADeposedLeadersEntriesCatchesUp(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		ca := peers.NewCA(t)
		leader, follower := newWirePeer(t, ca, "n1"), newWirePeer(t, ca, "n2")
		members := raft.Configuration{Servers: []raft.Server{leader.server(), follower.server()}}
		members.Servers[1].Suffrage = raft.Nonvoter

		// The leader has a snapshot at index 40, term 3, and an empty log.
		leader.hasSnapshot(40, 3, members)
		// The follower has the configuration, and entries of term 2 up to index 60.
		first := &raft.Log{Index: 1, Term: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(members)}
		held := []*raft.Log{first}
		for index := uint64(2); index <= 60; index++ {
			held = append(held, &raft.Log{Index: index, Term: 2, Data: fmt.Appendf(nil, "entry %d", index)})
		}
		if err := follower.logs.StoreLogs(held); err != nil {
			t.Fatal(err)
		}
		for p, term := range map[*wirePeer]uint64{leader: 3, follower: 2} {
			if err := p.logs.SetUint64([]byte("CurrentTerm"), term); err != nil {
				t.Fatal(err)
			}
		}
		leader.start()
		follower.start()
		poll.Until(t, peers.Patience, "the follower's log gives its raft up", func() bool { return len(follower.stale) > 0 })
		follower.stop()
		follower.start()
		leaderOf(t, leader, follower)
		if err := leader.raft.Apply([]byte("after it"), 5*time.Second).Error(); err != nil {
			t.Fatal(err)
		}
		want := []string{"from the snapshot", "after it"}
		wantLines(t, want, leader, follower)
		follower.wantLog(41, follower.raft.LastIndex())

		// The follower stays caught up after another restart.
		follower.stop()
		follower.start()
		leaderOf(t, leader, follower)
		wantLines(t, want, follower)
	})
}

func TestEmptyFollowerInstallsTheSnapshot(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		ca := peers.NewCA(t)
		leader, follower := newWirePeer(t, ca, "n1"), newWirePeer(t, ca, "n2")
		members := raft.Configuration{Servers: []raft.Server{leader.server()}}
		leader.hasSnapshot(40, 3, members)
		leader.start()
		follower.start()
		leaderOf(t, leader)
		if err := leader.raft.AddNonvoter(follower.server().ID, follower.addr, 0, 5*time.Second).Error(); err != nil {
			t.Fatal(err)
		}
		if err := leader.raft.Apply([]byte("after it"), 5*time.Second).Error(); err != nil {
			t.Fatal(err)
		}
		wantLines(t, []string{"from the snapshot", "after it"}, leader, follower)
		follower.wantLog(41, follower.raft.LastIndex())
		if len(follower.stale) != 0 {
			t.Error("Raft was needlessly marked stale")
		}
	})
}
