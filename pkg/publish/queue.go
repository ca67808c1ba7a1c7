package publish

import (
	"context"
	"fmt"
	"slices"

	"github.com/cpctl/cpctl/internal/base/loop"
	"github.com/cpctl/cpctl/pkg/store"
)

// batch is a unit of publishing work: the newest image, and the paths at which the files may differ
// from it.
type batch struct {
	img   *store.Image // nil if the log index has advanced but no document has changed
	idle  uint64       // highest index passed to Idle
	paths map[string]struct{}
	whole bool // replace all of data/ instead of individual files
	large bool // a change in the batch has so many paths that it is worth replacing a directory; see isLarge
}

func (b *batch) empty() bool { return b.img == nil && b.idle == 0 }

func (b *batch) add(paths ...string) {
	if b.paths == nil {
		b.paths = make(map[string]struct{}, len(paths))
	}
	for _, p := range paths {
		b.paths[p] = struct{}{}
	}
}

// setImage sets the image, unless the batch has a newer one.
func (b *batch) setImage(img *store.Image) {
	if b.img == nil || img.Index >= b.img.Index {
		b.img = img
	}
}

// Publish queues an image that differs from the previous one at the given paths, and returns without
// waiting for the files. Images that arrive while files are being written are coalesced, so that each
// path is written once, with its newest content.
func (p *Publisher) Publish(img *store.Image, changed []string) {
	p.enqueue(func(b *batch) {
		b.setImage(img)
		b.add(changed...)
		b.large = b.large || isLarge(len(changed), img)
	})
}

// Replace queues an image without a list of the paths that changed since the previous image, as after
// installing a Raft snapshot. All files are written to a new directory, which is then swapped with
// data/.
func (p *Publisher) Replace(img *store.Image) {
	p.enqueue(func(b *batch) {
		b.setImage(img)
		b.whole = true
	})
}

// Idle notifies the publisher that the node has applied the log up to index, and that all resulting
// file changes have already been queued.
func (p *Publisher) Idle(index uint64) {
	p.enqueue(func(b *batch) { b.idle = max(b.idle, index) })
}

// enqueue calls change on the queued batch and wakes the publishing goroutine.
func (p *Publisher) enqueue(change func(*batch)) {
	p.mu.Lock()
	if p.withdrawn == nil { // publish nothing between Withdraw and Readmit
		change(&p.queue)
	}
	p.mu.Unlock()
	p.wakeUp()
}

// wakeUp wakes the publishing goroutine.
func (p *Publisher) wakeUp() { loop.Wake(p.wake) }

// takeQueue returns the queue and empties it. Changes that follow a pending Readmit stay in the queue,
// because the readmitted image would overwrite them.
func (p *Publisher) takeQueue() batch {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.readmitted != nil {
		return batch{}
	}
	b := p.queue
	p.queue = batch{}
	return b
}

// waiter is a pending call to [Publisher.Wait].
type waiter struct {
	index uint64
	done  chan error // buffered, capacity 1
}

// Wait blocks until the files are verified and include the log entry at index. The error has
// CodeUnavailable if the files cannot currently be written.
func (p *Publisher) Wait(ctx context.Context, index uint64) error {
	p.mu.Lock()
	if answered, err := p.waitResult(index); answered {
		p.mu.Unlock()
		return err
	}

	w := &waiter{index, make(chan error, 1)}
	p.waiters = append(p.waiters, w)
	p.mu.Unlock()
	select {
	case err := <-w.done:
		return err
	case <-ctx.Done():
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	p.waiters = slices.DeleteFunc(p.waiters, func(o *waiter) bool { return o == w })
	if !p.started {
		return fmt.Errorf("the publisher has not been started: %w", ctx.Err())
	}
	return ctx.Err()
}

// waitResult reports whether Wait can return now, and with which error. p.mu must be held.
func (p *Publisher) waitResult(index uint64) (bool, error) {
	switch {
	case p.status.Ready && p.status.PublishedIndex >= index:
		return true, nil
	case p.ended:
		return true, store.Errorf(store.CodeUnavailable, "the node is stopping")
	case p.status.Reason == ReasonDrift:
		return true, store.Errorf(store.CodeUnavailable, "publishing is suspended: %s", p.status.Err)
	case p.status.Degraded:
		return true, store.Errorf(store.CodeUnavailable, "files cannot be written: %s", p.status.Err)
	}

	return false, nil
}

// updateStatus calls change on the status and releases the Wait calls that can now return.
func (p *Publisher) updateStatus(change func(*Status)) {
	p.mu.Lock()
	defer p.mu.Unlock()

	change(&p.status)
	if p.withdrawn != nil { // this overrides every other status
		p.status = Status{Degraded: true, Reason: ReasonDrift, Err: *p.withdrawn}
	}
	p.waiters = slices.DeleteFunc(p.waiters, func(w *waiter) bool {
		answered, err := p.waitResult(w.index)
		if answered {
			w.done <- err
		}
		return answered
	})
}
