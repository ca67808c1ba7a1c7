package redisstore

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/cpctl/cpctl/internal/base/network"
)

type dialer = func(ctx context.Context, network, address string) (net.Conn, error)

// newDialer is like redis.NewDialer, except that timeout does not cover the lookup. config may be nil.
func newDialer(timeout time.Duration, config *tls.Config) dialer {
	d := network.Dialer{Timeout: timeout}
	return func(ctx context.Context, kind, address string) (net.Conn, error) {
		if kind == "unix" {
			return (&net.Dialer{Timeout: timeout}).DialContext(ctx, kind, address)
		}
		if config == nil {
			return d.DialTCP(ctx, address)
		}

		config := config.Clone()
		if config.ServerName == "" {
			config.ServerName, _, _ = net.SplitHostPort(address)
		}
		conn, err := d.DialTLS(ctx, address, config)
		if err != nil {
			return nil, err
		}
		return conn, nil
	}
}

// newSentinelDialer returns the dialer for sentinels and their master. It also limits the lookup, because one that
// hangs would use up the whole search for the master, and go-redis would never move on to another sentinel. The limit
// allows for one silent name server, which costs five seconds.
func newSentinelDialer(timeout time.Duration, config *tls.Config) dialer {
	dial := checkable(newDialer(timeout, config))
	return func(ctx context.Context, kind, address string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, 3*timeout)
		defer cancel()
		return dial(ctx, kind, address)
	}
}

// keepAlive detects a dead idle connection after 45 seconds. With Go's defaults, that would take 150.
var keepAlive = net.KeepAliveConfig{Enable: true, Idle: 30 * time.Second, Interval: 5 * time.Second, Count: 3}

// checkable lets the pool discard broken connections before it sends a command on them. Retrying the
// command instead would not be safe; see openServer.
//
// The pool checks a connection through its socket, which TLS would hide. Connections can also die silently, and
// usually all together, as when a firewall restarts. After a timeout, the others to the same address therefore
// fail the check too. Otherwise each of them would cost another request. Connections to other addresses are kept:
// sentinels share this dialer, and while they are silent, no new connection to the master can be opened.
func checkable(dial dialer) dialer {
	var generations sync.Map // maps each address to its *atomic.Uint64
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		if tcp, ok := socketOf(conn).(*net.TCPConn); ok {
			tcp.SetKeepAliveConfig(keepAlive) // the connection also works without it
		}
		entry, _ := generations.LoadOrStore(address, new(atomic.Uint64))
		current := entry.(*atomic.Uint64)
		return &checkableConn{Conn: conn, generation: current.Load(), current: current}, nil
	}
}

type checkableConn struct {
	net.Conn
	generation uint64         // in which the connection was opened
	current    *atomic.Uint64 // the address's generation, which ends when one of its connections times out
}

func (c *checkableConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		c.current.CompareAndSwap(c.generation, c.generation+1)
	}
	return n, err
}

// SyscallConn implements [syscall.Conn].
func (c *checkableConn) SyscallConn() (syscall.RawConn, error) {
	if c.generation != c.current.Load() {
		return nil, errors.New("another connection to Redis has timed out")
	}
	return socketOf(c.Conn).(syscall.Conn).SyscallConn()
}

// socketOf returns the connection underneath TLS, or conn itself.
func socketOf(conn net.Conn) net.Conn {
	if secure, ok := conn.(*tls.Conn); ok {
		return secure.NetConn()
	}
	return conn
}
