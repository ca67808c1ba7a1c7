package mixture

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/support/histories"
	"github.com/cpctl/cpctl/test/support/load"
)

// part is one round of a mixture, with its own tenant and history.
type part struct {
	m      *Mixture
	tenant string
	names  []string // IDs of the OAuth clients
	stop   chan struct{}
	busy   sync.WaitGroup

	diskVictim *live.Node // see [Mixture.diskVictim]

	// idleUntil is the time on the clients' clock before which they send no requests.
	idleUntil atomic.Int64

	mu        sync.Mutex
	ops       []*histories.Op          // set after the callers have stopped
	known     map[string]histories.Doc // what was last seen, by path
	rotations int                      // number requested
	archive   *load.Archive            // the latest archive
	nodes     []*live.Node             // the nodes that callers may use
}

// minPartDuration is the minimum duration of a part.
const minPartDuration = 3 * time.Second

// runPart creates a tenant, injects the planned faults under load, repairs the
// cluster and checks the history.
func (m *Mixture) runPart(plans []plan) {
	m.t.Helper()
	m.number++
	p := &part{m: m, tenant: fmt.Sprintf("part-%d", m.number), names: []string{"app-a", "app-b", "app-c", "app-d"}, stop: make(chan struct{}),
		known: map[string]histories.Doc{}, nodes: m.members()}
	m.current = p
	defer p.end()
	p.setUp()
	begun := m.now()
	for i := range m.opts.Callers {
		p.busy.Go(newCaller(p, fmt.Sprintf("w%d", i), uint64(i)).run)
	}
	if !m.Simulated() {
		p.busy.Go(newCaller(p, "cli", uint64(m.opts.Callers)).runCommands)
	}
	m.inject(plans, begun+minPartDuration)
	loaded := m.now()
	p.end()
	m.heal()
	p.check(begun, loaded)
}

// end stops the callers and waits for them.
func (p *part) end() {
	p.mu.Lock()
	select {
	case <-p.stop:
	default:
		close(p.stop)
	}
	p.mu.Unlock()
	p.busy.Wait()
}

func (p *part) clientPath(name string) string { return store.ClientPath(p.tenant, name) }
func (p *part) keyset() string                { return store.KeysetPath(p.tenant) }

// name returns the ID of the OAuth client at path.
func (p *part) name(path string) string {
	return p.names[slices.IndexFunc(p.names, func(name string) bool { return p.clientPath(name) == path })]
}

// paths returns the documents that callers read and write.
func (p *part) paths() (out []string) {
	for _, name := range p.names {
		out = append(out, p.clientPath(name))
	}
	return append(out, p.keyset())
}

// saw records the latest observed state of a document.
func (p *part) saw(path string, d histories.Doc) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if d.Revision >= p.known[path].Revision || !d.There {
		p.known[path] = d
	}
}

func (p *part) lastSeen(path string) histories.Doc {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.known[path]
}

// wrong reports a response that is invalid in any state.
func (p *part) wrong(format string, args ...any) {
	p.m.ledger.Findings.Add(load.Wrong, format, args...)
}

// setUp creates the tenant and its first documents, and saves an archive.
func (p *part) setUp() {
	p.m.t.Helper()
	c := newCaller(p, "founder", uint64(p.m.opts.Callers)+1)
	defer c.close()
	c.must(c.createTenant())
	c.must(c.create(p.names[0]))
	c.must(c.create(p.names[1]))
	if firstKeys := c.rotate(); firstKeys != nil {
		c.must(firstKeys)
	}
	ctx, cancel := context.WithTimeout(context.Background(), live.Patience)
	defer cancel()
	if err := c.save(ctx); err != nil {
		p.m.t.Fatalf("save an archive: %v", err)
	}
}

// check runs all checkers. The cluster must be healthy again.
func (p *part) check(begun, loaded time.Duration) {
	p.m.t.Helper()
	m := p.m
	c := newCaller(p, "last", uint64(p.m.opts.Callers)+2)
	defer c.close()
	p.nodes = m.members()
	for _, path := range append(p.paths(), store.TenantPath(p.tenant)) {
		c.read(path, histories.Newest, live.Patience)
	}
	p.ops = m.ledger.Ops()
	m.tally.add(p.ops, begun, loaded)
	m.ledger.Check(m.t, m.view())
	m.tally.open = m.ledger.Unanswered()
	found := append(histories.Order(p.ops), p.checkLinearizable()...)
	for _, f := range found {
		m.t.Error(f)
	}
	if m.tally.violations += len(found) + m.ledger.Findings.Total(); m.t.Failed() {
		m.t.FailNow() // later parts would only repeat the failure
	}
}

// checkLinearizable checks the history of each document, and returns the
// failures.
func (p *part) checkLinearizable() (found []string) {
	byDoc := histories.ByDocument(p.ops)
	var mu sync.Mutex
	var checks sync.WaitGroup
	for _, path := range slices.Sorted(maps.Keys(byDoc)) {
		ops := byDoc[path]
		checks.Go(func() {
			verdict := histories.Linearizable(ops, checkTimeout)
			mu.Lock()
			defer mu.Unlock()
			p.m.tally.verdicts[verdict]++
			if verdict == histories.Explained {
				return
			}
			picture, err := histories.Keep(p.m.failureDir(), fmt.Sprintf("%d %s", p.m.opts.Seed, path), ops, checkTimeout)
			if err != nil {
				picture = err.Error()
			}
			found = append(found, fmt.Sprintf("%s is %s: %d operations, pictured in %s", path, verdict, len(ops), picture))
		})
	}
	checks.Wait()
	return found
}

// checkTimeout limits the linearizability check of one document.
const checkTimeout = 30 * time.Second
