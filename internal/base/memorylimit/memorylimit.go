// Package memorylimit tells the garbage collector about the memory limit of a container or systemd unit, and
// warns when a server outgrows it.
//
// The Go runtime does not read that limit, and lets the heap grow to twice its live size. The kernel then kills a
// process whose data would fit. [Set] gives the runtime 90% of the limit, which leaves room for the program's code
// and the kernel. The variable AUTOMEMLIMIT selects another fraction, and GOMEMLIMIT takes precedence over both.
//
// The setting belongs to the whole process, so only the two programs import this package. Other code reads the
// result with debug.SetMemoryLimit(-1).
package memorylimit

import (
	"context"
	"log/slog"
	"math"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

const (
	// commandDelay is longer than most commands take, and too short for a heap to collect much garbage.
	commandDelay = 50 * time.Millisecond
	// checkInterval is the delay between checks. Operators change a limit without a restart, and a process that has
	// outgrown the old one would spend most of its time collecting garbage.
	checkInterval = time.Minute
	// warningDelay is how long the live heap must stay high before a warning, so that a large apply causes none.
	warningDelay = 5 * time.Minute
	// warningInterval is the minimum time between two warnings.
	warningInterval = time.Hour

	// noLimit is the runtime's limit if none is set.
	noLimit = math.MaxInt64
	// fractionVariable is read by package memlimit.
	fractionVariable = "AUTOMEMLIMIT"
)

// Set sets the runtime's memory limit from the process's cgroup. It changes nothing if there is no limit, or if it
// cannot be read, as on macOS and Windows.
func Set() {
	set(memlimit.FromCgroup) // a command prints nothing, and Follow logs the error of a server
}

// SetSoon calls [Set] after a short delay. Reading the limit takes half a millisecond, and longer with many mounts,
// which a short command need not spend.
func SetSoon() { time.AfterFunc(commandDelay, Set) }

func set(cgroupLimit memlimit.Provider) error {
	if os.Getenv(fractionVariable) == "" {
		os.Unsetenv(fractionVariable) // memlimit rejects an empty value
	}
	_, err := memlimit.Set(memlimit.WithProvider(cgroupLimit))
	return err
}

// Follow sets the limit as [Set] does, and returns. In the background, it sets it again every minute until ctx is
// done. It logs the limit whenever that changes, and warns while the live heap stays above half of it.
func Follow(ctx context.Context, log *slog.Logger) {
	follow(ctx, log, memlimit.FromCgroup, liveHeap)
}

func follow(ctx context.Context, log *slog.Logger, cgroupLimit memlimit.Provider, liveHeap func() int64) {
	f := follower{log: log, limit: noLimit}
	check := func() {
		f.logError(set(cgroupLimit))
		f.logLimit(debug.SetMemoryLimit(-1))
		f.checkHeap(liveHeap(), time.Now())
	}
	check()
	go func() {
		ticker := time.NewTicker(checkInterval)
		defer ticker.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-ticker.C:
				check()
			}
		}
	}()
}

// liveHeap returns the bytes that the last garbage collection found in use.
func liveHeap() int64 {
	sample := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(sample)
	return int64(sample[0].Value.Uint64())
}

// follower remembers what [Follow] has logged.
type follower struct {
	log       *slog.Logger
	limit     int64     // in bytes
	failing   bool      // the last attempt to set the limit failed
	highSince time.Time // zero unless the live heap is above half of the limit
	warnedAt  time.Time
}

// logError logs the first of a series of errors. Many systems have no readable cgroup, so the error is a warning
// only if there is evidence of a limit.
func (f *follower) logError(err error) {
	repeated := f.failing
	f.failing = err != nil
	if err == nil || repeated {
		return
	}
	level := slog.LevelDebug
	if f.limit != noLimit || os.Getenv(fractionVariable) != "" {
		level = slog.LevelWarn
	}
	f.log.Log(context.Background(), level, "cannot follow the cgroup's memory limit", "error", err,
		"hint", "AUTOMEMLIMIT must be a fraction, such as 0.5; to give the limit yourself, set GOMEMLIMIT")
}

func (f *follower) logLimit(limit int64) {
	if limit == f.limit {
		return
	}
	f.limit = limit
	if limit == noLimit {
		f.log.Info("the memory limit was removed")
		return
	}
	source := "cgroup"
	if os.Getenv("GOMEMLIMIT") != "" {
		source = "GOMEMLIMIT"
	}
	f.log.Info("following a memory limit", "limit_mib", limit>>20, "source", source)
}

func (f *follower) checkHeap(live int64, now time.Time) {
	if live <= f.limit/2 {
		f.highSince = time.Time{}
		return
	}
	if f.highSince.IsZero() {
		f.highSince = now
	}
	if now.Sub(f.highSince) < warningDelay || now.Sub(f.warnedAt) < warningInterval {
		return
	}
	f.warnedAt = now
	f.log.Warn("memory is low: the live heap fills more than half of the limit",
		"heap_mib", live>>20, "limit_mib", f.limit>>20,
		"hint", "raise the memory limit; see docs/reference/cluster.md#size-of-a-machine")
}
