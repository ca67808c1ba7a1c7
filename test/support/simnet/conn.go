package simnet

import (
	"bytes"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"time"
)

// conn is one end of a connection. It implements [net.Conn]. The network's mutex guards
// its fields.
type conn struct {
	owner process
	route route // the direction of the data that this end writes
	addr  net.Addr
	peer  *conn

	// unsent is what this end wrote while its route was blocked.
	unsent []segment
	// inbox is what the peer has sent. Each segment can be read from its arrival time on.
	inbox []segment
	// readable wakes readers, and timer signals it at the next arrival or deadline.
	readable *sync.Cond
	timer    *time.Timer

	// unread counts the bytes that this end has written and the peer has not read.
	unread int

	readDeadline  time.Time
	writeDeadline time.Time
	closed        bool
}

// segment is the data of one write, or the end of the stream.
type segment struct {
	data    []byte
	eof     bool
	arrival time.Time
}

// newConn adds an open connection to the network, whose mutex must be held.
func newConn(owner process, r route, addr net.Addr) *conn {
	c := &conn{owner: owner, route: r, addr: addr, readable: sync.NewCond(&owner.net.mu)}
	owner.net.conns[c] = true
	return c
}

func (c *conn) lock()   { c.owner.net.mu.Lock() }
func (c *conn) unlock() { c.owner.net.mu.Unlock() }

func (c *conn) Read(b []byte) (int, error) {
	c.lock()
	defer c.unlock()

	for {
		switch {
		case c.closed:
			return 0, opError("read", net.ErrClosed)
		case expired(c.readDeadline):
			return 0, opError("read", os.ErrDeadlineExceeded)
		case len(c.inbox) > 0 && expired(c.inbox[0].arrival):
			return c.take(b)
		}
		c.scheduleWakeup()
		c.readable.Wait()
	}
}

// take reads from the first segment of the inbox.
func (c *conn) take(b []byte) (int, error) {
	first := &c.inbox[0]
	if first.eof {
		return 0, io.EOF
	}

	n := copy(b, first.data)
	first.data = first.data[n:]
	c.peer.unread -= n
	c.wakeWriters()
	if len(first.data) == 0 {
		c.inbox = c.inbox[1:]
	}
	return n, nil
}

// scheduleWakeup sets the timer to the next arrival or the read deadline, whichever is first.
func (c *conn) scheduleWakeup() {
	next := c.readDeadline
	if len(c.inbox) > 0 && (next.IsZero() || c.inbox[0].arrival.Before(next)) {
		next = c.inbox[0].arrival
	}

	switch {
	case next.IsZero():
		return
	case c.timer != nil:
		c.timer.Reset(time.Until(next))
	default:
		c.timer = time.AfterFunc(time.Until(next), func() {
			c.lock()
			defer c.unlock()
			c.readable.Broadcast()
		})
	}
}

func (c *conn) Write(b []byte) (int, error) {
	c.lock()
	defer c.unlock()

	c.awaitBuffer()
	switch {
	case c.closed:
		return 0, opError("write", net.ErrClosed)
	case expired(c.writeDeadline):
		return 0, opError("write", os.ErrDeadlineExceeded)
	case c.peerClosed():
		return 0, opError("write", syscall.EPIPE)
	case len(b) > 0:
		c.unread += len(b)
		c.unsent = append(c.unsent, segment{data: bytes.Clone(b)})
		c.flush()
	}
	return len(b), nil
}

// awaitBuffer waits until the buffer has room, either end is closed, or the write deadline passes.
func (c *conn) awaitBuffer() {
	n := c.owner.net
	if n.bufferSize == 0 {
		return
	}
	if !c.writeDeadline.IsZero() {
		defer time.AfterFunc(time.Until(c.writeDeadline), n.wake).Stop()
	}
	for c.unread >= n.bufferSize && !c.closed && !c.peer.closed && !expired(c.writeDeadline) {
		n.changed.Wait()
	}
}

func (c *conn) wakeWriters() {
	if n := c.owner.net; n.bufferSize > 0 {
		n.changed.Broadcast()
	}
}

// peerClosed reports whether the end of the peer's stream has arrived.
func (c *conn) peerClosed() bool {
	if len(c.inbox) == 0 {
		return false
	}
	last := c.inbox[len(c.inbox)-1]
	return last.eof && expired(last.arrival)
}

// flush sends the unsent segments, unless the route is blocked.
func (c *conn) flush() {
	n := c.owner.net
	if len(c.unsent) == 0 || n.blocked(c.route) {
		return
	}

	if !c.peer.closed {
		for _, s := range c.unsent {
			s.arrival = n.arrival(c.route, len(s.data))
			c.peer.inbox = append(c.peer.inbox, s)
		}
		c.peer.scheduleWakeup()
	}
	c.unsent = c.unsent[:0]
	if c.closed {
		delete(n.conns, c)
	}
}

func (c *conn) Close() error {
	c.lock()
	defer c.unlock()
	c.closeLocked()
	return nil
}

func (c *conn) closeLocked() {
	if c.closed {
		return
	}

	c.closed = true
	c.inbox = nil
	c.wakeWriters()
	if c.timer != nil {
		c.timer.Stop()
	}
	c.readable.Broadcast()
	c.unsent = append(c.unsent, segment{eof: true})
	c.flush()
}

func (c *conn) LocalAddr() net.Addr  { return c.addr }
func (c *conn) RemoteAddr() net.Addr { return c.peer.addr }

// PeerUID returns the user at the other end of a Unix socket, which is always this process.
func (c *conn) PeerUID() uint32 { return uint32(os.Geteuid()) }

func (c *conn) SetDeadline(t time.Time) error {
	c.SetWriteDeadline(t)
	return c.SetReadDeadline(t)
}

func (c *conn) SetReadDeadline(t time.Time) error {
	c.lock()
	defer c.unlock()
	c.readDeadline = t
	c.readable.Broadcast()
	return nil
}

func (c *conn) SetWriteDeadline(t time.Time) error {
	c.lock()
	defer c.unlock()
	c.writeDeadline = t
	return nil
}

// expired reports whether t is set and has been reached.
func expired(t time.Time) bool { return !t.IsZero() && !time.Now().Before(t) }
