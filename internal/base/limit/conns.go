package limit

import (
	"container/list"
	"net"
	"sync"
)

// Conns limits the number of open connections per caller. At the limit it closes the caller's
// oldest connection instead of rejecting the new one, so that idle or dead connections cannot lock
// a caller out.
//
// Max must be set before the first use.
type Conns struct {
	Max int // maximum number of connections per caller

	mu       sync.Mutex            // guards byCaller
	byCaller map[string]*list.List // each caller's net.Conn values, oldest first
}

// Add tracks conn until remove is called. It is safe to call remove more than once.
func (c *Conns) Add(caller string, conn net.Conn) (remove func()) {
	c.mu.Lock()
	defer c.mu.Unlock()

	conns := c.byCaller[caller]
	if conns == nil {
		if c.byCaller == nil {
			c.byCaller = map[string]*list.List{}
		}
		conns = list.New()
		c.byCaller[caller] = conns
	}

	if conns.Len() >= c.Max {
		oldest := conns.Remove(conns.Front()).(net.Conn)
		go oldest.Close() // may block while TLS sends its close alert
	}

	elem := conns.PushBack(conn)
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		conns.Remove(elem)
		if conns.Len() == 0 && c.byCaller[caller] == conns {
			delete(c.byCaller, caller)
		}
	}
}

// Each calls f for each of the caller's connections, oldest first. It holds the lock, so f must not
// block, or add or remove connections.
func (c *Conns) Each(caller string, f func(net.Conn)) {
	c.mu.Lock()
	defer c.mu.Unlock()

	conns := c.byCaller[caller]
	if conns == nil {
		return
	}
	for elem := conns.Front(); elem != nil; elem = elem.Next() {
		f(elem.Value.(net.Conn))
	}
}
