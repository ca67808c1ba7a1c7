//go:build integration

package cluster

import (
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/support/load"
)

// Readers of each node's files see only complete documents and never an older
// state, while documents change, keys rotate and nodes are restarted.
func TestPublishedFilesAreCompleteAndMonotonic(t *testing.T) {
	t.Parallel()
	c := found(t, 3, "--snapshot-threshold", "64", "--snapshot-interval", "500ms")
	var paths []string
	for _, tenant := range []string{"acme", "other"} {
		c.Must(c.Nodes[0].Server(), "tenant", "create", tenant)
		c.Must(c.Nodes[0].Server(), "key", "rotate", "-t", tenant, "--alg", "ES256")
		c.Flood(live.ManyCallers, tenant, 0, 4)
		paths = append(paths, store.TenantPath(tenant), store.KeysetPath(tenant), store.JWKSPath(tenant), store.ScopePath(tenant, "openid"))
		for n := range 4 {
			id, _ := live.Flooded(tenant, n)
			paths = append(paths, store.ClientPath(tenant, id))
		}
	}
	c.Settled()

	w := load.NewWriters(t, load.Open(t, c.Cluster))
	readers := load.Watch(t, w.Ledger, c.Nodes, paths, 1, nil)
	rounds := 12
	if testing.Short() {
		rounds = 3
	}
	for round := range rounds {
		c.change(w, round)
		victim := c.Nodes[round%len(c.Nodes)]
		switch round % 4 {
		case 1:
			victim.Kill()
			c.change(w, 100+round)
			victim.Start()
		case 2: // kill the node during writes
			var writing sync.WaitGroup
			writing.Go(func() { c.change(w, 200+round) })
			victim.Kill()
			victim.Start()
			writing.Wait()
		case 3:
			victim.Stop()
			victim.Start()
		}
		c.Await(victim)
	}
	c.Settled()
	for _, r := range readers {
		r.Stop()
		seen := r.Seen()
		t.Logf("%s: %s", r.Name, seen)
		if seen.Reads < 1000 || seen.Moved < rounds {
			t.Errorf("%s: saw too little to prove anything", r.Name)
		}
	}
	w.Check(t, c.Cluster)
}

// change concurrently updates documents of every kind, some with cpctl
// processes and some by RPC. Each client can fail over to any node.
func (c *cluster) change(w *load.Writers, round int) {
	patch := func(format string) json.RawMessage { return fmt.Appendf(nil, format, round) }
	reqs := []*mutation.Request{
		{Op: mutation.OpTenantUpdate, Name: "acme", Patch: patch(`{"labels":{"round":"r%d"}}`)},
		{Op: mutation.OpTenantUpdate, Name: "other", Patch: patch(`{"labels":{"round":"r%d"}}`)},
		{Op: mutation.OpScopeUpdate, Tenant: "acme", Name: "openid", Patch: patch(`{"description":"In round %d"}`)},
		{Op: mutation.OpKeyRotate, Emergency: true, Tenant: "acme", Alg: "ES256"},
		{Op: mutation.OpKeyRotate, Emergency: true, Tenant: "other", Alg: "EdDSA"},
	}
	commands := len(reqs)
	for _, tenant := range []string{"acme", "other"} {
		for n := range 4 {
			id, _ := live.Flooded(tenant, n)
			reqs = append(reqs, &mutation.Request{Op: mutation.OpClientUpdate, Tenant: tenant, Name: id, Patch: patch(`{"client_name":"Round %d"}`)})
		}
	}

	conn := rpc.NewClient(rpc.Options{Servers: strings.Split(c.Servers(round), ",")})
	defer conn.Close()
	var busy sync.WaitGroup
	for i, req := range reqs {
		k := load.Writer{Name: "a client", Client: conn}
		if i < commands {
			k = load.Writer{Name: "a command", Client: load.Command{Home: c.Dir, Servers: c.Servers(i)}}
		}
		busy.Go(func() {
			if _, err := w.Do(k, req); err != nil {
				c.t.Errorf("%s: %s of %s: %v", k.Name, req.Op, load.RefOf(req), err)
			}
		})
	}
	busy.Wait()
}
