//go:build integration

package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	messages "github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/load"
)

// register is a linearizability check on a counter. One writer increments it
// through any node, while a reader per node checks that it never reads less
// than was acknowledged before the read began.
type register struct {
	t      *testing.T
	tenant string
	acked  atomic.Int64
	tried  atomic.Int64
	nodes  []*live.Node
	reads  []atomic.Int64 // successful reads, by node
	writer *load.Writers
	stop   context.CancelFunc
	busy   sync.WaitGroup // the readers
}

// opInterval is the delay between a client's operations, which leaves CPU time
// for parallel tests.
const opInterval = 2 * time.Millisecond

// startRegister creates a tenant to hold the counter, and starts the writer and
// the readers.
func startRegister(t *testing.T, c *live.Cluster, tenant string) *register {
	t.Helper()
	c.Must(c.Leader().Server(), "tenant", "create", tenant, "--display-name", "0")
	ctx, cancel := context.WithCancel(context.Background())
	r := &register{t: t, tenant: tenant, nodes: c.Nodes, reads: make([]atomic.Int64, len(c.Nodes)), stop: cancel}
	t.Cleanup(r.end)
	for i, n := range c.Nodes {
		r.busy.Go(func() { r.read(ctx, n, &r.reads[i]) })
	}
	r.writer = load.NewWriters(t, load.NewLedger(0, nil))
	r.writer.Go(load.Writer{Name: "the writer", Client: rpc.NewClient(rpc.Options{Servers: strings.Split(c.Servers(0), ",")}),
		Pace: opInterval, Wait: live.Patience, Next: r.next, Told: r.told})
	return r
}

// next returns the request that increments the counter.
func (r *register) next(int) *mutation.Request {
	patch := fmt.Appendf(nil, `{"display_name":"%d"}`, r.tried.Add(1))
	return &mutation.Request{Op: mutation.OpTenantUpdate, Name: r.tenant, Patch: patch}
}

func (r *register) told(a *mutation.Answer, _ time.Duration) {
	if a == nil {
		return // the error stops the writer and fails the test
	}
	if a.Outcome == mutation.Unchanged {
		r.t.Errorf("write %d changed nothing", r.tried.Load())
	}
	r.acked.Store(r.tried.Load())
}

func (r *register) read(ctx context.Context, n *live.Node, answered *atomic.Int64) {
	c := rpc.NewClient(rpc.Options{Servers: []string{n.Server()}})
	defer c.Close()
	for ctx.Err() == nil {
		if r.readOnce(ctx, c, n, time.Second) {
			answered.Add(1)
		}
		select {
		case <-time.After(opInterval):
		case <-ctx.Done():
		}
	}
}

// readOnce reads and checks the counter. It returns false if the node is
// unavailable, as when it is isolated or paused.
func (r *register) readOnce(ctx context.Context, c *rpc.Client, n *live.Node, wait time.Duration) bool {
	before := r.acked.Load()
	within, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	got, err := c.Get(within, messages.GetRequest{Kind: "tenant", Name: r.tenant})
	after := r.tried.Load()
	switch {
	case ctx.Err() != nil, errors.Is(err, store.ErrUnavailable):
		return false
	case err != nil:
		r.t.Errorf("a read at %s: %v", n.Name, err)
		return false
	}
	var doc struct {
		Name string `json:"display_name"`
	}
	seen := int64(-1)
	if json.Unmarshal(got.Document, &doc) == nil {
		fmt.Sscan(doc.Name, &seen)
	}
	if seen < before || seen > after {
		r.t.Errorf("a read at %s says %q, while %d was acknowledged before it and %d were begun", n.Name, doc.Name, before, after)
	}
	return true
}

// soon is a generous limit for a cluster to recover on a busy machine. An idle
// machine needs a second or two.
const soon = 20 * time.Second

// wantWrite checks that a new write is acknowledged within [soon].
func (r *register) wantWrite(t *testing.T, when string) {
	t.Helper()
	began := time.Now()
	r.awaitWrite(t)
	inTime(t, "writes went on "+when, began)
}

// awaitWrite waits until a new write is acknowledged.
func (r *register) awaitWrite(t *testing.T) {
	t.Helper()
	at := r.tried.Load()
	poll.Until(t, live.Patience, "writes go on", func() bool { return r.acked.Load() > at })
}

// wantRead checks that a node serves a new linearizable read within [soon].
func (r *register) wantRead(t *testing.T, n *live.Node, when string) {
	t.Helper()
	began, reads := time.Now(), &r.reads[slices.Index(r.nodes, n)]
	at := reads.Load()
	poll.Until(t, live.Patience, n.Name+" serves reads "+when, func() bool { return reads.Load() > at+1 })
	inTime(t, n.Name+" served reads "+when, began)
}

// answered returns the number of reads that a node has served.
func (r *register) answered(n *live.Node) int64 { return r.reads[slices.Index(r.nodes, n)].Load() }

func inTime(t *testing.T, what string, began time.Time) {
	t.Helper()
	took := time.Since(began)
	t.Logf("%s: after %s", what, took.Round(time.Millisecond))
	if took > soon {
		t.Errorf("%s after %s, not within %s", what, took, soon)
	}
}

// end stops the writer and the readers, and waits for them. It may be called
// twice.
func (r *register) end() {
	r.stop()
	r.writer.Stop()
	r.busy.Wait()
}
