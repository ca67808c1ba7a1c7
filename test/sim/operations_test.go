//go:build integration

package sim

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/cpctl/cpctl/internal/node/recovery"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/long"
	"github.com/cpctl/cpctl/test/support/mixture"
)

// Except for those of signing keys, the checks of TestSimulatedFaults also hold while the cluster key and
// the CA are replaced.
func TestSimulatedRotations(t *testing.T) {
	faults := shortFaults
	if long.Run() {
		faults = faultsPerRound
	}
	start, total := time.Now(), &totals{rarePaths: map[string]int{}}
	for again := true; again; again = !t.Failed() && time.Since(start) < *duration {
		runRound(t, total, func(m *mixture.Mixture, _ *simulator) { m.RunWithRotations(faults) })
	}
	t.Logf("%d rounds, %d faults, %d operations", total.rounds, total.faults, total.operations)
}

// After each operation, a distant node joins, and is killed while it replays the past. Then the cluster
// key and the CA are replaced.
func TestOperationsFollowEachOther(t *testing.T) {
	for _, tt := range []struct {
		name       string
		nodes      int
		bySnapshot bool // the log is compacted before the operation
		perform    func(*operator)
	}{
		{"rekey", 1, false, (*operator).rekey},
		{"rekey after a snapshot", 1, true, (*operator).rekey},
		{"CA rotation", 1, false, (*operator).rotateCA},
		{"CA rotation after a snapshot", 1, true, (*operator).rotateCA},
		{"restore", 1, false, (*operator).restore},
		{"rebuild", 3, false, (*operator).rebuildDuringRekey},
		{"recovery", 3, false, (*operator).recover},
		{"removal", 3, false, (*operator).remove},
	} {
		configure := func(s *settings) {
			*s = settings{nodes: tt.nodes, latency: time.Millisecond, timeout: 2 * time.Second}
			if tt.bySnapshot {
				s.snapshotInterval, s.snapshotThreshold, s.trailingLogs = time.Second, 100, 1
			}
		}
		t.Run(tt.name, func(t *testing.T) {
			runRound(t, &totals{rarePaths: map[string]int{}}, func(m *mixture.Mixture, sim *simulator) {
				o := &operator{t: sim.t, m: m, sim: sim}
				o.connect(m.Leader())
				o.fill()
				if tt.bySnapshot {
					poll.Until(o.t, live.Patience, "there is a snapshot", func() bool { return o.node.NewestSnapshot() > 0 })
				}

				tt.perform(o)
				newcomer := o.joinWithCrash()
				if tt.bySnapshot && m.Logged("Installed remote snapshot") == 0 {
					o.t.Error("the new node has not received a snapshot")
				}
				o.rekey()
				o.rotateCA()
				timeWrite(o.t, newcomer)
			}, configure)
		})
	}
}

// operator performs operations through one node, and fails the test if one of them fails.
type operator struct {
	t      *testing.T
	m      *mixture.Mixture
	sim    *simulator
	node   *live.Node
	client *rpc.Client
}

func (o *operator) check(what string, err error) {
	o.t.Helper()
	if err != nil {
		o.t.Fatalf("%s: %v", what, err)
	}
}

func (o *operator) within(timeout time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(o.t.Context(), timeout)
	o.t.Cleanup(cancel)
	return ctx
}

func (o *operator) connect(n *live.Node) {
	o.m.Await(n)
	client := rpc.NewClient(rpc.Options{Servers: []string{n.Server()}})
	o.t.Cleanup(func() { client.Close() })
	o.node, o.client = n, client
}

// fill creates a signing key, and more log entries than a follower receives in one request.
func (o *operator) fill() {
	timeCall(o.t, o.node, (*rpc.Client).Write, &mutation.Request{Op: mutation.OpTenantCreate, Name: "acme"})
	timeCall(o.t, o.node, (*rpc.Client).Write, &mutation.Request{Op: mutation.OpKeyRotate, Emergency: true, Tenant: "acme", Alg: "EdDSA"})
	for range 70 {
		for _, op := range []mutation.Op{mutation.OpScopeCreate, mutation.OpScopeDelete} {
			timeCall(o.t, o.node, (*rpc.Client).Write, &mutation.Request{Op: op, Tenant: "acme", Name: "read"})
		}
	}
}

func (o *operator) joinWithCrash() *live.Node {
	enrolled, _ := o.sim.states.indexesOf(o.node.Name)
	o.sim.SetLatency(150 * time.Millisecond)
	defer o.sim.SetLatency(time.Millisecond)
	n := o.m.Add("--join", o.node.Server())
	n.Start()
	var applied, served uint64
	poll.Until(o.t, live.Patience, "the new node has a state", func() bool {
		applied, served = o.sim.states.indexesOf(n.Name)
		return applied > 0
	})
	if applied > enrolled {
		o.t.Fatalf("the new node's first state has index %d, want at most %d", applied, enrolled)
	}
	if served > 0 {
		o.t.Errorf("the new node serves the old state at index %d", served)
	}

	n.Off()
	published := filepath.Join(n.Data(), store.TenantPath("acme"))
	if _, err := os.Stat(published); err == nil {
		o.t.Error("the new node has published an old state")
	}

	n.Start()
	o.m.Await(n)
	_, err := os.Stat(published)
	o.check("the files of a ready node", err)
	return n
}

func (o *operator) clusterKeys() pki.Keyring {
	exported, err := o.client.ExportClusterKey(o.within(live.Patience))
	o.check("export the cluster key", err)
	ring, err := pki.ParseKeyring(exported.Key)
	o.check("parse the cluster key", err)
	return ring
}

func (o *operator) rekey() {
	before := o.clusterKeys()
	_, err := o.client.Rekey(o.within(live.Patience), func(*cluster.Rekeyed) {})
	o.check("rekey", err)
	for _, key := range o.clusterKeys().Keys() {
		if _, isOld := before.Key(key.ID(), key.Check()); isOld {
			o.t.Errorf("after a rekey, the cluster still has key %s", key.ID())
		}
	}
}

func (o *operator) rotateCA() {
	timeCall(o.t, o.node, (*rpc.Client).Rotate, cluster.RotateRequest{})
	o.check("retire the CA", poll.Retry(live.Patience, func() error {
		_, err := o.client.Rotate(o.within(live.Patience), cluster.RotateRequest{Retire: true})
		return err
	}))
}

func (o *operator) save() *bytes.Reader {
	var archive bytes.Buffer
	_, err := o.client.Snapshot(o.within(live.Patience), &archive)
	o.check("save an archive", err)
	return bytes.NewReader(archive.Bytes())
}

func (o *operator) restore() {
	archive := o.save()
	timeWrite(o.t, o.node)
	_, err := o.client.Restore(o.within(live.Patience), archive, cluster.RestoreRequest{})
	o.check("restore", err)
}

func (o *operator) killAll() {
	for _, n := range o.m.Nodes {
		n.Off()
	}
}

// rebuildDuringRekey creates a cluster from an archive, with the two keys of a stalled rekey.
func (o *operator) rebuildDuringRekey() {
	o.m.Followers()[0].Kill()
	if _, err := o.client.Rekey(o.within(5*time.Second), func(*cluster.Rekeyed) {}); err == nil {
		o.t.Fatal("a rekey succeeded although a voter is down")
	}
	ring := o.clusterKeys()
	archive, err := snapshot.Read(o.save(), snapshot.Limits{})
	o.check("read the archive", err)
	o.killAll()

	n := o.m.Add()
	dir, err := o.sim.newDir(n)
	o.check("create a directory", err)
	_, err = (&recovery.Offline{Dir: dir, Name: n.Name, Keys: &ring, Archive: archive, Now: time.Now()}).Found()
	o.check("rebuild", err)
	o.sim.states = newStateChecker(o.t) // the new cluster has its own log
	n.Start()
	o.connect(n)
	if got := o.clusterKeys(); got != ring || len(got.Keys()) != 2 { // a later archive may need the second
		o.t.Errorf("the new cluster has the keys %s, want both of %s", got.IDs(), ring.IDs())
	}
}

func (o *operator) recover() {
	o.killAll()
	dir, err := os.Readlink(o.node.Dir)
	o.check("find the directory", err)
	survivor, err := recovery.Survey(dir, nil)
	o.check("read the directory", err)
	_, err = survivor.Recover(time.Now())
	survivor.Close()
	o.check("recover", err)
	o.node.Start()
	o.m.Await(o.node)
}

func (o *operator) remove() {
	gone := o.m.Followers()[0]
	timeCall(o.t, o.node, (*rpc.Client).Remove, cluster.RemoveRequest{Name: gone.Name})
	gone.Off()
}
