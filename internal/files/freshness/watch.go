package freshness

import (
	"context"
	"log/slog"
	"time"
)

// DefaultMaxAge is the default --max-age of providers and gates. It outlasts a weekend.
const DefaultMaxAge = 72 * time.Hour

const (
	// watchInterval is the delay between checks of the age.
	watchInterval = time.Minute
	// warnAge is the age from which [Watch] warns, and warnInterval the delay between its warnings.
	warnAge      = 10 * time.Minute
	warnInterval = time.Hour
)

// Watch logs that a server's files are approaching its --max-age, or have passed it, until ctx is done. A maxAge of zero
// means no limit.
func Watch(ctx context.Context, log *slog.Logger, maxAge time.Duration, age func() time.Duration) {
	const hint = "restore the connection to the cluster, or to serve without its revocations, restart with --max-age 0"
	var lastLogged time.Time
	var wasOver bool
	for maxAge > 0 {
		age := age().Round(time.Second)
		isOver := age >= maxAge
		isDue := time.Since(lastLogged) >= warnInterval || isOver != wasOver
		switch {
		case isDue && isOver:
			log.Error("refusing all requests, because the files are older than --max-age", "age", age, "hint", hint)
			lastLogged = time.Now()
		case isDue && age >= warnAge:
			log.Warn("the files are out of date, and all requests will be refused when they reach --max-age",
				"age", age, "remaining", maxAge-age, "hint", hint)
			lastLogged = time.Now()
		}
		wasOver = isOver
		select {
		case <-ctx.Done():
			return
		case <-time.After(watchInterval):
		}
	}
}
