package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/cpctl/cpctl/internal/base/reason"
	"github.com/cpctl/cpctl/internal/base/stall"
	"github.com/cpctl/cpctl/pkg/store"
)

// WithTimeout returns a context that expires after --timeout. The default timeout restarts whenever the
// command makes progress; see [stall.Progress].
func (e *Env) WithTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	limit := e.Flags.Timeout
	if limit <= 0 {
		return context.WithCancel(ctx)
	}
	withTimeout := stall.WithTimeout
	if e.Flags.TimeoutGiven {
		withTimeout = context.WithTimeout
	}
	ctx, cancel := withTimeout(ctx, limit)
	return ctx, func() {
		// Waits and uploads give up slightly early, when no time is left for another request.
		if deadline, _ := ctx.Deadline(); time.Until(deadline) <= min(limit/4, time.Second) {
			e.timedOut = true
		}
		cancel()
	}
}

// errEndsWithRetry is the mark of [EndsWithRetry].
var errEndsWithRetry = errors.New("the hint ends with a retry")

// NamesTimeout marks an error that mentions --timeout itself, so that no second advice is added.
func NamesTimeout(err *store.Error) *store.Error { return mark(err, reason.NamesTimeout) }

// EndsWithRetry marks an error whose hint ends with how to retry under the same request ID. That stays on the
// last line, so the advice about --timeout goes first.
func EndsWithRetry(err *store.Error) *store.Error { return mark(err, errEndsWithRetry) }

// mark returns a copy of err that also matches sentinel. Unlike a wrapper, that survives [store.Error.WithHint].
func mark(err *store.Error, sentinel error) *store.Error {
	marked := store.Errorf(err.Code, "%s%.0w", err.Message, errors.Join(err, sentinel))
	marked.Hint, marked.Fields = err.Hint, err.Fields
	return marked
}

// timeoutError converts the error of a context whose deadline has passed. Typed errors
// are returned unchanged.
func (e *Env) timeoutError(err error) error {
	if errors.As(err, new(*store.Error)) || !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	servers, _ := e.Servers() // already checked before the call
	return NamesTimeout(store.Errorf(store.CodeUnavailable, "no response from %s after %s",
		strings.Join(servers, ", "), e.Flags.Timeout).
		WithHint("see: cpctl cluster status; or increase --timeout"))
}

// withTimeoutHint converts err to its printed form, and names --timeout in the first error that a timeout has caused.
func (e *Env) withTimeoutHint(err error) problem {
	p := problemOf(err)
	if !e.timedOut || !p.Retryable {
		return p
	}
	e.timedOut = false
	hint := fmt.Sprintf("to allow more than %s, increase --timeout", e.Flags.Timeout)
	switch {
	case errors.Is(err, errEndsWithRetry):
		p.Hint = "timed out; " + hint + "\n" + p.Hint
	case !errors.Is(err, reason.NamesTimeout):
		p.Hint = strings.TrimPrefix(p.Hint+"\n"+hint, "\n")
	}
	return p
}

// ReportUnattempted prints the names that a command has skipped because of a timeout, with an optional
// hint. JSON output has one error per name. The result carries only the exit code.
func ReportUnattempted[T any](e *Env, names []T, hint string) error {
	report := func(format string, args ...any) {
		e.ReportError(NamesTimeout(store.Errorf(store.CodeUnavailable, format, args...).WithHint("%s", hint)), false)
	}
	var skipped []string
	for _, name := range names {
		skipped = append(skipped, fmt.Sprint(name))
		if e.wantsJSON() {
			report("%v: not attempted, because --timeout expired", name)
		}
	}
	if !e.wantsJSON() {
		hint = strings.TrimSpace(strings.Join(skipped, " ") + "\n" + hint) // a long message would be shortened
		report("%d of %d not attempted before --timeout expired:", len(names), e.Names)
	}
	return Exit(ExitCode(context.DeadlineExceeded), nil)
}
