package daemon

import (
	"context"
	"log/slog"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"github.com/cpctl/cpctl/cmd/internal/cli"
)

const (
	idleAllocation = 4 << 20 // a process that allocates fewer bytes between two checks is idle
	idleIntervals  = 10      // consecutive idle checks after which memory is returned
)

// manageMemory returns a server's unused memory and follows its memory limit, in the background until ctx is done.
// The ballast and the number of concurrent hashes depend on that limit, so call it before they are set up.
func manageMemory(ctx context.Context, env *cli.Env, log *slog.Logger, idleCheckInterval time.Duration) {
	go returnMemory(ctx, idleCheckInterval)
	if env.FollowMemoryLimit != nil {
		env.FollowMemoryLimit(ctx, log)
	}
}

// returnMemory runs the garbage collector and returns unused memory to the OS whenever the process
// becomes idle, until ctx is done. Otherwise the runtime would keep the garbage from a burst of load
// for two minutes.
func returnMemory(ctx context.Context, every time.Duration) {
	sample := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}}
	tick := time.NewTicker(every)
	defer tick.Stop()
	allocated, quiet := uint64(0), 0
	for {
		metrics.Read(sample)
		total := sample[0].Value.Uint64()
		quiet++
		if total-allocated > idleAllocation {
			quiet = 0
		}
		allocated = total
		// Collect only once per idle period. After that, the runtime collects every two minutes on its
		// own.
		if quiet == idleIntervals {
			debug.FreeOSMemory()
		}

		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}
