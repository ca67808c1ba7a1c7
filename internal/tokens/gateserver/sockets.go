package gateserver

import (
	"cmp"
	"container/list"
	"crypto/tls"
	"math"
	"net"
	"net/http"
	"sync"
)

const (
	// minReservedFiles is enough for the mirror, the published files, the monitoring server and some idle
	// connections to the API.
	minReservedFiles = 128
	// maxIdleToAPI limits the idle connections to an API.
	maxIdleToAPI = 1024
)

// sockets keeps callers from using up the file descriptors. A gate that cannot open its files cannot decide, and
// would abort every stream. At the limit, the connection that has been unused for the longest time is closed, so
// that idle connections lock nobody out.
type sockets struct {
	mu     sync.Mutex
	free   int
	conns  map[net.Conn]callerConn
	unused list.List // of net.Conn, oldest first
}

type callerConn struct {
	state  http.ConnState
	unused *list.Element // nil while the connection has a request
}

// newSockets divides maxFiles descriptors, where zero means no limit. It also returns how many of the reserved
// ones may be idle connections to the API.
func newSockets(maxFiles int) (s *sockets, idleToAPI int) {
	maxFiles = cmp.Or(maxFiles, math.MaxInt)
	reserved := min(max(maxFiles/8, minReservedFiles), maxFiles/2)
	return &sockets{free: maxFiles - reserved, conns: map[net.Conn]callerConn{}}, min(reserved/4, maxIdleToAPI)
}

// track records a caller's connection for [http.Server.ConnState]. If there is no room for a new one, it closes
// that and returns false.
func (s *sockets) track(c net.Conn, state http.ConnState) bool {
	if secure, ok := c.(*tls.Conn); ok {
		c = secure.NetConn() // whose Close does not wait for the caller
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	known := s.forget(c)
	switch {
	case state == http.StateNew && !s.makeRoom(1):
		c.Close()
		return false
	case state == http.StateNew, known && state == http.StateIdle:
		s.conns[c] = callerConn{state, s.unused.PushBack(c)}
		s.free--
	case known && state == http.StateActive:
		s.conns[c] = callerConn{state, nil}
		s.free--
	}
	return true
}

// acquire reserves n descriptors for a forwarded request, and reports whether there was room.
func (s *sockets) acquire(n int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.makeRoom(n) {
		return false
	}
	s.free -= n
	return true
}

func (s *sockets) release(n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.free += n
}

// closeNew closes the connections that have never sent a request. A server that is shutting down would not serve
// them, but would wait five seconds for them.
func (s *sockets) closeNew() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c, conn := range s.conns {
		if conn.state == http.StateNew {
			c.Close()
		}
	}
}

// makeRoom needs the lock.
func (s *sockets) makeRoom(n int) bool {
	for s.free < n && s.unused.Len() > 0 {
		oldest := s.unused.Front().Value.(net.Conn)
		s.forget(oldest)
		oldest.Close()
	}
	return s.free >= n
}

// forget needs the lock. It reports whether the connection was counted.
func (s *sockets) forget(c net.Conn) bool {
	conn, known := s.conns[c]
	if conn.unused != nil {
		s.unused.Remove(conn.unused)
	}
	if known {
		delete(s.conns, c)
		s.free++
	}
	return known
}
