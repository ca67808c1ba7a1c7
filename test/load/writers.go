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

// Writer is one client, which makes one change after the other.
type Writer struct {
	Name   string
	Client Client // is closed at the end, if it can be

	// Next is the nth change, beginning with 0. The writer ends with a nil.
	Next func(n int) *mutation.Request

	// Accepts are classes of errors that are no fault of the cluster. Any other error
	// fails the test and ends the writer.
	Accepts []error

	Pace time.Duration // least time between the beginnings of two changes
	Wait time.Duration // longest time for an answer; 0 is twice live.Patience

	// Only is the node that the client asks, if it knows no other and nobody deletes
	// anything. What that node says is published has to be in its files.
	Only *live.Node

	// Told is called after every answer, with the time that it took. The answer is nil if
	// it was an error.
	Told func(a *mutation.Answer, took time.Duration)
}

// Refusals are the answers to changes that meet others on their way.
var Refusals = []error{store.ErrExists, store.ErrNotFound, store.ErrConflict, store.ErrRefused}

// Writers change documents at the same time until they are stopped, also while nodes are
// killed. Their ledger has what they were told.
type Writers struct {
	*Ledger

	t    testing.TB
	ctx  context.Context // of new changes
	stop context.CancelFunc
	call context.Context // of changes that are under way
	drop context.CancelFunc
	busy sync.WaitGroup
	gate sync.RWMutex // held by a writer for reading while it writes

	failed  chan struct{} // closed when a writer has ended with a failure
	failing sync.Once
	failure string // the first one, once failed is closed
}

// NewWriters begins without a writer. They end with the test.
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
			if !w.turn(k, n) {
				return
			}
			select {
			case <-next:
			case <-w.ctx.Done():
			}
		}
	})
}

// turn makes one change, and tells whether the writer goes on.
func (w *Writers) turn(k Writer, n int) bool {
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
		err = shows(k.Only, RefOf(req), a)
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

// Failed is closed when a writer has ended with a failure.
func (w *Writers) Failed() <-chan struct{} { return w.failed }

// Do makes one change for a writer. Every answer counts, also one that comes after the
// writers were stopped.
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
		if errors.Is(err, class) {
			return true
		}
	}
	return false
}

// shows checks that a node has in its files what it has just answered; also when it was
// killed since, and whatever it is doing now.
func shows(n *live.Node, ref store.Ref, a *mutation.Answer) error {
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

// Beside runs something that writes, too, beside the writers.
func (w *Writers) Beside(do func(context.Context)) {
	w.busy.Go(func() {
		w.gate.RLock()
		defer w.gate.RUnlock()
		do(w.call)
	})
}

// Pause waits for the changes under way, and holds all others until resume is called.
func (w *Writers) Pause() (resume func()) {
	w.gate.Lock()
	return w.gate.Unlock
}

// Wait waits until every writer has ended by itself.
func (w *Writers) Wait() { w.busy.Wait() }

// Stop stops the writers, and waits for the answers to what they have asked.
func (w *Writers) Stop() {
	w.stop()
	w.busy.Wait()
}

// More waits until so many more changes were acknowledged. A writer that has failed ends
// the test: the others may fail as well.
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
