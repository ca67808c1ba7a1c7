package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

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

// timeoutError converts the error of a context whose deadline has passed. Typed errors
// are returned unchanged.
func (e *Env) timeoutError(err error) error {
	var typed *store.Error
	if errors.As(err, &typed) || !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	servers, _ := e.Servers() // already checked before the call
	return store.Errorf(store.CodeUnavailable, "no response from %s after %s",
		strings.Join(servers, ", "), e.Flags.Timeout).
		WithHint("see: cpctl cluster status; or increase --timeout")
}

// withTimeoutHint names --timeout in the first error that a timeout has caused.
func (e *Env) withTimeoutHint(p problem) problem {
	if !e.timedOut || !p.Retryable {
		return p
	}
	e.timedOut = false
	hint := fmt.Sprintf("to allow more than %s, increase --timeout", e.Flags.Timeout)
	switch {
	case strings.Contains(p.Hint, "--request-id"): // the command that retries stays on the last line
		p.Hint = "timed out; " + hint + "\n" + p.Hint
	case !strings.Contains(p.Message+p.Hint, "--timeout"):
		p.Hint = strings.TrimPrefix(p.Hint+"\n"+hint, "\n")
	}
	return p
}

// ReportUnattempted prints the names that a command has skipped because of a timeout, with an optional
// hint. JSON output has one error per name. The result carries only the exit code.
func ReportUnattempted[T any](e *Env, names []T, hint string) error {
	var skipped []string
	for _, name := range names {
		skipped = append(skipped, fmt.Sprint(name))
		if e.wantsJSON() {
			e.ReportError(store.Errorf(store.CodeUnavailable, "%v: not attempted, because --timeout expired", name).WithHint("%s", hint), false)
		}
	}
	if !e.wantsJSON() {
		hint = strings.TrimSpace(strings.Join(skipped, " ") + "\n" + hint) // a long message would be shortened
		e.ReportError(store.Errorf(store.CodeUnavailable, "%d of %d not attempted before --timeout expired:", len(names), e.Names).WithHint("%s", hint), false)
	}
	return Exit(ExitCode(context.DeadlineExceeded), nil)
}
