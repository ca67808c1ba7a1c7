// Package stall provides a timeout that restarts whenever the work makes progress.
//
// The timeout travels in a context, so that the code that completes a step, such as reading a page of a
// list, needs no callback. Unlike that of other contexts, its deadline can move. Each request thus tells the
// server how long its caller will wait.
package stall

import (
	"context"
	"sync"
	"time"
)

type timeoutKey struct{}

// timeout is the context that [WithTimeout] returns.
type timeout struct {
	context.Context // canceled by timer, with the cause DeadlineExceeded

	parent context.Context
	limit  time.Duration
	timer  *time.Timer

	mu       sync.Mutex
	deadline time.Time
}

// WithTimeout is like [context.WithTimeout], but [Progress] restarts the limit. If parent has a deadline,
// the limit is fixed.
func WithTimeout(parent context.Context, limit time.Duration) (context.Context, context.CancelFunc) {
	if _, ok := parent.Deadline(); ok {
		return context.WithTimeout(Fixed(parent), limit)
	}
	ctx, cancel := context.WithCancelCause(parent)
	t := &timeout{Context: ctx, parent: parent, limit: limit, deadline: time.Now().Add(limit)}
	t.timer = time.AfterFunc(limit, func() { cancel(context.DeadlineExceeded) })
	return t, func() {
		t.timer.Stop()
		cancel(nil)
	}
}

func (t *timeout) Deadline() (time.Time, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.deadline, true
}

func (t *timeout) Err() error {
	err := t.Context.Err()
	if err != nil && context.Cause(t.Context) == context.DeadlineExceeded {
		return context.DeadlineExceeded
	}
	return err
}

// Value skips the embedded context. Derived contexts would attach to it, and report a timeout as Canceled.
func (t *timeout) Value(key any) any {
	if key == (timeoutKey{}) {
		return t
	}
	return t.parent.Value(key)
}

// Progress restarts the timeout of ctx, if it comes from [WithTimeout] and has not expired. A retry or a
// poll is not progress.
func Progress(ctx context.Context) {
	t, ok := ctx.Value(timeoutKey{}).(*timeout)
	if !ok {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if now := time.Now(); now.Before(t.deadline) && t.timer.Stop() {
		t.deadline = now.Add(t.limit)
		t.timer.Reset(t.limit)
	}
}

// Fixed returns a context for which [Progress] has no effect.
func Fixed(ctx context.Context) context.Context { return context.WithValue(ctx, timeoutKey{}, nil) }

// Restarts reports whether [Progress] can move the deadline of ctx.
func Restarts(ctx context.Context) bool { return ctx.Value(timeoutKey{}) != nil }

// Expired reports whether the deadline of ctx has passed, which ctx.Err may report only a moment later.
func Expired(ctx context.Context) bool {
	deadline, ok := ctx.Deadline()
	return ok && !time.Now().Before(deadline)
}
