package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
	"uuid"

	"github.com/hashicorp/raft"
	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/internal/activity/audit"
	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/internal/base/network"
	"github.com/cpctl/cpctl/internal/files/unlock"
	"github.com/cpctl/cpctl/internal/node/core"
	"github.com/cpctl/cpctl/internal/node/members"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/loopback"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// diskSize is the size of each node's disk. 64 MiB of it are reserved.
const diskSize uint64 = 100 << 30

// These are amounts of free disk space, named after what still fits.
const (
	roomForNothing  uint64 = 256 << 10
	roomForRemovals uint64 = 1 << 20  // enough disk space for node removals and votes
	roomForRelief   uint64 = 48 << 20 // also enough for deletions, and for any change while this node is the leader
)

// patience is the timeout for events that must happen. It allows for a slow machine
// and the race detector.
const patience = 60 * time.Second

// trio is a cluster of real nodes in one process, with real raft, TLS and files. Direct
// calls between the nodes take the place of the RPC server.
//
// Most tests create it inside [simnet.Run], where it uses simulated time and an in-memory
// network. Tests of processes and disks create it outside, where it uses real time and TCP.
type trio struct {
	t          *testing.T
	timeout    time.Duration // heartbeat and election timeout
	log        *slog.Logger  // for nodes opened from now on; nil discards the output
	logged     func()        // called after each raft.db transaction
	stuck      time.Duration // Config.stuck: time until a stuck Raft is restarted
	keptLog    int64         // bytes of old entries that the log keeps
	unlock     *unlock.Keys  // unlock keys for nodes opened from now on
	replay     int64         // changes after which a snapshot is due
	behind     time.Duration // Config.behind: time until a member counts as lagging
	standstill time.Duration // Config.standstill: time until a leader with a hung log steps back
	clock      atomic.Int64  // offset of every node's clock, in nanoseconds
	hosts      sync.Map      // node name -> string, its IP address unless where has one
	free       sync.Map      // node name -> uint64, free disk space; plenty if absent
	off        sync.Map      // node name -> time.Duration, an extra offset for its clock
	says       sync.Map      // node name -> func(*Progress), which edits the progress that it reports

	mu    sync.Mutex
	nodes map[string]*Node
	stops map[string][]error // errors passed to Stop
	dirs  map[string]string
	quiet map[string]bool                // nodes that join as non-voters
	where map[string]string              // listen addresses; by default a node picks a port and keeps it
	seek  map[string][]string            // extra addresses at which each node looks for its peers
	names map[string][]string            // host name -> its addresses
	step  func(n *Node, at string) error // called at each step of a removal
	mute  map[string]bool                // nodes that do not respond to probes

	// before is called with the node's name before each proposal, and may block.
	before atomic.Pointer[func(string, *mutation.Command)]
	disk   disk.FS // for nodes opened from now on; nil means the real disk
	// stale is the cluster.key given to joining nodes; nil means the leader's.
	stale    []byte
	withheld atomic.Pointer[string] // ID of a cluster key that nodes refuse to share
	// recorded counts audit events. Nonzero indexes and revisions are replaced by 1.
	recorded map[audit.Event]int
	between  map[string]func(raft.BatchingFSM) raft.BatchingFSM
}

// steadyTimeout is an election timeout long enough for a busy machine. Most tests rely
// on the leader not changing unexpectedly.
const steadyTimeout = 3 * time.Second

// trioIn returns a trio without running nodes. If dir is not empty, it is n1's data
// directory.
func trioIn(t *testing.T, dir string) *trio {
	c := &trio{t: t, timeout: steadyTimeout,
		nodes: map[string]*Node{}, stops: map[string][]error{}, dirs: map[string]string{}, quiet: map[string]bool{}}
	if dir != "" {
		c.dirs["n1"] = dir
	}
	return c
}

func newTrio(t *testing.T, names ...string) *trio {
	t.Helper()
	return trioIn(t, "").found(names...)
}

// found starts the nodes one at a time, and returns when all of them are voters.
func (c *trio) found(names ...string) *trio {
	c.t.Helper()
	base := c.t.TempDir() // called before Cleanup, so that it is removed after the nodes are closed
	c.t.Cleanup(func() {
		for name := range c.dirs {
			c.close(name)
		}
	})
	for i, name := range names {
		c.dirs[name] = filepath.Join(base, name)
		c.open(name, i > 0)
		if i == 0 {
			c.leader()
		}
	}
	c.until("every node votes", func() error {
		members := c.leader().Members()
		if len(members) != len(names) {
			return fmt.Errorf("%d members", len(members))
		}
		for _, m := range members {
			if !m.Voter {
				return fmt.Errorf("%s does not vote", m.Name)
			}
		}
		return nil
	})
	return c
}

func (c *trio) config(name string) Config {
	cfg := Config{
		Dir:              c.dirs[name],
		Name:             name,
		Listen:           c.listen(name),
		Log:              slog.New(slog.DiscardHandler),
		SnapshotInterval: time.Hour,
		NonVoter:         c.quiet[name],
		disk:             c.disk,
		steady:           time.Millisecond,
		HeartbeatTimeout: c.timeout,
		ElectionTimeout:  c.timeout,
		Now: func() time.Time {
			off, _ := c.off.LoadOrStore(name, time.Duration(0))
			return time.Now().Add(time.Duration(c.clock.Load()) + off.(time.Duration))
		},
		Stop: func(err error) {
			c.mu.Lock()
			c.stops[name] = append(c.stops[name], err)
			c.mu.Unlock()
		},
		Probe:      c.probe,
		ReadIndex:  c.readIndex(name),
		FetchKey:   c.fetchKey,
		DigestAt:   c.digestAt,
		FetchState: c.fetchState,
		wrapFSM:    c.between[name],
		Move:       c.move,
		stepHook:   c.stepped,
		Seek:       c.seek[name],
		Lookup:     func(_ context.Context, host string) ([]string, error) { return c.names[host], nil },
		Renew: func(ctx context.Context, _ cluster.Member, csr []byte) (*cluster.Enrolment, error) {
			return c.renew(ctx, name, csr)
		},
		Record: func(e audit.Event) {
			c.mu.Lock()
			defer c.mu.Unlock()
			e.Index, e.Revision = min(e.Index, 1), min(e.Revision, 1)
			if c.recorded == nil {
				c.recorded = map[audit.Event]int{}
			}
			c.recorded[e]++
		},
		space: func(string) (free, total uint64) {
			if free, ok := c.free.Load(name); ok {
				return free.(uint64), diskSize
			}
			return diskSize / 2, diskSize
		}}
	cfg.beforePropose = func(m *mutation.Command) {
		if f := c.before.Load(); f != nil {
			(*f)(name, m)
		}
	}
	cfg.keptLog, cfg.logged, cfg.stuck, cfg.replayed = c.keptLog, c.logged, c.stuck, c.replay
	cfg.behind, cfg.standstill = c.behind, c.standstill
	cfg.Unlock = c.unlock
	if c.log != nil {
		cfg.Log = c.log
	}
	if os.Getenv("CPCTL_TEST_LOG") != "" {
		cfg.Log = slog.New(slog.NewTextHandler(os.Stderr, nil)).With("node", name)
	}
	return cfg
}

func (c *trio) open(name string, join bool) *Node {
	c.t.Helper()
	cfg := c.config(name)
	if join {
		cfg.Join = c
	}
	n, err := Open(context.Background(), cfg)
	// A child process that another test has just forked holds this test's ports until
	// it calls exec.
	for begun := time.Now(); errors.Is(err, unix.EADDRINUSE) && time.Since(begun) < patience; {
		time.Sleep(10 * time.Millisecond)
		n, err = Open(context.Background(), cfg)
	}
	if err != nil {
		c.t.Fatalf("open %s: %v", name, err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.nodes[name] = n
	return n
}

func (c *trio) close(name string) {
	c.mu.Lock()
	n := c.nodes[name]
	delete(c.nodes, name)
	c.mu.Unlock()
	if n != nil {
		if err := n.Close(); err != nil {
			c.t.Errorf("close %s: %v", name, err)
		}
	}
}

// network returns the in-memory network of a test that runs in simulated time.
func (c *trio) network() *simnet.Network { return simnet.Of(c.t) }

// dial connects to a node from outside of the cluster.
func (c *trio) dial(ctx context.Context, address string) (net.Conn, error) {
	return network.For(filepath.Dir(c.dirs["n1"])).DialContext(ctx, "tcp", address)
}

func (c *trio) running() (out []*Node) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, n := range c.nodes {
		out = append(out, n)
	}
	return out
}

func (c *trio) Enrol(ctx context.Context, req cluster.EnrolRequest) (*cluster.Enrolment, error) {
	e, err := c.leader().Issuer.Enrol(ctx, req, access.Local("0"))
	if err == nil && c.stale != nil {
		e.ClusterKey = c.stale
	}
	return e, err
}

func (c *trio) Ready() error { return nil }

func (c *trio) Admit(ctx context.Context, req cluster.AdmitRequest, _ pki.Credentials) error {
	for _, n := range c.running() {
		if n.Leads() {
			return n.MemberSet.Admit(ctx, req)
		}
	}
	return core.ErrNotLeader
}

func (c *trio) renew(ctx context.Context, name string, csr []byte) (*cluster.Enrolment, error) {
	c.mu.Lock()
	n := c.nodes[name]
	c.mu.Unlock()
	if n == nil { // the node is starting or stopping
		return nil, core.ErrNotLeader
	}
	for _, leader := range c.running() {
		caller := access.Actor{
			Role:   access.Node,
			Name:   name,
			Serial: n.ownCertificate.Credentials().ID.Serial,
			Source: "test",
		}
		e, err := leader.Issuer.Renew(ctx, csr, caller)
		if err == nil || !errors.Is(err, store.ErrUnavailable) {
			return e, err
		}
	}
	return nil, core.ErrNotLeader
}

func (c *trio) probe(_ context.Context, m cluster.Member) (cluster.Progress, error) {
	// Simulate a round trip, because callers ignore responses that are not newer than the request.
	time.Sleep(2 * simnet.DefaultLatency)
	for _, n := range c.running() {
		c.mu.Lock()
		mute := c.mute[n.Name()]
		c.mu.Unlock()
		if n.ID() == m.ID && !mute {
			p := n.Progress()
			if change, ok := c.says.Load(n.Name()); ok {
				change.(func(*cluster.Progress))(&p)
			}
			return p, nil
		}
	}
	return cluster.Progress{}, fmt.Errorf("%s does not run", m.Name)
}

// isMember reports whether n's Raft configuration includes nodeID.
func (n *Node) isMember(nodeID string) bool {
	_, ok := members.Find(n.Members(), nodeID)
	return ok
}

func (c *trio) listen(name string) string {
	if at, ok := c.where[name]; ok {
		return at
	}
	host, _ := c.hosts.LoadOrStore(name, loopback.Host())
	return host.(string) + ":0"
}

func (c *trio) stepped(n *Node, at string) error {
	c.mu.Lock()
	step := c.step
	c.mu.Unlock()
	if step == nil {
		return nil
	}
	return step(n, at)
}

// move contacts a member at its latest known address, as Peer.Join does over the
// network, and forwards the request to that member's leader.
func (c *trio) move(ctx context.Context, m cluster.Member, req cluster.AdmitRequest) error {
	at := m.Address
	for _, n := range c.running() {
		if n.ID() == req.NodeID {
			at = n.MemberSet.Moved.At(m.ID, m.Address)
		}
	}
	for _, n := range c.running() {
		if n.ID() != m.ID || n.Address() != at {
			continue
		}
		err := n.MemberSet.Admit(ctx, req)
		leader, known := n.Leader()
		if !errors.Is(err, store.ErrUnavailable) || !known {
			return err
		}
		for _, l := range c.running() {
			if l.ID() == leader.ID && l.Address() == leader.Address {
				return l.MemberSet.Admit(ctx, req)
			}
		}
		return err
	}
	return store.Errorf(store.CodeUnavailable, "nobody is at %s", at)
}

func (c *trio) fetchKey(_ context.Context, m cluster.Member, keyID string) ([]byte, error) {
	if id := c.withheld.Load(); id != nil && *id == keyID {
		return nil, fmt.Errorf("%s does not give it", m.Name)
	}
	for _, n := range c.running() {
		if n.ID() == m.ID {
			return n.Keys.ClusterKey(keyID)
		}
	}
	return nil, fmt.Errorf("%s does not run", m.Name)
}

// leader waits until a node is the leader and can serve reads.
func (c *trio) leader() *Node {
	c.t.Helper()
	var found *Node
	c.until("a leader", func() error {
		for _, n := range c.running() {
			ctx, cancel := context.WithTimeout(context.Background(), time.Second)
			_, err := n.ReadIndex(ctx)
			cancel()
			if err == nil {
				found = n
				return nil
			}
		}
		return fmt.Errorf("none of %d", len(c.running()))
	})
	return found
}

// until fails the test unless [poll.Retry] succeeds within patience.
func (c *trio) until(what string, check func() error) {
	c.t.Helper()
	if err := poll.Retry(patience, check); err != nil {
		c.t.Fatalf("no %s: %v", what, err)
	}
}

// write sends a request to the leader, and retries with the same ID while the result
// is unavailable or unknown, as the rpc client does.
func (c *trio) write(req *mutation.Request) (*mutation.Answer, error) {
	if req.ID == "" {
		req.ID = uuid.New().String()
	}
	if req.Seed == nil {
		req.Seed = make([]byte, 32)
		copy(req.Seed, req.ID)
	}
	began, age := time.Now(), req.AgeUS
	for {
		leader := c.leader()
		if age > 0 { // as in rpc.Client, the wait for a leader counts
			req.AgeUS = age + time.Since(began).Microseconds()
		}
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		a, err := leader.Writer.Write(ctx, req, access.Local("0"))
		cancel()
		if e, ok := err.(*store.Error); ok && (e.Code == store.CodeUnavailable || e.Code == store.CodeUnknown) {
			continue
		}
		return a, err
	}
}

func (c *trio) must(req *mutation.Request) *mutation.Answer {
	c.t.Helper()
	a, err := c.write(req)
	if err != nil {
		c.t.Fatalf("%s %s/%s: %v", req.Op, req.Tenant, req.Name, err)
	}
	return a
}

func tenantNamed(slug string) *mutation.Request {
	return &mutation.Request{Op: mutation.OpTenantCreate, Name: slug}
}

func clientNamed(tenant, id string) *mutation.Request {
	return &mutation.Request{Op: mutation.OpClientCreate, Tenant: tenant, Name: id,
		Patch: json.RawMessage(fmt.Sprintf(`{"redirect_uris":["https://%s.example/cb"]}`, id))}
}

// agree waits until every running node has the same state and the same files.
func (c *trio) agree() {
	c.t.Helper()
	c.until("agreement", func() error {
		var first *Node
		for _, n := range c.running() {
			if first == nil {
				first = n
			}
			if a, b := first.Image(), n.Image(); a.StateDigest() != b.StateDigest() || a.Index != b.Index {
				return fmt.Errorf("%s at %d %.8s, %s at %d %.8s",
					first.Name(), a.Index, a.StateDigest(), n.Name(), b.Index, b.StateDigest())
			}
			if s := n.files.Status(); !s.Ready || s.PublishedIndex < n.Image().Index {
				return fmt.Errorf("%s has published %d of %d", n.Name(), s.PublishedIndex, n.Image().Index)
			}
		}
		return nil
	})
	for _, n := range c.running() {
		if got, want := tree(c.t, c.dirs[n.Name()]), treeOf(n.Image()); got != want {
			c.t.Errorf("files of %s:\n%s\nwant\n%s", n.Name(), got, want)
		}
	}
}

// tree lists the files below data/, with their sizes and checksums.
func tree(t *testing.T, dir string) string {
	t.Helper()
	var b strings.Builder
	root := filepath.Join(dir, "data")
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || strings.HasPrefix(d.Name(), ".") {
			return err
		}
		content, err := os.ReadFile(path)
		rel, _ := filepath.Rel(root, path)
		fmt.Fprintf(&b, "%s %d %s\n", rel, len(content), store.Sum(rel, content))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return b.String()
}

func treeOf(img *store.Image) string {
	var b strings.Builder
	for _, prefix := range []string{"keys/", "tenants/"} {
		for d := range img.Scan(prefix) {
			fmt.Fprintf(&b, "%s %d %s\n", d.Path, len(d.Bytes), d.Sum)
		}
	}
	return b.String()
}

func archiveOf(t *testing.T, n *Node) string {
	t.Helper()
	var b strings.Builder
	if err := snapshot.Write(&b, n.Image(), n.ClusterID()); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

func restoreArchive(n *Node, archive, id string, dryRun bool) (*cluster.RestoreResult, error) {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	return n.Restorer.Restore(ctx, strings.NewReader(archive), cluster.RestoreRequest{RequestID: id, DryRun: dryRun}, access.Local("0"))
}
