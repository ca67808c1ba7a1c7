package snapshot

import (
	"runtime"
	"sync/atomic"

	"github.com/cpctl/cpctl/internal/base/parallel"
)

// A batch is full when it reaches either limit. At most two batches are in memory: one being
// checked and one being loaded or collected.
const (
	batchItems = 256
	batchBytes = 4 << 20
)

// parallelLoader checks items on all CPUs while the following items are being read, because
// checking dominates the time to read an archive. Items are loaded in their original order, so the
// first error does not depend on the number of CPUs.
type parallelLoader[T any] struct {
	check          func(T)       // called on any goroutine
	load           func(T) error // called on the reader's goroutine
	collected      []T           // the next batch
	collectedBytes int           // size of the next batch
	checking       []T           // the batch that is being checked
	workers        parallel.Group
}

// add queues an item of the given size, and starts checking the batch if it is full.
func (a *parallelLoader[T]) add(item T, size int) error {
	a.collected = append(a.collected, item)
	a.collectedBytes += size
	if len(a.collected) < batchItems && a.collectedBytes < batchBytes {
		return nil
	}
	return a.startBatch()
}

// startBatch starts checking the collected items, and loads the previous batch meanwhile.
func (a *parallelLoader[T]) startBatch() error {
	a.workers.Wait()
	checked := a.checking
	a.collected, a.checking = checked[:0], a.collected
	a.collectedBytes = 0
	items, next := a.checking, new(atomic.Int64)
	for range min(runtime.GOMAXPROCS(0), len(items)) {
		a.workers.Go(func() {
			for i := next.Add(1) - 1; i < int64(len(items)); i = next.Add(1) - 1 {
				a.check(items[i])
			}
		})
	}

	for _, item := range checked {
		if err := a.load(item); err != nil {
			return err
		}
	}
	return nil
}

// finish checks and loads all remaining items.
func (a *parallelLoader[T]) finish() error {
	if err := a.startBatch(); err != nil {
		return err
	}
	return a.startBatch() // an empty batch
}
