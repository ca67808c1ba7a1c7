// Package parallel spreads work on a list across all processors.
package parallel

import (
	"cmp"
	"fmt"
	"runtime"
	"runtime/debug"
	"sync"
	"sync/atomic"
)

// Parts splits a list of the given length into consecutive ranges [from, to), calls work for each
// range concurrently, and waits for all calls. It uses one range per processor, but fewer if a range
// would have less than minItems items, because a goroutine would then cost more than it saves.
func Parts(length, minItems int, work func(part, from, to int)) {
	parts := Count(length, minItems)
	var working Group
	for i := range parts {
		working.Go(func() { work(i, length*i/parts, length*(i+1)/parts) })
	}
	working.Wait()
}

// Each calls work for each index of a list, in the ranges of [Parts]. A range stops at its first error.
// Each returns the error with the lowest index, so the result does not depend on the number of processors.
func Each(length, minItems int, work func(i int) error) error {
	errs := make([]error, max(1, length/minItems)) // not Count, because GOMAXPROCS can change at any time
	Parts(length, minItems, func(part, from, to int) {
		for i := from; i < to && errs[part] == nil; i++ {
			errs[part] = work(i)
		}
	})
	return cmp.Or(errs...)
}

// Map returns the result of f for each item, and computes them in the ranges of [Parts].
func Map[T, R any](items []T, minItems int, f func(T) R) []R {
	results := make([]R, len(items))
	Parts(len(items), minItems, func(_, from, to int) {
		for i := from; i < to; i++ {
			results[i] = f(items[i])
		}
	})
	return results
}

// Count returns the number of ranges that [Parts] uses.
func Count(length, minItems int) int {
	return max(1, min(runtime.GOMAXPROCS(0), length/minItems))
}

// Group is like [sync.WaitGroup], but Wait re-raises a panic from any of its goroutines. The panic
// thus reaches the request handler, where it fails one request instead of crashing the process.
type Group struct {
	working sync.WaitGroup
	first   atomic.Pointer[panicked]
}

// panicked is the panic of a goroutine, with its stack.
type panicked struct {
	cause any
	stack []byte
}

func (p *panicked) Error() string { return fmt.Sprintf("%v\n\n%s", p.cause, p.stack) }

// Go calls work in a new goroutine.
func (g *Group) Go(work func()) {
	g.working.Go(func() {
		defer func() {
			if cause := recover(); cause != nil {
				g.first.CompareAndSwap(nil, &panicked{cause, debug.Stack()})
			}
		}()
		work()
	})
}

// Wait waits for all goroutines.
func (g *Group) Wait() {
	g.working.Wait()
	if p := g.first.Load(); p != nil {
		panic(p)
	}
}
