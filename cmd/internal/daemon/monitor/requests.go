package monitor

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"
)

// Requests counts the RPC calls that a node has handled, by method and error code.
type Requests struct {
	mu    sync.Mutex
	calls map[call]total
}

type call struct{ method, code string }

type total struct {
	count uint64
	took  time.Duration
}

// Observe records a call. The map stays small, because the sets of methods and codes are fixed.
func (r *Requests) Observe(method, code string, took time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.calls == nil {
		r.calls = map[call]total{}
	}
	t := r.calls[call{method, code}]
	r.calls[call{method, code}] = total{t.count + 1, t.took + took}
}

// write writes the totals, sorted by method and code.
func (r *Requests) write(f families) {
	r.mu.Lock()
	calls := maps.Clone(r.calls)
	r.mu.Unlock()

	sample := f.summary("request_duration_seconds", "Duration of the calls handled by this node, by method and error code.")
	for _, c := range slices.SortedFunc(maps.Keys(calls), func(a, b call) int {
		return cmp.Or(cmp.Compare(a.method, b.method), cmp.Compare(a.code, b.code))
	}) {
		sample(calls[c], "method", c.method, "code", c.code)
	}
}
