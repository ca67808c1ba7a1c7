package mixture

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/support/histories"
	"github.com/cpctl/cpctl/test/support/load"
)

// save saves an archive for later restores, and records it as a read of every
// document.
func (c *caller) save(ctx context.Context) error {
	n := c.node()
	asked := c.p.m.now()
	a, err := load.Save(ctx, n.Server())
	answered := c.p.m.now()
	if err != nil {
		return err
	}
	for _, path := range c.p.paths() {
		o := c.p.m.ledger.Ask(&histories.Op{Client: c.name, Node: n.Name, Doc: path, Kind: histories.Read})
		if o.Call, o.Return, o.Said, o.Found = asked, answered, histories.NotFound, a.Docs[path]; o.Found.There {
			o.Said, o.Revision, o.Index = histories.Done, a.Revision, a.Index
		}
	}
	c.p.mu.Lock()
	defer c.p.mu.Unlock()
	c.p.archive = a
	return nil
}

// restore restores the latest archive.
func (c *caller) restore(ctx context.Context) {
	c.p.mu.Lock()
	a := c.p.archive
	c.p.mu.Unlock()
	n := c.node()
	w := c.p.m.ledger.BeginRestore(c.name, a)
	w.Op.Node = n.Name
	_, _ = c.p.m.ledger.Send(ctx, load.Restorer{Client: c.conn(n), Archive: a}, w) // the ledger records the outcome
}

// restoreUnderLoad usually saves a new archive, and restores the latest one
// when the fault ends.
func restoreUnderLoad(m *Mixture, p plan) (string, func()) {
	c := newCaller(m.current, fmt.Sprintf("restorer at %.1fs", p.at.Seconds()), 1<<16|p.pick.Uint64N(1<<16))
	saves := p.pick.IntN(4) > 0
	done := make(chan struct{})
	var begin sync.Once
	m.current.busy.Go(func() {
		defer c.close()
		if saves {
			ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
			_ = c.save(ctx) // on failure, an older archive is restored
			cancel()
		}
		select {
		case <-done:
		case <-c.p.stop: // a test that has failed never ends the fault, but waits for this goroutine
		}
		ctx, cancel := context.WithTimeout(context.Background(), restoreTimeout)
		defer cancel()
		c.restore(ctx)
	})
	return "of an archive of now or before", func() { begin.Do(func() { close(done) }) }
}

// leaveBehind kills a follower and writes until the log has been compacted past
// it, so that it needs a snapshot to catch up.
func leaveBehind(m *Mixture, p plan) (string, func()) {
	n := m.follower(p.pick)
	what, back := m.killed(n)
	if what == "" {
		return "", nil
	}
	var flood sync.WaitGroup
	var mu sync.Mutex
	left := m.opts.TrailingLogs*6/5 + 16 // more entries than the log keeps after a snapshot
	for i := range live.FewCallers {
		c := newCaller(m.current, fmt.Sprintf("flood%d at %.1fs", i, p.at.Seconds()), 1<<17|p.pick.Uint64N(1<<16))
		flood.Go(func() {
			defer c.close()
			name := fmt.Sprintf("flood-%d-%d", i, c.rng.Uint32())
			a := c.create(name)
			for deadline := time.Now().Add(p.lasts + 10*time.Second); time.Now().Before(deadline); {
				if c.send(a, c.patience()); a.Op.Said == histories.Unknown || a.Op.Said == histories.Unavailable && a.Op.Kind == histories.Create {
					continue
				}
				mu.Lock()
				left--
				enough := left <= 0
				mu.Unlock()
				if enough || !c.pause(time.Millisecond) {
					return
				}
				a = c.update(name, c.value(), 0)
			}
		})
	}
	m.current.busy.Go(flood.Wait)
	return what + ", which is left behind", func() {
		flood.Wait()
		back()
	}
}
