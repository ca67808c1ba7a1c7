package provider

import (
	"bytes"
	"context"
	"errors"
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

// Swapper is an optional interface of a [Store]. With it, a refresh token is rotated in one step, so
// that it is not lost if a replica dies, and only one replica can accept a given client assertion.
type Swapper interface {
	// CompareAndSwap atomically stores value if the current value equals old. A nil old means that the
	// key must not exist.
	CompareAndSwap(ctx context.Context, key string, old, value []byte, until time.Time) (swapped bool, err error)
}

// Volatile is an optional interface of a [Store] that can start empty again, as [Memory] does in a restart. Such a
// store forgets which tokens were revoked, and which assertions were used. So the provider treats a stateless token
// as inactive if it was issued with another store, and refuses a single-use JWT that is older than the store.
type Volatile interface {
	// Origin returns a random ID that changes whenever the store starts empty, and the time when it did. The time
	// is zero if it is unknown. [New] calls Origin once.
	Origin() (id string, created time.Time)
}

// swap is [Swapper.CompareAndSwap] for any store. It runs to its end even if the caller disconnects.
func (p *Provider) swap(ctx context.Context, key string, old, value []byte, until time.Time) (bool, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), swapTimeout)
	defer cancel()
	store := p.options.Store

	var swapped bool
	var err error
	switch swapper, ok := store.(Swapper); {
	case ok:
		swapped, err = swapper.CompareAndSwap(ctx, key, old, value, until)
	case old == nil:
		swapped, err = p.putIfAbsent(ctx, key, value, until)
	default:
		swapped, err = takeAndPut(ctx, store, key, old, value, until)
	}
	if err == nil {
		return swapped, nil
	}
	// The write may have succeeded although its response was lost.
	if current, _ := store.Get(ctx, key); bytes.Equal(current, value) {
		return true, nil
	}
	return false, unavailable(ctx, err)
}

const swapTimeout = 10 * time.Second

// putIfAbsent creates a key in a store that is not a [Swapper]. It is atomic only within this process.
func (p *Provider) putIfAbsent(ctx context.Context, key string, value []byte, until time.Time) (bool, error) {
	if _, busy := p.creating.LoadOrStore(key, true); busy {
		return false, nil
	}
	defer p.creating.Delete(key)
	if current, err := p.options.Store.Get(ctx, key); err != nil || current != nil {
		return false, err
	}
	return true, p.options.Store.Put(ctx, key, value, until)
}

// takeAndPut replaces a value in a store that is not a [Swapper]. The value is lost if the process
// dies between the two steps.
func takeAndPut(ctx context.Context, store Store, key string, old, value []byte, until time.Time) (bool, error) {
	current, err := store.Take(ctx, key)
	if err != nil || current == nil {
		return false, err
	}
	if !bytes.Equal(current, old) {
		return false, store.Put(ctx, key, current, until)
	}
	if err := store.Put(ctx, key, value, until); err != nil {
		return false, errors.Join(err, store.Put(ctx, key, old, until))
	}
	return true, nil
}
