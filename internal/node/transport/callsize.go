package transport

import (
	"errors"
	"os"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// Raft sends up to 128 entries of up to 256 KiB each in one request, which must complete within
// CallTimeout. On a slow link it never does, and the follower never catches up. The transport
// therefore drops entries from the end of the request. Raft inspects the request afterward to see
// what was sent, and sends the rest next.

// These are the minimum, initial and maximum bytes of entries per request. A request always
// carries at least one entry, regardless of its size.
const (
	minCallBytes   = 64 << 10
	firstCallBytes = 512 << 10
	maxCallBytes   = 16 << 20
)

// The size limit grows after a request faster than quickCall and shrinks after one slower than
// slowCall. A small request that is slow indicates a slow disk rather than a slow link, and a slow
// disk benefits from larger batches.
const (
	quickCall = 500 * time.Millisecond
	slowCall  = 2 * time.Second
)

// callSizes tracks the request size limit for each follower.
type callSizes struct {
	mu    sync.Mutex
	bytes map[raft.ServerID]int
}

// limit truncates the entries of request to the follower's size limit.
func (c *callSizes) limit(id raft.ServerID, request *raft.AppendEntriesRequest) {
	left := c.of(id)
	for i, entry := range request.Entries {
		left -= entrySize(entry)
		if i > 0 && left < 0 {
			clear(request.Entries[i:]) // free the dropped entries, since the request may wait a long time
			request.Entries = request.Entries[:i]
			return
		}
	}
}

// adjust updates the follower's size limit based on how long a request took. Connection errors are
// ignored, because they say nothing about the speed of the link. If the follower is low on disk
// space, the limit is lowered, because a smaller request may still fit.
func (c *callSizes) adjust(id raft.ServerID, request *raft.AppendEntriesRequest, took time.Duration, err error) {
	if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) && !isNoRoom(err) {
		return
	}

	sent := 0
	for _, entry := range request.Entries {
		sent += entrySize(entry)
	}

	most := c.of(id)
	slow := err != nil || took > slowCall
	switch {
	case slow && sent > minCallBytes:
		c.set(id, max(min(most, sent)/2, minCallBytes))
	case !slow && took < quickCall && sent > most/2:
		c.set(id, min(2*most, maxCallBytes))
	}
}

func (c *callSizes) set(id raft.ServerID, most int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.bytes == nil {
		c.bytes = map[raft.ServerID]int{}
	}
	c.bytes[id] = most
}

func (c *callSizes) of(id raft.ServerID) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	if most, ok := c.bytes[id]; ok {
		return most
	}
	return firstCallBytes
}

// entrySize returns the size of an entry's payload in bytes.
func entrySize(entry *raft.Log) int { return len(entry.Data) + len(entry.Extensions) }
