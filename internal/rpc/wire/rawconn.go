package wire

import (
	"net"
	"sync/atomic"
	"time"
)

// RawConn is a connection that remembers its first read error. In TLS 1.3, the client finishes the
// handshake before the server has verified the client's certificate. A rejection therefore arrives
// as an alert on the first read, but a write may fail first with a less useful error.
type RawConn struct {
	net.Conn
	reads      atomic.Uint64 // number of successful reads
	unanswered atomic.Int64  // bytes sent since the last successful read
	err        atomic.Pointer[error]
}

// alertTimeout is how long to wait for the alert of a server that has closed the
// connection.
const alertTimeout = time.Second

// Read implements [net.Conn].
func (c *RawConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 {
		c.reads.Add(1)
		c.unanswered.Store(0)
	}
	if err != nil {
		c.err.CompareAndSwap(nil, &err)
	}
	return n, err
}

// Write implements [net.Conn].
func (c *RawConn) Write(b []byte) (int, error) {
	c.unanswered.Add(int64(len(b)))
	return c.Conn.Write(b)
}

// HasResponded reports whether the peer has sent anything on this connection.
func (c *RawConn) HasResponded() bool { return c.reads.Load() > 0 }

// ReadError drains a broken connection and returns its first read error.
func (c *RawConn) ReadError() error {
	if err := c.Conn.SetReadDeadline(time.Now().Add(alertTimeout)); err == nil {
		rest := make([]byte, 4<<10)
		for n := 0; err == nil && n < MaxFrame; {
			var m int
			m, err = c.Read(rest)
			n += m
		}
	}

	if err := c.err.Load(); err != nil {
		return *err
	}
	return nil
}
