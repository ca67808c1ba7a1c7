package propose

import (
	"context"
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
}

// Enter waits until the gate is open. If it succeeds, the caller must call Leave.
func (g *WriterGate) Enter(ctx context.Context) error {
	for {
		g.mu.Lock()
		shut := g.shut
		if shut == nil {
			g.inside++
			g.mu.Unlock()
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

// Leave releases the gate after a successful Enter.
func (g *WriterGate) Leave() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.inside--
	if g.inside == 0 && g.empty != nil {
		close(g.empty)
		g.empty = nil
	}
}

// Pass enters the gate, reserves the given keys and calls propose. Calls that share a key run one
// at a time, so propose can validate its command against a state in which all conflicting commands
// have been applied.
//
// If keys is not empty, the context passed to propose is never canceled. Otherwise the keys could
// be released while the command is still in flight. The wait is bounded, because Raft resolves
// every proposal, at the latest when this node loses leadership.
func (g *WriterGate) Pass(ctx context.Context, keys []string, propose func(context.Context) Outcome) Outcome {
	if err := g.Enter(ctx); err != nil {
		return Outcome{Err: err}
	}
	defer g.Leave()
	if len(keys) == 0 {
		return propose(ctx)
	}

	for {
		if ctx.Err() != nil {
			return Outcome{Err: NotProposed(CallerGone)}
		}
		released := g.reserve(keys)
		if released == nil {
			break
		}
		select {
		case <-released:
		case <-ctx.Done():
		}
	}
	defer g.release(keys)
	return propose(context.WithoutCancel(ctx))
}

// reserve reserves all keys and returns nil. If any key is already reserved, it reserves none and
// returns a channel that is closed when that key is released.
func (g *WriterGate) reserve(keys []string) (released <-chan struct{}) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, key := range keys {
		if held := g.reserved[key]; held != nil {
			return held
		}
	}

	if g.reserved == nil {
		g.reserved = map[string]chan struct{}{}
	}
	held := make(chan struct{})
	for _, key := range keys {
		g.reserved[key] = held
	}
	return nil
}

// release frees the keys of one successful call of reserve.
func (g *WriterGate) release(keys []string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	close(g.reserved[keys[0]])
	for _, key := range keys {
		delete(g.reserved, key)
	}
}

// Close shuts the gate and returns when no writer is inside. Only one caller at a time
// may close it.
func (g *WriterGate) Close(ctx context.Context) error {
	g.mu.Lock()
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
