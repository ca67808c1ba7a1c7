package leadership

import (
	"context"
	"sync"

	"github.com/cpctl/cpctl/pkg/store"
)

// Rounds lets concurrent reads share one leadership confirmation, called a round. A read joins only
// a round that starts after the read arrived. The zero value is ready to use.
type Rounds struct {
	mu      sync.Mutex // guards the fields below
	running bool
	next    *round // the round that starts next; nil if no caller waits for one
}

// round is one confirmation. index and err are set when done is closed.
type round struct {
	done  chan struct{}
	index uint64
	err   error
}

// Index joins the next round and returns the result of its call to confirm.
func (c *Rounds) Index(ctx context.Context, confirm func() (uint64, error)) (uint64, error) {
	r := c.Next(confirm)
	select {
	case <-r.done:
		return r.index, r.err
	case <-ctx.Done():
		return 0, store.Errorf(store.CodeUnavailable, "leadership was not confirmed in time")
	}
}

// Next returns the round that begins next.
func (c *Rounds) Next(confirm func() (uint64, error)) *round {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.next == nil {
		c.next = &round{done: make(chan struct{})}
	}
	if !c.running {
		c.running = true
		go c.run(confirm)
	}
	return c.next
}

// Wait blocks until the round ends and returns its error.
func (r *round) Wait() error {
	<-r.done
	return r.err
}

// Waiting reports whether a round is waiting to start.
func (c *Rounds) Waiting() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.next != nil
}

func (c *Rounds) run(confirm func() (uint64, error)) {
	for {
		c.mu.Lock()
		r := c.next
		c.next = nil
		if r == nil {
			c.running = false
			c.mu.Unlock()
			return
		}

		c.mu.Unlock()
		r.index, r.err = confirm()
		close(r.done)
	}
}
