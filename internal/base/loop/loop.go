// Package loop provides the waits of retry loops and background loops. Each wait ends when its context is done.
package loop

import (
	"context"
	"iter"
	"time"
)

// Sleep waits for d and returns true, or returns false as soon as ctx is done.
func Sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}

// Every yields once per period until ctx is done, starting after the first period. Unlike with [Sleep], the
// time that the loop's body takes counts toward the period.
func Every(ctx context.Context, period time.Duration) iter.Seq[time.Time] {
	return func(yield func(time.Time) bool) {
		tick := time.NewTicker(period)
		defer tick.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case at := <-tick.C:
				if !yield(at) {
					return
				}
			}
		}
	}
}

// Wake signals the loop that receives from c, which must have capacity 1. It does not block.
func Wake(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default: // a signal is already pending
	}
}
