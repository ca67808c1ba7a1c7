package propose

import (
	"sync"
	"time"
)

// InFlight tracks the start times of pending log entries.
type InFlight struct {
	mu    sync.Mutex
	begun map[uint64]time.Time
	next  uint64
}

// Begin records that an entry was submitted to Raft. Call end when Raft has resolved it.
func (f *InFlight) Begin() (end func()) {
	f.mu.Lock()
	defer f.mu.Unlock()

	if f.begun == nil {
		f.begun = map[uint64]time.Time{}
	}
	at := f.next
	f.next++
	f.begun[at] = time.Now()
	return func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		delete(f.begun, at)
	}
}

// Oldest returns the age of the oldest pending entry, or 0 if there is none.
func (f *InFlight) Oldest() (waited time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, begun := range f.begun {
		waited = max(waited, time.Since(begun))
	}
	return waited
}
