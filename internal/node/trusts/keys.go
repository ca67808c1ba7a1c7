package trusts

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"sync"
	"time"

	"github.com/cpctl/cpctl/internal/base/jwks"
	"github.com/cpctl/cpctl/pkg/mutation"
)

const (
	// refetchInterval is the least time between the end of one fetch from an issuer and the next.
	refetchInterval = 5 * time.Second

	// Keys older than freshFor are fetched again before use, so that a withdrawn key stops working.
	// If that fails, they are used until they are usableFor old.
	freshFor  = 5 * time.Minute
	usableFor = 24 * time.Hour

	// A login that waits for a fetch occupies one of a node's few slots for anonymous callers. So at
	// most maxWaiters wait, and only during the first maxWait of the fetch. Other callers retry.
	maxWaiters = 4
	maxWait    = 2 * time.Second
)

var errFetching = errors.New("the issuer has not responded yet")

// keyCache holds the issuers' keys. It fetches them in the background, and only when a login needs
// them.
type keyCache struct {
	spawn   func(func(context.Context))
	fetch   func(context.Context, source) (jwks.Set, error)
	log     *slog.Logger
	waiters chan struct{} // semaphore

	mu      sync.Mutex // guards entries; never held during a fetch
	entries map[source]entry
}

// entry is the cache's state for one source.
type entry struct {
	keys      jwks.Set
	fetchedAt time.Time // of keys

	// The remaining fields describe the latest fetch. running is closed and set to nil when it ends.
	running   chan struct{}
	startedAt time.Time
	endedAt   time.Time
	err       error
}

func newKeyCache(spawn func(func(context.Context)), log *slog.Logger) *keyCache {
	return &keyCache{spawn: spawn, fetch: fetchKeys, log: log, waiters: make(chan struct{}, maxWaiters), entries: map[source]entry{}}
}

// find calls suffices with the keys of a trust's issuer. If suffices returns false, find may fetch
// the keys again and call it a second time.
//
// The result current is false if the keys did not suffice but could not be fetched again so soon.
// The error is not nil if they did not suffice and the issuer is unavailable.
func (c *keyCache) find(ctx context.Context, t *mutation.Trust, suffices func(jwks.Set) bool) (current bool, err error) {
	if t.JWKS != "" {
		keys, err := parseKeys([]byte(t.JWKS))
		if err == nil {
			suffices(keys)
		}
		return true, err
	}

	src := source{issuer: t.Issuer, ca: t.IssuerCA, tokenFile: t.IssuerTokenFile}
	before := c.get(src)
	fresh := time.Since(before.fetchedAt) < freshFor
	if fresh && suffices(before.keys) {
		return true, nil
	}

	c.await(ctx, c.refresh(src))
	after := c.get(src)
	usable := time.Since(after.fetchedAt) < usableFor
	switch {
	case after.fetchedAt.After(before.fetchedAt):
		suffices(after.keys)
		return true, nil
	case after.running != nil && time.Since(after.startedAt) < maxWait: // too early to fall back on old keys
		return false, errFetching
	case !fresh && usable && suffices(after.keys):
		return true, nil
	case after.err == nil && after.running != nil:
		return false, errFetching
	}
	return false, after.err
}

func (c *keyCache) get(src source) entry {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.entries[src]
}

// refresh starts a fetch, unless one is running or has just ended. It returns the entry.
func (c *keyCache) refresh(src source) entry {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.entries[src]
	if e.running != nil || time.Since(e.endedAt) < refetchInterval {
		return e
	}

	maps.DeleteFunc(c.entries, func(_ source, old entry) bool { return time.Since(old.startedAt) > usableFor })
	e.running, e.startedAt = make(chan struct{}), time.Now()
	c.entries[src] = e
	c.spawn(func(ctx context.Context) { c.run(ctx, src, e) })
	return e
}

// run fetches the keys and updates the entry e, which nothing else changes in the meantime.
func (c *keyCache) run(ctx context.Context, src source, e entry) {
	defer close(e.running)
	keys, err := c.fetch(ctx, src)
	if err != nil && e.err == nil {
		c.log.Warn("cannot fetch the keys of a trust's issuer", "issuer", src.issuer, "error", err)
	}

	e.running, e.endedAt, e.err = nil, time.Now(), err
	if err == nil {
		e.keys, e.fetchedAt = keys, e.endedAt
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.entries[src] = e
}

// await waits for the entry's fetch, if there is one, within the limits of maxWaiters and maxWait.
func (c *keyCache) await(ctx context.Context, e entry) {
	if e.running == nil {
		return
	}
	select {
	case c.waiters <- struct{}{}:
		defer func() { <-c.waiters }()
	default:
		return
	}

	select {
	case <-e.running:
	case <-time.After(maxWait - time.Since(e.startedAt)):
	case <-ctx.Done():
	}
}
