package monitor

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"
)

// Requests counts the calls that a node has answered, by method and code.
type Requests struct {
	mu    sync.Mutex
	calls map[call]total
}

type call struct{ method, code string }

type total struct {
	count uint64
	took  time.Duration
}

// Observe counts a call. There are as many pairs of methods and codes as the program knows.
func (r *Requests) Observe(method, code string, took time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.calls == nil {
		r.calls = map[call]total{}
	}
	t := r.calls[call{method, code}]
	r.calls[call{method, code}] = total{t.count + 1, t.took + took}
}

// write writes the totals in the order of their names.
func (r *Requests) write(f families) {
	r.mu.Lock()
	calls := maps.Clone(r.calls)
	r.mu.Unlock()

	sample := f.summary("request_duration_seconds", "Calls that this node has answered, by method and by code of the error.")
	for _, c := range slices.SortedFunc(maps.Keys(calls), func(a, b call) int {
		return cmp.Or(cmp.Compare(a.method, b.method), cmp.Compare(a.code, b.code))
	}) {
		sample(calls[c], "method", c.method, "code", c.code)
	}
}
