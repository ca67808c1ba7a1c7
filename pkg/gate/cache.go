package gate

import (
	"cmp"
	"strings"
	"sync"
)

// A Cache remembers the results for tokens. Gates that share a cache share its memory, but never use each
// other's results. It is safe for concurrent use.
type Cache struct {
	limit int

	mu       sync.RWMutex
	verdicts map[cacheKey]*verdict
	size     int // total footprint of the verdicts
}

type cacheKey struct {
	gate  *Gate
	token string
}

// NewCache returns a cache whose size is as described for [Options.CacheSize].
func NewCache(size int) *Cache {
	return &Cache{limit: cmp.Or(size, 24<<20), verdicts: map[cacheKey]*verdict{}}
}

// footprint estimates the memory of a remembered token: its text, the claims that are kept, the list of
// documents, and the fixed structures.
func footprint(token string, v *verdict) int {
	return len(token) + len(token)/2 + 32*(cap(v.used)+cap(v.roles)) + 640
}

// get returns a verdict that may be outdated, or nil.
func (c *Cache) get(g *Gate, token string) *verdict {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.verdicts[cacheKey{g, token}]
}

// put stores a verdict, and evicts arbitrary ones if the cache is full.
func (c *Cache) put(g *Gate, token string, v *verdict) {
	key := cacheKey{g, strings.Clone(token)} // the token may be part of a much longer string
	c.mu.Lock()
	defer c.mu.Unlock()
	if replaced := c.verdicts[key]; replaced != nil {
		c.size -= footprint(token, replaced)
	}
	c.verdicts[key] = v
	c.size += footprint(token, v)
	if c.size <= c.limit {
		return
	}
	for key, evicted := range c.verdicts {
		delete(c.verdicts, key)
		c.size -= footprint(key.token, evicted)
		if c.size <= c.limit {
			break
		}
	}
}
