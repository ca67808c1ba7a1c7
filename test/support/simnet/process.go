package simnet

import (
	"context"
	"crypto/rand"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/cpctl/cpctl/internal/base/platform"
)

// process is the network as the node with one data directory sees it.
type process struct {
	net *Network
	dir string
}

func (p process) host() string { return filepath.Base(p.dir) }

// dead reports whether the process may no longer use the network. p.net.mu must be held.
func (p process) dead() bool { return p.net.closed || p.net.killed[p.dir] }

// Listen listens on a Unix socket, or on a TCP address of the form IP:PORT. The only
// host name it knows is localhost.
func (p process) Listen(network, address string) (net.Listener, error) {
	n := p.net
	n.mu.Lock()
	defer n.mu.Unlock()

	if p.dead() {
		return nil, opError("listen", syscall.ENETDOWN)
	}
	addr, err := n.resolve(network, address)
	if err != nil {
		return nil, opError("listen", err)
	}
	if n.listeners[addr.String()] != nil {
		return nil, opError("listen", syscall.EADDRINUSE)
	}
	if network == "unix" { // servers change the mode of the file, and clients check its type
		if err := createSocketFile(address); err != nil {
			return nil, opError("listen", err)
		}
	}

	l := &listener{owner: p, addr: addr, ready: sync.NewCond(&n.mu)}
	n.listeners[addr.String()] = l
	return l, nil
}

// createSocketFile creates a socket on which nobody listens. The path may be too long for a real one.
func createSocketFile(path string) error {
	if platform.Linux {
		return syscall.Mknod(path, syscall.S_IFSOCK|0o700, 0)
	}

	// On macOS, mknod needs root. Bind a real socket instead, through a short link to its directory.
	dir, err := filepath.Abs(filepath.Dir(path))
	if err != nil {
		return err
	}
	link := "/tmp/cpctl-" + rand.Text()
	if err := os.Symlink(dir, link); err != nil {
		return err
	}
	defer os.Remove(link)
	socket, err := net.ListenUnix("unix", &net.UnixAddr{Name: filepath.Join(link, filepath.Base(path))})
	if err != nil {
		return err
	}
	socket.SetUnlinkOnClose(false)
	return socket.Close()
}

func (p process) LookupHost(ctx context.Context, name string) ([]string, error) {
	return p.net.LookupHost(ctx, name)
}

// DialContext connects to a listener. It waits while either direction is cut, and then for the delays of both.
func (p process) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	n := p.net
	defer context.AfterFunc(ctx, n.wake)()
	n.mu.Lock()
	defer n.mu.Unlock()

	addr, err := n.resolve(network, address)
	if err != nil {
		return nil, opError("dial", err)
	}
	from := p.host()
	if network == "unix" { // the caller is a client on the node's machine, not the node
		from = ""
	}

	var established time.Time // when the TCP handshake ends
	for {
		l := n.listeners[addr.String()]
		switch {
		case ctx.Err() != nil:
			return nil, opError("dial", ctx.Err())
		case p.dead():
			return nil, opError("dial", syscall.ENETDOWN)
		case l == nil:
			return nil, opError("dial", syscall.ECONNREFUSED)
		}

		to := l.owner.host()
		if out, back := n.link(route{from, to}), n.link(route{to, from}); !out.cut && !back.cut {
			if roundTrip := out.delay + back.delay; roundTrip > 0 && established.IsZero() {
				established = time.Now().Add(roundTrip)
				time.AfterFunc(roundTrip, n.wake)
			}
			if !time.Now().Before(established) {
				return l.connect(p, route{from, to}), nil
			}
		}
		n.changed.Wait()
	}
}

// resolve parses an address. It follows symbolic links to the directory of a Unix socket,
// and replaces port 0 with an unused port. n.mu must be held.
func (n *Network) resolve(network, address string) (net.Addr, error) {
	if network == "unix" {
		dir, err := filepath.EvalSymlinks(filepath.Dir(address))
		return &net.UnixAddr{Net: network, Name: filepath.Join(dir, filepath.Base(address))}, err
	}

	parsed, err := netip.ParseAddrPort(strings.Replace(address, "localhost:", "127.0.0.1:", 1))
	if err != nil {
		return nil, err
	}
	addr := net.TCPAddrFromAddrPort(parsed)
	if addr.Port == 0 {
		n.lastPort++
		addr.Port = n.lastPort
	}
	return addr, nil
}

func opError(op string, err error) error { return &net.OpError{Op: op, Net: "simnet", Err: err} }

// listener implements [net.Listener].
type listener struct {
	owner   process
	addr    net.Addr
	ready   *sync.Cond // signaled when backlog or closed changes
	backlog []*conn
	closed  bool
}

// connect creates a connection, queues the server's end, and returns the client's end. The
// network's mutex must be held.
func (l *listener) connect(dialer process, r route) *conn {
	var clientAddr net.Addr = &net.UnixAddr{Net: "unix"}
	if l.addr.Network() == "tcp" {
		clientAddr = &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 1}
	}

	client := newConn(dialer, r, clientAddr)
	server := newConn(l.owner, route{r.to, r.from}, l.addr)
	client.peer, server.peer = server, client
	l.backlog = append(l.backlog, server)
	l.ready.Signal()
	return client
}

func (l *listener) Addr() net.Addr { return l.addr }

func (l *listener) Accept() (net.Conn, error) {
	l.owner.net.mu.Lock()
	defer l.owner.net.mu.Unlock()

	for len(l.backlog) == 0 {
		if l.closed {
			return nil, opError("accept", net.ErrClosed)
		}
		l.ready.Wait()
	}
	c := l.backlog[0]
	l.backlog = l.backlog[1:]
	return c, nil
}

func (l *listener) Close() error {
	l.owner.net.mu.Lock()
	defer l.owner.net.mu.Unlock()
	l.closeLocked()
	return nil
}

func (l *listener) closeLocked() {
	if l.closed {
		return
	}

	l.closed = true
	delete(l.owner.net.listeners, l.addr.String())
	if l.addr.Network() == "unix" {
		os.Remove(l.addr.String())
	}
	for _, c := range l.backlog {
		c.closeLocked()
	}
	l.backlog = nil
	l.ready.Broadcast()
}
