package provider

import (
	"crypto"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/cpctl/cpctl/pkg/reader"
)

// pruneDelay is the time from a request to the removal of the cached keys that are no longer active.
const pruneDelay = time.Second

// keyCache holds the results of [Options.SigningKey]. Every lookup begins at the published files, so a key
// stops signing when they no longer list it as active, even if it is still cached.
type keyCache struct {
	files *reader.Cache
	fetch func(tenant, kid string) (*reader.SigningKey, error)

	pruneScheduled atomic.Bool

	mu   sync.RWMutex // guards keys, and is not held during a fetch
	keys map[publishedKey]keyLoader
}

// publishedKey identifies a key. The kid is not enough, because an import can reuse it for another key.
type publishedKey struct{ tenant, kid, alg, publicJWK string }

// keyLoader fetches a key at its first call. Concurrent and later calls share the result.
type keyLoader func() (*reader.SigningKey, error)

// active returns the tenant's active key for an algorithm, or its main key if alg is empty.
func (c *keyCache) active(tenant, alg string) (*reader.SigningKey, error) {
	public, err := c.findActive(tenant, alg)
	if err != nil {
		return nil, err
	}
	c.mu.RLock()
	load := c.keys[publishedKey{tenant, public.KID, public.Alg, string(public.PublicJWK)}] // does not allocate
	c.mu.RUnlock()
	if load == nil {
		load = c.add(publishedKey{tenant, public.KID, public.Alg, string(public.PublicJWK)})
	}
	return load()
}

func (c *keyCache) findActive(tenant, alg string) (*reader.Key, error) {
	keys, err := c.files.Keys(tenant)
	if err != nil && !errors.Is(err, reader.ErrNotFound) {
		return nil, err
	}
	for i := range keys { // the main key comes first
		fits := alg == "" || keys[i].Alg == alg
		if fits && keys[i].State == "active" {
			return &keys[i], nil
		}
	}
	if len(keys) > 0 {
		return nil, fmt.Errorf(`tenant %s has no active key for %s: see "cpctl key list -t %[1]s" (%[3]w)`, tenant, alg, reader.ErrNotReady)
	}
	return nil, fmt.Errorf(`tenant %s has no signing key: run "cpctl key rotate -t %[1]s" (%w)`, tenant, reader.ErrNotReady)
}

// add returns the loader of a key, which it creates if necessary. A loader that fails removes itself.
func (c *keyCache) add(id publishedKey) keyLoader {
	c.mu.Lock()
	defer c.mu.Unlock()
	if load := c.keys[id]; load != nil {
		return load
	}
	c.keys[id] = sync.OnceValues(func() (*reader.SigningKey, error) {
		key, err := c.fetch(id.tenant, id.kid)
		if err == nil && !id.matches(key) {
			err = errors.New("the result is not the published key")
		}
		if err != nil { // a member's state can be ahead of its files for a moment, so the request retries
			c.remove(id)
			return nil, fmt.Errorf("option SigningKey failed for key %s of tenant %s: %v (%w)", id.kid, id.tenant, err, reader.ErrNotReady)
		}
		return key, nil
	})
	return c.keys[id]
}

func (c *keyCache) remove(id publishedKey) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.keys, id)
}

// matches reports whether key is the private part of id.
func (id publishedKey) matches(key *reader.SigningKey) bool {
	var published jose.JSONWebKey
	if key == nil || key.Key == nil || published.UnmarshalJSON([]byte(id.publicJWK)) != nil {
		return false
	}
	public, ok := key.Key.Public().(interface{ Equal(crypto.PublicKey) bool })
	return ok && public.Equal(published.Key) && key.KID == id.kid && key.Alg == id.alg
}

// schedulePrune runs prune in the background after pruneDelay. Requests trigger it, because a provider
// has no Close that could stop a ticker.
func (c *keyCache) schedulePrune() {
	if !c.pruneScheduled.Load() && c.pruneScheduled.CompareAndSwap(false, true) {
		time.AfterFunc(pruneDelay, c.prune)
	}
}

// prune removes the keys that the files do not list as active, such as those of deleted tenants.
func (c *keyCache) prune() {
	defer c.pruneScheduled.Store(false)
	c.mu.RLock()
	cached := slices.Collect(maps.Keys(c.keys))
	c.mu.RUnlock()
	for _, id := range cached {
		active, err := c.findActive(id.tenant, id.alg)
		if err != nil || active.KID != id.kid || string(active.PublicJWK) != id.publicJWK {
			c.remove(id)
		}
	}
}
