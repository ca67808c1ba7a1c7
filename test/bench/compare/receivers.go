package main

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// receivers is a set of connected mirror streams or etcd watchers.
type receivers struct {
	count    int
	running  sync.WaitGroup
	closing  atomic.Bool
	failed   chan error     // the first error of a receiver
	complete chan time.Time // when the last receiver got the expected document

	mu       sync.Mutex // guards the fields below
	closers  []func() error
	expected string // path of a document
	missing  int    // receivers that do not have it yet
}

func newReceivers(count int) *receivers {
	return &receivers{count: count, failed: make(chan error, 1), complete: make(chan time.Time, 1)}
}

// start adds a receiver, which calls next until it fails. disconnect must make it fail.
func (r *receivers) start(disconnect, next func() error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closers = append(r.closers, disconnect)
	r.running.Go(func() {
		var err error
		for err == nil {
			err = next()
		}
		if r.closing.Load() {
			return
		}
		select {
		case r.failed <- fmt.Errorf("a receiver was disconnected: %w", err):
		default:
		}
	})
}

// received records that one receiver got a document.
func (r *receivers) received(path string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if path != r.expected {
		return
	}
	if r.missing--; r.missing == 0 {
		r.complete <- time.Now()
	}
}

// deliver writes document i, and returns the time from the request until all receivers have it.
func (r *receivers) deliver(ctx context.Context, writer caller, i int) (time.Duration, error) {
	r.mu.Lock()
	r.expected, r.missing = key(i), r.count
	r.mu.Unlock()

	start := time.Now()
	if err := writer.write(ctx, i); err != nil {
		return 0, err
	}
	select {
	case end := <-r.complete:
		return end.Sub(start), nil
	case err := <-r.failed:
		return 0, err
	case <-ctx.Done():
		return 0, fmt.Errorf("not all receivers got %s: %w", key(i), ctx.Err())
	}
}

// close disconnects the receivers. It returns an error if one had failed before, because a
// measurement with fewer receivers is invalid.
func (r *receivers) close() error {
	r.closing.Store(true)
	for _, disconnect := range r.closers {
		disconnect()
	}
	r.running.Wait()
	select {
	case err := <-r.failed:
		return err
	default:
		return nil
	}
}
