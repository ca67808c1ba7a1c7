//go:build integration

package faults

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/support/load"
)

// trial is a cluster with writers and file readers, into which a test injects
// faults.
type trial struct {
	*live.Cluster
	*load.Writers
	t       *testing.T
	seed    uint64
	rng     *rand.Rand // chooses times and victims
	readers []*load.Reader

	archive *load.Archive // the archive that the last check saved
	done    string        // name of the fault, as in "kills"
	count   int           // number of faults so far
}

// flags make snapshots frequent, so that logs are compacted and restarts begin
// from a snapshot. They keep cpctl's default heartbeat timeout, because these
// tests need many elections.
var flags = []string{"--snapshot-threshold", "128", "--snapshot-interval", "2s", "--trailing-logs", "1024",
	"--heartbeat-timeout", "500ms"}

// begin puts a cluster under load. done names the faults in the report. boot
// returns a node's boot ID; if it is nil, this machine's is used.
func begin(t *testing.T, c *live.Cluster, done string, boot func(*live.Node) string) *trial {
	t.Helper()
	seed := thisSeed()
	tr := &trial{Cluster: c, t: t, seed: seed, done: done, rng: rand.New(rand.NewPCG(seed, 0))}
	ledger := load.Open(t, c)
	t.Cleanup(func() {
		acknowledged, _ := ledger.Acknowledged()
		t.Logf("%s %d, acknowledged %d, %s (seed %d)", tr.done, tr.count, acknowledged, ledger.Findings, seed)
		if t.Failed() {
			t.Logf("what was found with seed %d:\n%s", seed, ledger.Findings.Details())
		}
	})
	tr.Writers = load.NewWriters(t, ledger)

	// Create the tenants and their keys.
	founder := load.Writer{Name: "the founder", Client: tr.conn(0)}
	for _, slug := range slugs {
		for _, req := range []*mutation.Request{{Op: mutation.OpTenantCreate, Tenant: slug, Name: slug}, {Op: mutation.OpKeyRotate, Emergency: true, Tenant: slug, Alg: "EdDSA"}} {
			if _, err := tr.Do(founder, req); err != nil {
				t.Fatal(err)
			}
		}
	}

	ledger.Findings.After("nothing yet")
	for w := range writers {
		name, rng := fmt.Sprintf("w%d", w), rand.New(rand.NewPCG(seed, uint64(1+w)))
		tr.Go(load.Writer{
			Name:    name,
			Client:  tr.conn(w),
			Accepts: load.Refusals,
			Next:    func(n int) *mutation.Request { return request(rng, ledger, fmt.Sprintf("%s-%d", name, n)) },
		})
	}
	tr.check()
	tr.readers = load.Watch(t, ledger, c.Nodes, everyPath(), seed, boot)
	return tr
}

// conn returns a client for all nodes, starting at index n.
func (tr *trial) conn(n int) *rpc.Client {
	var servers []string
	for i := range tr.Nodes {
		servers = append(servers, tr.Nodes[(n+i)%len(tr.Nodes)].Server())
	}
	return rpc.NewClient(rpc.Options{Servers: servers})
}

// await waits until the given number of further writes has been acknowledged.
func (tr *trial) await(writes int) {
	tr.t.Helper()
	begun, _ := tr.Acknowledged()
	patience, tick := time.After(live.Patience), time.NewTicker(200*time.Millisecond)
	defer tick.Stop()
	for {
		count, more := tr.Acknowledged()
		if count >= begun+writes {
			return
		}
		select {
		case <-more:
		case <-tick.C:
			for _, n := range tr.Nodes {
				if n.Deserted() {
					tr.Findings.Add(load.Lost, "node %s ended by itself with exit %d, with all that it held", n.Name, n.ExitCode())
					tr.t.FailNow() // the cleanup prints the node's log
				}
			}
		case <-patience:
			tr.t.Fatalf("after %s: only %d of %d more writes were acknowledged within %s\n%s", tr.Findings.Moment(), count-begun, writes, live.Patience, tr.Nodes[0].LogTail())
		}
	}
}

// check pauses the writers, and compares every node's state and files with the
// ledger.
func (tr *trial) check() {
	tr.t.Helper()
	tr.await(1) // also detects a node that has exited
	tr.Await(tr.Nodes...)
	defer tr.Pause()()
	tr.Settled()
	for _, r := range tr.readers {
		r.Recovered()
	}
	tr.archive = tr.Check(tr.t, tr.Cluster)
	if tr.t.Failed() {
		tr.t.FailNow() // later checks would only repeat the failure
	}
}

// end runs a final check, and verifies that the readers did enough work.
func (tr *trial) end() {
	tr.t.Helper()
	tr.check()
	for _, r := range tr.readers {
		seen := r.Seen()
		tr.t.Logf("the reader %s: %s", r.Name, seen)
		// With less, the reader saw too little to prove anything.
		assert.GreaterOrEqual(tr.t, seen.Looks, 50, "Looks of the reader %s", r.Name)
		assert.GreaterOrEqual(tr.t, seen.Moved, 10, "Moved of the reader %s", r.Name)
		assert.GreaterOrEqual(tr.t, seen.Signed, 20, "Signed of the reader %s", r.Name)
	}
}
