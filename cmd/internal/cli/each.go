package cli

import (
	"cmp"
	"context"
	"fmt"

	"github.com/cpctl/cpctl/cmd/internal/cli/console"
	"github.com/cpctl/cpctl/internal/base/stall"
	"github.com/cpctl/cpctl/pkg/store"
)

// Each calls work for every name, printing errors and continuing until ctx expires. A completed name
// counts as progress. The returned error has the exit code of the first failure.
func Each[T any](ctx context.Context, e *Env, names []T, work func(T) error) error {
	e.Names = len(names)
	if len(names) == 1 {
		return work(names[0])
	}

	first := 0
	usageErrors := map[string]bool{} // a mistake such as a missing tenant applies to every name
	for i, name := range names {
		err := work(name)
		if err != nil && ctx.Err() == context.Canceled { // the caller reports the interrupt
			return fmt.Errorf("%v: %w", name, err)
		}
		if err == nil {
			e.FoundTarget()
		}
		unanswered := err != nil && problemOf(err).Retryable
		if !unanswered {
			stall.Progress(ctx)
		}
		expired := stall.Expired(ctx)
		if expired && unanswered {
			e.timedOut = true
			err = fmt.Errorf("%v: %w", name, e.timeoutError(err))
		}

		isRepeat := false
		if plain, ok := err.(*store.Error); ok && plain.Code == console.CodeUsage { // a wrapper may add details
			isRepeat = usageErrors[err.Error()]
			usageErrors[err.Error()] = true
		}
		if err != nil && !isRepeat && !e.StoppedByReader(err) {
			e.ReportError(err, false)
			first = cmp.Or(first, ExitCode(err))
		}
		if rest := names[i+1:]; expired && len(rest) > 0 {
			first = cmp.Or(first, ExitCode(ReportUnattempted(e, rest, "")))
			break
		}
	}

	if first != 0 {
		return Exit(first, nil)
	}

	return nil
}
