// Package growth checks how the work of a function grows with its input. It measures
// allocated bytes, which do not depend on the load of the machine as time does. The
// counter is global, so tests that use the package must not call t.Parallel.
package growth

import (
	"runtime"
	"testing"
)

// Allocated returns the number of bytes that the process allocates while f runs.
func Allocated(f func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

// WantLinear fails the test if an input of size 4n allocates more than 8 times as much as
// one of size n. Quadratic growth would make it 16 times. prepare builds the input and
// returns the function to measure.
func WantLinear(t testing.TB, n int, prepare func(n int) func()) {
	t.Helper()
	const noise = 256 << 10 // bytes; covers caches and pools that are filled on first use
	small, large := Allocated(prepare(n)), Allocated(prepare(4*n))
	if large > 8*small+noise {
		t.Errorf("size %d allocates %d bytes and size %d allocates %d: growth is not linear", n, small, 4*n, large)
	}
}
