package propose

import "context"

// Mutex is a lock whose waiters can be canceled with a context.
type Mutex chan struct{}

// NewMutex returns an unlocked mutex.
func NewMutex() Mutex { return make(Mutex, 1) }

// Lock acquires the mutex. If ctx is done while it waits, it returns NotProposed(busy).
func (m Mutex) Lock(ctx context.Context, busy string) error {
	if ctx.Err() != nil {
		return NotProposed(CallerGone)
	}
	select {
	case m <- struct{}{}:
		return nil
	case <-ctx.Done():
		return NotProposed(busy)
	}
}

// Unlock releases the mutex.
func (m Mutex) Unlock() { <-m }
