package port

import (
	"crypto/tls"
	"net"
	"sync"
	"time"
)

// protoListener is the net.Listener of one protocol.
type protoListener struct {
	addr  net.Addr
	queue chan *queuedConn
	done  chan struct{} // closed with the listener
	wait  time.Duration // how long a connection may wait in the queue

	mu sync.Mutex // held by offer and Close, so that no connection is left in the queue
}

// queuedConn is a connection waiting to be accepted. It is closed when timeout fires.
type queuedConn struct {
	conn    *tls.Conn
	timeout *time.Timer
}

func newProtoListener(addr net.Addr, backlog int, wait time.Duration) *protoListener {
	return &protoListener{addr: addr, queue: make(chan *queuedConn, backlog), done: make(chan struct{}), wait: wait}
}

// Accept waits for the next connection, a *tls.Conn, or returns net.ErrClosed.
func (l *protoListener) Accept() (net.Conn, error) {
	for {
		select {
		case queued := <-l.queue:
			if queued.timeout.Stop() {
				return queued.conn, nil
			}
		case <-l.done:
			return nil, net.ErrClosed
		}
	}
}

// Close closes the listener and the connections that were not accepted yet.
func (l *protoListener) Close() error {
	l.mu.Lock()
	defer l.mu.Unlock()

	if l.isClosed() {
		return nil
	}

	close(l.done)
	for {
		select {
		case queued := <-l.queue:
			queued.timeout.Stop()
			queued.conn.NetConn().Close()
		default:
			return nil
		}
	}
}

// Addr returns the address of the port.
func (l *protoListener) Addr() net.Addr { return l.addr }

// offer queues a connection. It reports false if the listener is closed or the
// queue is full.
func (l *protoListener) offer(conn *tls.Conn) bool {
	l.mu.Lock()
	defer l.mu.Unlock()

	if l.isClosed() {
		return false
	}

	timeout := time.AfterFunc(l.wait, func() { conn.NetConn().Close() })
	select {
	case l.queue <- &queuedConn{conn, timeout}:
		return true
	default:
		timeout.Stop()
		return false
	}
}

func (l *protoListener) isClosed() bool {
	select {
	case <-l.done:
		return true
	default:
		return false
	}
}
