package reconcile

import "sync"

// recent is a cache that keeps the most recently used keys. The field most sets its capacity: a
// full cache holds at least that many entries and at most twice as many. It is safe for concurrent
// use.
type recent[K comparable, V any] struct {
	most int

	mu           sync.Mutex // guards the fields below
	newer, older map[K]V
}

// get returns the cached value for key.
func (r *recent[K, V]) get(key K) (value V, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	value, ok = r.newer[key]
	if ok {
		return value, true
	}
	value, ok = r.older[key]
	if ok {
		r.putLocked(key, value)
	}
	return value, ok
}

// put caches a value.
func (r *recent[K, V]) put(key K, value V) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.putLocked(key, value)
}

func (r *recent[K, V]) putLocked(key K, value V) {
	if r.newer == nil || len(r.newer) >= r.most {
		r.older = r.newer
		r.newer = map[K]V{}
	}
	r.newer[key] = value
}
