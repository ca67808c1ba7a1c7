package mixture

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/support/histories"
	"github.com/cpctl/cpctl/test/support/load"
)

// caller is one client, which sends requests sequentially.
type caller struct {
	p       *part
	name    string
	rng     *rand.Rand
	count   int    // number of values generated
	index   uint64 // log index of its latest write
	conns   map[*live.Node]*rpc.Client
	retries []*load.Write // writes with an unknown outcome, to be retried
}

func newCaller(p *part, name string, n uint64) *caller {
	return &caller{p: p, name: name, rng: p.m.rng(n), conns: map[*live.Node]*rpc.Client{}}
}

func (c *caller) close() {
	for _, conn := range c.conns {
		conn.Close()
	}
}

// node returns a random node.
func (c *caller) node() *live.Node {
	c.p.mu.Lock()
	defer c.p.mu.Unlock()
	return c.p.nodes[c.rng.IntN(len(c.p.nodes))]
}

func (c *caller) conn(n *live.Node) *rpc.Client {
	if c.conns[n] == nil {
		c.conns[n] = rpc.NewClient(rpc.Options{Servers: []string{n.Server()}})
	}
	return c.conns[n]
}

// pause waits between two operations. It returns false when the part ends.
func (c *caller) pause(most time.Duration) bool {
	pause := time.Duration(c.rng.Int64N(int64(most)))
	if c.p.m.Simulated() { // the load is light, so align the requests to make them race
		beat := most / 2
		pause += beat - (c.p.m.now()+pause)%beat
	}

	select {
	case <-c.p.stop:
		return false
	case <-time.After(pause):
		return true
	}
}

// patience returns a random request timeout.
func (c *caller) patience() time.Duration {
	return time.Second + time.Duration(c.rng.IntN(2000))*time.Millisecond
}

// run sends random requests until the part ends.
func (c *caller) run() {
	defer c.close()
	for c.pause(c.p.m.opts.MaxPause) {
		if int64(c.p.m.now()) < c.p.idleUntil.Load() {
			continue
		}
		if len(c.retries) > 0 && c.rng.IntN(4) == 0 {
			a := c.retries[0]
			c.retries = c.retries[1:]
			c.send(a, c.patience())
			continue
		}
		paths := c.p.paths()
		path := paths[c.rng.IntN(len(paths))]
		switch p := c.rng.IntN(100); {
		case p < 35:
			c.read(path, histories.Newest, c.patience())
		case p < 45:
			c.read(path, histories.Stale, c.patience())
		case path == c.p.keyset():
			if a := c.rotate(); a != nil {
				c.write(a)
			}
		case p < 48 && c.p.lastSeen(path).There: // a no-op, unless the document has changed
			c.write(c.update(c.p.name(path), c.p.lastSeen(path).Value, 0))
		default:
			c.write(c.change(c.p.name(path)))
		}
	}
}

// write sends a write, and sometimes reads it back from a random node.
func (c *caller) write(a *load.Write) {
	c.send(a, c.patience())
	if a.Op.Said == histories.Done && c.rng.IntN(3) == 0 {
		c.read(a.Op.Doc, histories.MinIndex, c.patience())
	}
}

// must retries a write until it succeeds.
func (c *caller) must(a *load.Write) {
	c.p.m.t.Helper()
	for deadline := time.Now().Add(live.Patience); a.Op.Said != histories.Done; {
		if time.Now().After(deadline) {
			c.p.m.t.Fatalf("not done: %s: %s", a.Op, a.Op.Why)
		}
		c.send(a, live.Patience)
	}
}

// value returns a unique label value.
func (c *caller) value() string {
	c.count++
	return fmt.Sprintf("%d-%s-%d", c.p.m.number, c.name, c.count)
}

// ask starts a write, which is conditional if given is not 0. Its ID is
// generated when it is sent.
func (c *caller) ask(given uint64, req *mutation.Request) *load.Write {
	if given > 0 {
		req.IfRevision = &given
	}
	return c.p.m.ledger.Begin(c.name, req)
}

func (c *caller) createTenant() *load.Write {
	return c.ask(0, &mutation.Request{Op: mutation.OpTenantCreate, Tenant: c.p.tenant, Name: c.p.tenant, Patch: load.Patch(histories.Labels(c.value()))})
}

// fields returns the fields that identify a write of an OAuth client.
func (c *caller) fields(value string) map[string]any {
	fields := histories.Labels(value)
	if c.p.m.largeDocuments {
		fields["annotations"] = padding(value)
	}
	return fields
}

func (c *caller) create(name string) *load.Write {
	members := c.fields(c.value())
	members["token_endpoint_auth_method"] = "none"
	members["grant_types"] = []string{"authorization_code"}
	members["redirect_uris"] = []string{"https://" + name + ".example/cb"}
	return c.ask(0, &mutation.Request{Op: mutation.OpClientCreate, Tenant: c.p.tenant, Name: name, Patch: load.Patch(members)})
}

func (c *caller) update(name, value string, given uint64) *load.Write {
	return c.ask(given, &mutation.Request{Op: mutation.OpClientUpdate, Tenant: c.p.tenant, Name: name, Patch: load.Patch(c.fields(value))})
}

func (c *caller) remove(name string, given uint64) *load.Write {
	return c.ask(given, &mutation.Request{Op: mutation.OpClientDelete, Tenant: c.p.tenant, Name: name})
}

// maxRotations keeps a keyset below the 64 keys that it may hold.
const maxRotations = 50

// rotate starts a rotation of the tenant's keys. It returns nil after
// maxRotations, and in a run without signing keys.
func (c *caller) rotate() *load.Write {
	c.p.mu.Lock()
	c.p.rotations++
	enough := c.p.rotations > maxRotations
	c.p.mu.Unlock()
	if enough || c.p.m.withoutSigningKeys {
		return nil
	}
	return c.ask(0, &mutation.Request{Op: mutation.OpKeyRotate, Emergency: true, Tenant: c.p.tenant, Alg: "EdDSA"})
}

// change starts a random write to an OAuth client. Most should succeed, but
// some are invalid on purpose, and some conflict with concurrent writes.
func (c *caller) change(name string) *load.Write {
	seen := c.p.lastSeen(c.p.clientPath(name))
	p := c.rng.IntN(100)
	switch {
	case !seen.There && p < 80, p < 4:
		return c.create(name)
	case p < 14:
		return c.remove(name, 0)
	case p < 18:
		return c.remove(name, seen.Revision)
	case p < 60:
		return c.update(name, c.value(), seen.Revision)
	}
	return c.update(name, c.value(), 0)
}

// send sends or resends a write to a random node, sometimes with failover to
// the other nodes.
func (c *caller) send(a *load.Write, patience time.Duration) {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	n := c.node()
	conn := c.conn(n)
	if c.rng.IntN(5) == 0 {
		conn = c.p.m.conn(c.p.from(n)...)
		defer conn.Close()
	}
	c.through(ctx, conn, n, a)
}

// from returns the part's nodes, starting with first.
func (p *part) from(first *live.Node) (out []*live.Node) {
	p.mu.Lock()
	defer p.mu.Unlock()
	at := max(slices.Index(p.nodes, first), 0)
	return slices.Concat(p.nodes[at:], p.nodes[:at])
}

// conn returns a client that tries the nodes in order.
func (m *Mixture) conn(nodes ...*live.Node) *rpc.Client {
	var servers []string
	for _, n := range nodes {
		servers = append(servers, n.Server())
	}
	return rpc.NewClient(rpc.Options{Servers: servers})
}
