package rpc

import (
	"cmp"
	"context"
	"errors"

	"github.com/cpctl/cpctl/internal/base/stall"
	"github.com/cpctl/cpctl/pkg/store"
)

// errInterrupted replaces the diagnosis of a call that its caller has canceled, because no server is to blame.
var errInterrupted = store.Errorf(store.CodeUnavailable, "the request was interrupted")

// contextError is like ctx.Err, but reports a deadline as soon as it has passed. See [deadlinePassed].
func contextError(ctx context.Context) error {
	if !deadlinePassed(ctx) {
		return nil
	}
	return cmp.Or(ctx.Err(), context.DeadlineExceeded)
}

// matchContext makes *err match the error of ctx, if ctx has ended the call. The code stays, and so does the
// text after a timeout. A rejection is left alone, because more time would not have changed it.
func matchContext(ctx context.Context, err *error) {
	e, ok := errors.AsType[*store.Error](*err)
	if !ok || !isTransient(e) {
		return
	}
	switch cause := contextError(ctx); {
	case cause == context.DeadlineExceeded:
		*err = withCause(e, cause)
	case cause != nil && e.Code == store.CodeUnknown:
		*err = store.Errorf(e.Code, "interrupted: %s%.0w", e.Message, cause).WithHint("%s", e.Hint)
	case cause != nil:
		*err = withCause(errInterrupted, cause)
	}
}

// withCause returns a copy of a [*store.Error] that also matches cause. Callers may assert the type, so
// it is not wrapped in another one.
func withCause(err, cause error) error {
	e, ok := errors.AsType[*store.Error](err)
	if !ok || cause == nil {
		return err
	}
	both := store.Errorf(e.Code, "%s%.0w", e.Message, errors.Join(err, cause))
	both.Hint, both.Fields = e.Hint, e.Fields
	return both
}

// deadlinePassed reports whether ctx is done or its deadline has passed. A dial can notice the
// deadline before the context does. Callers use this to prefer an earlier, more useful error to a
// timeout.
func deadlinePassed(ctx context.Context) bool {
	return ctx.Err() != nil || stall.Expired(ctx)
}
