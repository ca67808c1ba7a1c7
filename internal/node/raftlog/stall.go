package raftlog

import (
	"sync"
	"time"
)

// appending tracks pending appends in order to detect a stalled disk.
type appending struct {
	mu    sync.Mutex
	count int       // appends in progress
	since time.Time // start of the oldest append, or the last completion if that is later
}

func (a *appending) begin() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.count == 0 {
		a.since = time.Now()
	}
	a.count++
}

func (a *appending) end() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.count--
	a.since = time.Now()
}

// Standstill returns how long appends have been pending without any of them completing, or 0 if
// none is pending.
func (s *Store) Standstill() time.Duration {
	s.appending.mu.Lock()
	defer s.appending.mu.Unlock()
	if s.appending.count == 0 {
		return 0
	}
	return time.Since(s.appending.since)
}
