package zitadel

import (
	"context"
	"sync"
	"time"
)

// Store holds logins in progress, authorization codes and tokens, for example in a database or in
// Redis. All replicas of a provider must share it. Keys are hashes, so they do not reveal tokens.
type Store interface {
	// Put stores a value that expires at the given time.
	Put(ctx context.Context, key string, value []byte, until time.Time) error
	// Get returns a value, or nil if there is none.
	Get(ctx context.Context, key string) ([]byte, error)
	// Take atomically returns and deletes a value. Only one of several concurrent callers may get it,
	// because codes are single-use.
	Take(ctx context.Context, key string) ([]byte, error)
}

// Memory is an in-memory [Store] for a single process. After a restart, all users must log in again.
type Memory struct {
	mu     sync.Mutex
	values map[string]memoryValue
	sweep  int // map size at which expired values are next removed
}

type memoryValue struct {
	value []byte
	until time.Time
}

// NewMemory returns an empty store.
func NewMemory() *Memory { return &Memory{values: map[string]memoryValue{}, sweep: 1000} }

// Put implements Store.
func (m *Memory) Put(_ context.Context, key string, value []byte, until time.Time) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.values) >= m.sweep {
		now := time.Now()
		for k, v := range m.values {
			if now.After(v.until) {
				delete(m.values, k)
			}
		}
		m.sweep = max(1000, 2*len(m.values))
	}
	m.values[key] = memoryValue{value, until}
	return nil
}

// Get implements Store.
func (m *Memory) Get(_ context.Context, key string) ([]byte, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	v := m.values[key]
	if time.Now().After(v.until) {
		return nil, nil
	}
	return v.value, nil
}

// Take implements Store.
func (m *Memory) Take(_ context.Context, key string) ([]byte, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	v := m.values[key]
	delete(m.values, key)
	if time.Now().After(v.until) {
		return nil, nil
	}
	return v.value, nil
}
