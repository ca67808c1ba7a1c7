package load

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
)

// Writer is one client, which sends writes sequentially.
type Writer struct {
	Name   string
	Client Client // closed at the end if it is an io.Closer

	// Next returns the nth request, counting from 0, or nil to stop the writer.
	Next func(n int) *mutation.Request

	// Accepts lists the expected errors. Any other error fails the test and stops
	// the writer.
	Accepts []error

	Pace time.Duration // minimum interval between the starts of two writes
	Wait time.Duration // timeout of a write; the default is twice live.Patience

	// Only, if set, is the single node that Client uses. Writes that the node reports as published
	// are then checked against its files. Do not set it if documents may be deleted.
	Only *live.Node

	// Told is called after each write with the response, or nil after an error,
	// and the latency.
	Told func(a *mutation.Answer, took time.Duration)
}

// Refusals are the errors that concurrent writes can cause for each other.
var Refusals = []error{store.ErrExists, store.ErrNotFound, store.ErrConflict, store.ErrRefused}

// Writers send writes concurrently until they are stopped, even while nodes are
// killed. Their ledger records the responses.
type Writers struct {
	*Ledger

	t    testing.TB
	ctx  context.Context // canceled to stop new writes
	stop context.CancelFunc
	call context.Context // canceled to abort writes in flight
	drop context.CancelFunc
	busy sync.WaitGroup
	gate sync.RWMutex // read-locked during each write

	failed  chan struct{} // closed when a writer has failed
	failing sync.Once
	failure string // the first failure, valid once failed is closed
}

// NewWriters returns an empty group of writers, which is stopped when the test
// ends.
func NewWriters(t testing.TB, l *Ledger) *Writers {
	w := &Writers{Ledger: l, t: t, failed: make(chan struct{})}
	w.ctx, w.stop = context.WithCancel(context.Background())
	w.call, w.drop = context.WithCancel(context.Background())
	t.Cleanup(func() {
		w.stop()
		w.drop()
		w.busy.Wait()
	})
	return w
}

// Go starts a writer.
func (w *Writers) Go(k Writer) {
	w.busy.Go(func() {
		if c, ok := k.Client.(io.Closer); ok {
			defer c.Close()
		}
		for n := 0; ; n++ {
			next := time.After(k.Pace)
			if !w.writeNext(k, n) {
				return
			}
			select {
			case <-next:
			case <-w.ctx.Done():
			}
		}
	})
}

// writeNext sends one write, and reports whether the writer should continue.
func (w *Writers) writeNext(k Writer, n int) bool {
	w.gate.RLock()
	defer w.gate.RUnlock()
	if w.ctx.Err() != nil {
		return false
	}
	req := k.Next(n)
	if req == nil {
		return false
	}

	began := time.Now()
	a, err := w.Do(k, req)
	if w.call.Err() != nil {
		return false
	}
	if k.Told != nil {
		k.Told(a, time.Since(began))
	}
	if err == nil && k.Only != nil && a.Published {
		err = checkPublished(k.Only, RefOf(req), a)
	}
	if err != nil && !accepted(err, k.Accepts) {
		w.fail(fmt.Sprintf("%s: %s of %s: %v", k.Name, req.Op, RefOf(req), err))
		return false
	}
	return true
}

func (w *Writers) fail(failure string) {
	w.t.Error(failure)
	w.failing.Do(func() {
		w.failure = failure
		close(w.failed)
	})
}

// Failed returns a channel that is closed when a writer has failed.
func (w *Writers) Failed() <-chan struct{} { return w.failed }

// Do sends one write for a writer. The response is recorded even if the writers
// have been stopped meanwhile.
func (w *Writers) Do(k Writer, req *mutation.Request) (*mutation.Answer, error) {
	wait := k.Wait
	if wait == 0 {
		wait = 2 * live.Patience
	}
	ctx, cancel := context.WithTimeout(w.call, wait)
	defer cancel()
	return w.Send(ctx, k.Client, w.Begin(k.Name, req))
}

func accepted(err error, classes []error) bool {
	for _, class := range classes {
		if hasClass(err, class) {
			return true
		}
	}
	return false
}

// checkPublished checks that a node's file has at least the revision in the
// response. This must hold even if the node has since been killed.
func checkPublished(n *live.Node, ref store.Ref, a *mutation.Answer) error {
	file := filepath.Join(n.Data(), ref.Path())
	b, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) { // data/ may have been exchanged just now
		b, err = os.ReadFile(file)
	}
	var d struct {
		Revision uint64 `json:"revision"`
	}
	if err == nil {
		err = json.Unmarshal(b, &d)
	}
	if err == nil && d.Revision < a.Revision {
		err = fmt.Errorf("is at revision %d", d.Revision)
	}
	if err != nil {
		return fmt.Errorf("node %s said that %s shows revision %d: %w", n.Name, file, a.Revision, err)
	}
	return nil
}

// Beside runs do in the background. Pause, Wait and Stop wait for it as they do for a write.
func (w *Writers) Beside(do func(context.Context)) {
	w.busy.Go(func() {
		w.gate.RLock()
		defer w.gate.RUnlock()
		do(w.call)
	})
}

// Pause waits for the writes in flight, and blocks new ones until resume is
// called.
func (w *Writers) Pause() (resume func()) {
	w.gate.Lock()
	return w.gate.Unlock
}

// Wait waits until every writer has run out of requests or failed.
func (w *Writers) Wait() { w.busy.Wait() }

// Stop stops the writers and waits for the writes in flight.
func (w *Writers) Stop() {
	w.stop()
	w.busy.Wait()
}

// More waits until n more writes have been acknowledged. It ends the test if a
// writer has failed.
func (w *Writers) More(t testing.TB, n int) {
	t.Helper()
	from, _ := w.Acknowledged()
	poll.Until(t, live.Patience, fmt.Sprintf("%d more changes are acknowledged", n), func() bool {
		select {
		case <-w.failed:
			t.Fatalf("after %d changes: %s", from, w.failure)
		default:
		}
		count, _ := w.Acknowledged()
		return count >= from+n
	})
}
