package secrethash

import (
	"math"
	"runtime/debug"
	"testing"
)

func TestConcurrency(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(-1))
	for _, c := range []struct {
		name        string
		limit       int64
		cores, want int
	}{
		{name: "no limit", limit: math.MaxInt64, cores: 32, want: 32},
		{name: "one for each 64 MiB", limit: 640 << 20, cores: 32, want: 10},
		{name: "at least four", limit: 128 << 20, cores: 32, want: 4},
		{name: "few cores", limit: 640 << 20, cores: 2, want: 2},
	} {
		debug.SetMemoryLimit(c.limit)
		if got := Concurrency(c.cores); got != c.want {
			t.Errorf("%s: Concurrency(%d) = %d, want %d", c.name, c.cores, got, c.want)
		}
	}
}
