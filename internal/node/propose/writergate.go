package propose

import (
	"context"
	"slices"
	"sync"
)

// WriterGate admits concurrent writers until a restore closes it for exclusive access to the state.
// All waits can be canceled with a context. The zero value is open.
type WriterGate struct {
	mu     sync.Mutex    // guards the fields below
	inside int           // number of writers that have entered and not yet left
	shut   chan struct{} // nil while the gate is open; closed when the gate reopens
	empty  chan struct{} // closed when the last writer leaves; nil if there is no waiter

	// reserved maps each key that a writer holds to a channel that is closed on release.
	reserved map[string]chan struct{}

	// shared has the writers of each shared key.
	shared map[string]*sharers
}

// A Claim names what a writer must have to itself, and what it can share.
type Claim struct {
	Exclusive []string // keys that no other writer may claim at the same time
	Shared    []string // keys that no other writer may claim as exclusive at the same time
}

// TenantKey returns the key for a tenant's objects in a [Claim]. Every write that can affect access claims it.
func TenantKey(slug string) string { return "tenant " + slug }

// sharers are the writers that share a key.
type sharers struct {
	count int
	gone  chan struct{} // closed when the last one leaves
}

// lockOpen waits until the gate is open. If it succeeds, the caller holds mu.
func (g *WriterGate) lockOpen(ctx context.Context) error {
	for {
		g.mu.Lock()
		shut := g.shut
		if shut == nil {
			return nil
		}

		g.mu.Unlock()
		select {
		case <-shut:
		case <-ctx.Done():
			return NotProposed("a restore is about to replace the state")
		}
	}
}

// enter waits until the gate is open. If it succeeds, the caller must call leave.
func (g *WriterGate) enter(ctx context.Context) error {
	if err := g.lockOpen(ctx); err != nil {
		return err
	}
	defer g.mu.Unlock()
	g.inside++
	return nil
}

func (g *WriterGate) leave() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.inside--
	if g.inside == 0 && g.empty != nil {
		close(g.empty)
		g.empty = nil
	}
}

// Pass enters the gate, reserves the keys of a claim and calls propose. Calls whose claims conflict run one
// at a time, so propose can validate its command against a state in which all conflicting commands
// have been applied.
//
// The writer stays in the gate and its keys stay reserved until Raft resolves the command, even if ctx is
// canceled. For that, propose must return the outcome of its last [Proposer.Propose]. If the claim has
// exclusive keys, propose may commit several commands, so the context that it gets is never canceled.
// The wait is bounded, because Raft resolves every proposal, at the latest when this node loses leadership.
func (g *WriterGate) Pass(ctx context.Context, claim Claim, propose func(context.Context) Outcome) (outcome Outcome) {
	if err := g.enter(ctx); err != nil {
		return Outcome{Err: err}
	}
	defer func() { outcome.WhenResolved(g.leave) }()

	for released := g.reserve(claim); released != nil; released = g.reserve(claim) {
		select {
		case <-released:
		case <-ctx.Done():
			return Outcome{Err: NotProposed(CallerGone)}
		}
	}
	defer func() { outcome.WhenResolved(func() { g.release(claim) }) }()
	if len(claim.Exclusive) == 0 {
		return propose(ctx)
	}

	// The reservation keeps further writers out, so a steady stream of them cannot prolong this wait.
	for _, gone := range g.sharersOf(claim.Exclusive) {
		select {
		case <-gone:
		case <-ctx.Done():
		}
	}
	if ctx.Err() != nil {
		return Outcome{Err: NotProposed(CallerGone)}
	}
	return propose(context.WithoutCancel(ctx))
}

// reserve reserves all keys and returns nil. If another writer has any of them as exclusive, it reserves none
// and returns a channel that is closed when that key is released.
func (g *WriterGate) reserve(claim Claim) (released <-chan struct{}) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, key := range slices.Concat(claim.Exclusive, claim.Shared) {
		if held := g.reserved[key]; held != nil {
			return held
		}
	}

	if g.reserved == nil {
		g.reserved, g.shared = map[string]chan struct{}{}, map[string]*sharers{}
	}
	held := make(chan struct{})
	for _, key := range claim.Exclusive {
		g.reserved[key] = held
	}
	for _, key := range claim.Shared {
		if g.shared[key] == nil {
			g.shared[key] = &sharers{gone: make(chan struct{})}
		}
		g.shared[key].count++
	}
	return nil
}

// sharersOf returns the channels that are closed when the writers who share the keys have left.
func (g *WriterGate) sharersOf(keys []string) (gone []<-chan struct{}) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, key := range keys {
		if s := g.shared[key]; s != nil {
			gone = append(gone, s.gone)
		}
	}
	return gone
}

// release frees the keys of one successful call of reserve.
func (g *WriterGate) release(claim Claim) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(claim.Exclusive) > 0 {
		close(g.reserved[claim.Exclusive[0]])
	}
	for _, key := range claim.Exclusive {
		delete(g.reserved, key)
	}
	for _, key := range claim.Shared {
		s := g.shared[key]
		if s.count--; s.count == 0 {
			close(s.gone)
			delete(g.shared, key)
		}
	}
}

// Close shuts the gate and returns when no writer is inside. If it succeeds, the caller must call Open, but
// not while a command of its own is in flight; see [Outcome.WhenResolved].
func (g *WriterGate) Close(ctx context.Context) error {
	if err := g.lockOpen(ctx); err != nil {
		return err
	}
	g.shut = make(chan struct{})
	if g.inside == 0 {
		g.mu.Unlock()
		return nil
	}

	empty := make(chan struct{})
	g.empty = empty
	g.mu.Unlock()

	select {
	case <-empty:
		return nil
	case <-ctx.Done():
		g.Open()
		return NotProposed("timed out waiting for other writes to finish")
	}
}

// Open lets writers in again.
func (g *WriterGate) Open() {
	g.mu.Lock()
	defer g.mu.Unlock()
	close(g.shut)
	g.shut = nil
	g.empty = nil
}
