package raftlog

import (
	"sync"

	"github.com/hashicorp/raft"
)

const (
	cachedEntries = 1024    // maximum number of entries; older ones are read from disk
	cachedBytes   = 8 << 20 // maximum total size; the newest entry is kept even if it is larger
	entryOverhead = 128     // approximate size in bytes of a raft.Log and its slot
)

// Cache keeps the newest log entries in memory for replication to followers. Without it, a leader
// would spend a quarter of its time rereading and decoding entries. Unlike raft.LogCache, it also
// limits the total size in bytes, because an entry with many commands can be a hundred times as
// large as an entry with a single command.
type Cache struct {
	raft.LogStore

	// Stored, if not nil, is called with each batch of entries once it is on disk.
	Stored func([]*raft.Log)

	mu     sync.RWMutex
	newest [cachedEntries]*raft.Log // ring buffer, indexed by log index modulo cachedEntries
	oldest uint64                   // lower bound of the cached indexes
	bytes  int
}

func NewCache(store raft.LogStore) *Cache { return &Cache{LogStore: store} }

// IsMonotonic implements raft.MonotonicLogStore. Raft asks only the outermost store.
func (c *Cache) IsMonotonic() bool {
	store, ok := c.LogStore.(raft.MonotonicLogStore)
	return ok && store.IsMonotonic()
}

func (c *Cache) GetLog(index uint64, log *raft.Log) error {
	c.mu.RLock()
	cached := c.newest[index%cachedEntries]
	c.mu.RUnlock()
	if cached != nil && cached.Index == index {
		*log = *cached
		return nil
	}
	return c.LogStore.GetLog(index, log)
}

func (c *Cache) StoreLog(log *raft.Log) error { return c.StoreLogs([]*raft.Log{log}) }

// StoreLogs stores entries and caches them if that succeeds.
func (c *Cache) StoreLogs(logs []*raft.Log) error {
	if err := c.LogStore.StoreLogs(logs); err != nil {
		return err
	}
	if c.Stored != nil {
		c.Stored(logs)
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	for _, l := range logs {
		c.remove(l.Index)
		c.newest[l.Index%cachedEntries] = l
		c.bytes += cachedSize(l)
		c.oldest = min(c.oldest, l.Index)      // the log may have been truncated to this index
		if l.Index >= c.oldest+cachedEntries { // skip indexes that cannot be in the ring
			c.oldest = l.Index - cachedEntries + 1
		}
		for ; c.bytes > cachedBytes && c.oldest < l.Index; c.oldest++ {
			if old := c.newest[c.oldest%cachedEntries]; old != nil && old.Index == c.oldest {
				c.remove(c.oldest)
			}
		}
	}

	return nil
}

// remove empties the slot for index.
func (c *Cache) remove(index uint64) {
	place := &c.newest[index%cachedEntries]
	if *place != nil {
		c.bytes -= cachedSize(*place)
		*place = nil
	}
}

// DeleteRange deletes entries, also from the cache.
func (c *Cache) DeleteRange(first, last uint64) error {
	c.mu.Lock()
	for _, l := range c.newest {
		if l != nil && first <= l.Index && l.Index <= last {
			c.remove(l.Index)
		}
	}
	c.mu.Unlock()
	return c.LogStore.DeleteRange(first, last)
}

func cachedSize(l *raft.Log) int { return sizeOf(l) + entryOverhead }
