// Package quota limits the connections, call rate and memory of each authenticated caller. Package
// server has separate limits for unauthenticated callers. Start with [Callers.Add].
package quota

import (
	"context"
	"maps"
	"net"
	"sync"
	"time"

	"github.com/cpctl/cpctl/internal/base/limit"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/store"
)

// Callers tracks the connections of authenticated callers. When an operator reaches the limit, new
// connections are rejected. When a node does, its oldest connection is closed.
type Callers struct {
	nodes       limit.Conns   // by node and protocol
	port        Pool          // operators' connections to the TLS port
	memory      *limit.Memory // for the calls of all operators
	adminMemory *limit.Memory // replaces memory for admins

	mu     sync.Mutex        // guards quotas
	quotas map[string]*Quota // keyed by actor
}

// Quota limits the calls of one operator across all connections.
type Quota struct {
	conns int // guarded by Callers.mu

	calls  limit.Bucket
	memory *limit.Memory
	shared *limit.Memory // the memory budget that all operators share
}

// NewCallers returns an empty [Callers].
func NewCallers() *Callers {
	return &Callers{
		quotas:      map[string]*Quota{},
		nodes:       limit.Conns{Max: maxConnsPerNode},
		port:        Pool{Size: MaxConnections, Extra: extraConnections, Share: connectionShare},
		memory:      limit.NewMemory(totalMemory),
		adminMemory: limit.NewMemory(totalMemory),
	}
}

// Add registers a connection, or returns an error if a limit is reached. The caller must call the
// returned function when the connection closes. The quota is nil for nodes and for users on the Unix
// socket, whose calls are not limited.
func (c *Callers) Add(by access.Actor, protocol string, conn net.Conn) (quota *Quota, leave func(), err error) {
	if by.Role == access.Node {
		return nil, c.nodes.Add(by.String()+" "+protocol, conn), nil
	}

	local := by.Source == access.Unix
	maxConns := maxConnsPerIdentity
	if local {
		maxConns = MaxOfUser
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	name := by.String()
	q := c.quotas[name]
	if q != nil && q.conns >= maxConns {
		return nil, nil, store.Errorf(store.CodeUnavailable, "too many connections from %s: the limit is %d",
			by, maxConns).
			WithHint("close some connections; a single connection can carry any number of calls")
	}
	if !local && !c.port.Take(by) {
		return nil, nil, store.Errorf(store.CodeUnavailable,
			"too many connections: this node has reached its limit of %d", MaxConnections).
			WithHint("try another node, or retry later")
	}

	if q == nil {
		maps.DeleteFunc(c.quotas, func(_ string, q *Quota) bool { return q.unused() })
		q = &Quota{calls: limit.Bucket{Rate: callRate}, memory: limit.NewMemory(memoryPerIdentity), shared: c.memory}
		if by.Role == access.Admin && by.Trust == "" { // others must not delay the admin who revokes them
			q.shared = c.adminMemory
		}
		c.quotas[name] = q
	}
	q.conns++

	leave = func() { c.remove(by, q) }
	if local {
		return nil, leave, nil
	}
	return q, leave, nil
}

func (c *Callers) remove(by access.Actor, q *Quota) {
	c.mu.Lock()
	defer c.mu.Unlock()
	q.conns--
	if q.unused() {
		delete(c.quotas, by.String())
	}
	if by.Source != access.Unix {
		c.port.Give(by)
	}
}

// unused reports whether q can be discarded. A quota outlives its connections until its rate limit has
// recovered, because each stream has a connection of its own. The caller holds Callers.mu.
func (q *Quota) unused() bool { return q.conns == 0 && q.calls.Level(time.Now()) == 0 }

// Take blocks until the quota allows reading a call, and returns the memory reserved for it. All
// calls acquire the limits in the same order, which prevents deadlocks.
func (q *Quota) Take(ctx context.Context, request, response int) (int64, error) {
	size := memoryFor(request, response)
	if err := q.calls.Wait(ctx); err != nil {
		return 0, err
	}
	if err := q.memory.Take(ctx, size); err != nil {
		return 0, err
	}
	if err := q.shared.Take(ctx, size); err != nil {
		q.memory.Give(size)
		return 0, err
	}
	return size, nil
}

// Sent charges the size of a response to the rate limit, which may delay the next call.
func (q *Quota) Sent(bytes int) { q.calls.Add(float64(bytes)/callBytes, time.Now()) }

// Give releases the memory that Take reserved.
func (q *Quota) Give(size int64) {
	q.shared.Give(size)
	q.memory.Give(size)
}

// memoryFor estimates the memory for a call's encoded and decoded arguments and its response.
func memoryFor(request, response int) int64 {
	return int64(callOverhead + decodeFactor*request + response)
}

// Limits of authenticated callers.
const (
	// MaxConnections limits the connections to the Unix socket and, separately, the connections of
	// operators to the TLS port. Each takes about 100 KiB for buffers and TLS. Connections from other
	// nodes do not count, so that operators cannot lock a node out.
	MaxConnections = 512
	// extraConnections and connectionShare apply once the TLS port has MaxConnections; see [Pool].
	extraConnections = 256
	connectionShare  = 16
	// maxConnsPerIdentity limits the connections of one identity, over all its certificates. A
	// client needs only one for all its calls.
	maxConnsPerIdentity = 64
	// MaxOfUser limits the connections of one user to the socket, so that root can
	// always connect.
	MaxOfUser = 256
	// maxConnsPerNode limits the connections from another node, per protocol. A node needs only
	// two. At the limit, the oldest connection is closed, so that a node is never locked out.
	maxConnsPerNode = 64

	// memoryPerIdentity and totalMemory limit the memory of operators' calls in progress, per
	// identity and in total. A call is not read until enough memory is free. memoryPerIdentity
	// allows 32 concurrent lists or 64 writes.
	memoryPerIdentity = 16 << 20
	totalMemory       = 128 << 20
	// callsPerSecond and callBurst are the rate and burst limits for one identity's calls over the
	// network. A call costs one token, plus one per callBytes of its response. That allows 4 MiB of
	// lists per second, which takes a fraction of a core. Authorization servers are not affected,
	// because they read the published files.
	callsPerSecond = 250
	callBurst      = 250
	callBytes      = 16 << 10
	// decodeFactor estimates how much larger a request can be in memory than on the wire. The worst
	// case is a request with many very small elements. The typical ratio is 2.
	decodeFactor = 4
	// callOverhead is the memory in bytes that every call needs, for a goroutine, its context and a
	// short response.
	callOverhead = 16 << 10
)

// callRate limits the calls of one identity. Excess calls are delayed, not rejected.
var callRate = limit.Rate{PerSecond: callsPerSecond, AtOnce: callBurst}
