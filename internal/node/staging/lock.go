package staging

import (
	"context"
	"sync"
	"time"

	"github.com/cpctl/cpctl/internal/node/propose"
	"github.com/cpctl/cpctl/pkg/store"
)

// Caller identifies the request that is using the staging area.
type Caller struct {
	What    string // the operation: "restore", "apply" or "undo"
	Request string // request ID
	Actor   string
	Since   store.Time
}

// Lock lets one request at a time use the staging area.
type Lock struct {
	mu   sync.Mutex // guards the fields below
	by   Caller
	done chan struct{} // closed when the lock is released; nil if it is free
}

// Acquire takes the lock and returns a function that releases it. A retry with the same request ID
// as the holder waits until the holder finishes, so that it can find the holder's result. Any other
// request waits only for the duration patience, in case the holder is aborting, and then fails with
// CodeConflict.
func (l *Lock) Acquire(ctx context.Context, by Caller, patience time.Duration) (release func(), err error) {
	timer := time.NewTimer(patience)
	defer timer.Stop()

	isRetry := false
	for {
		l.mu.Lock()
		if l.done == nil {
			l.by = by
			l.done = make(chan struct{})
			l.mu.Unlock()
			return l.release, nil
		}

		other := l.by
		done := l.done
		l.mu.Unlock()

		tooLong := timer.C
		if other.Request == by.Request {
			isRetry, tooLong = true, nil
		}
		select {
		case <-done:
		case <-tooLong:
			return nil, store.Errorf(store.CodeConflict, "another %s is in progress: request %s by %s, since %s", other.What, other.Request, other.Actor, other.Since).
				WithHint("wait for it to finish, then check the state and try again")
		case <-ctx.Done():
			if isRetry {
				return nil, propose.UnknownOutcome("the " + by.What + " may still be in progress")
			}
			return nil, propose.NotProposed("another " + other.What + " is in progress")
		}
	}
}

func (l *Lock) release() {
	l.mu.Lock()
	defer l.mu.Unlock()
	close(l.done)
	l.done = nil
}

// Idle reports whether the lock is free.
func (l *Lock) Idle() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.done == nil
}
