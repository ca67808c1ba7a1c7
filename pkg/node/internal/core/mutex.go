package core

import "sync"

// SlowMutex is a mutex that may be held while waiting for the network or a timer. Waiting
// for a [sync.Mutex] stops the clock of [testing/synctest], so tests in simulated time
// would deadlock on one that is held that long. The zero value is unlocked.
type SlowMutex struct {
	once sync.Once
	held chan struct{}
}

// Lock waits until the mutex is available and locks it.
func (m *SlowMutex) Lock() {
	m.once.Do(func() { m.held = make(chan struct{}, 1) })
	m.held <- struct{}{}
}

// Unlock unlocks the mutex.
func (m *SlowMutex) Unlock() { <-m.held }
