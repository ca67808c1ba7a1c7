package live

import (
	"errors"
	"io"
	"net"
	"sync"
	"time"

	"github.com/cpctl/cpctl/test/support/loopback"
)

// proxies is the backend for machines without network namespaces. Each node
// advertises the address of a TCP proxy, which looks up the node that dialed
// it. A stream cannot lose data, so a cut link holds data back until it is
// restored. To both ends, that looks like packet loss.
type proxies struct {
	net *Network

	mu        sync.Mutex
	listeners []net.Listener
	conns     map[net.Conn]bool
	closed    bool
	busy      sync.WaitGroup
}

func newProxies(w *Network) *proxies { return &proxies{net: w, conns: map[net.Conn]bool{}} }

func (s *proxies) String() string { return "a proxy per link" }

// join puts a proxy in front of a node.
func (s *proxies) join(n *Node) error {
	// Reserve a port for the node. It stays free after the listener is closed,
	// because the IP address is random.
	free, err := net.Listen("tcp", loopback.Host()+":0")
	if err != nil {
		return err
	}
	address := free.Addr().String()
	listener, err := net.Listen("tcp", loopback.Host()+":0")
	if err = errors.Join(err, free.Close()); err != nil {
		return err
	}
	n.address, n.advertise = address, listener.Addr().String()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.listeners = append(s.listeners, listener)
	s.busy.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			s.busy.Go(func() { s.carry(conn, n) })
		}
	})
	return nil
}

// carry relays a connection to its destination node.
func (s *proxies) carry(caller net.Conn, to *Node) {
	defer caller.Close()
	if !s.keep(caller) {
		return
	}
	defer s.drop(caller)
	from := s.net.dialer(caller)
	there, back := newLink(), newLink() // a caller that is not a node gets private links, which are never cut
	if from != nil {
		there, back = s.net.link(from, to), s.net.link(to, from)
	}
	if !there.pass(time.Now(), 0, true) { // models the SYN packet
		return
	}
	node, err := net.Dial("tcp", to.address)
	if err != nil {
		return // the node is down
	}
	defer node.Close()
	if !s.keep(node) {
		return
	}
	defer s.drop(node)
	var pumps sync.WaitGroup
	pumps.Go(func() { pump(caller, node, there) })
	pumps.Go(func() { pump(node, caller, back) })
	pumps.Wait()
}

// chunk is the result of one read from a stream.
type chunk struct {
	sent time.Time
	b    []byte
	end  error
}

// maxChunks is the queue length of one stream. A full queue blocks the sender.
const maxChunks = 64

// pump copies one direction of a connection through a link, including EOF.
func pump(from, to net.Conn, l *link) {
	queue := make(chan chunk, maxChunks)
	gone := make(chan struct{})
	go func() {
		defer close(queue)
		for {
			b := make([]byte, 4096)
			n, err := from.Read(b)
			select {
			case queue <- chunk{time.Now(), b[:n], err}:
			case <-gone:
				return
			}
			if err != nil {
				return
			}
		}
	}()
	defer func() {
		close(gone)
		for range queue { // wait for the reading goroutine to exit
		}
	}()
	for c := range queue {
		if !l.pass(c.sent, len(c.b), true) {
			break
		}
		if len(c.b) > 0 {
			if _, err := to.Write(c.b); err != nil {
				break
			}
		}
		if c.end != nil {
			if errors.Is(c.end, io.EOF) {
				to.(*net.TCPConn).CloseWrite()
				return
			}
			break
		}
	}
	// Any error other than EOF closes both directions, like a reset.
	from.Close()
	to.Close()
}

// keep registers a connection for close. It returns false if the network is
// already closed.
func (s *proxies) keep(c net.Conn) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.closed {
		s.conns[c] = true
	}
	return !s.closed
}

func (s *proxies) drop(c net.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.conns, c)
}

func (s *proxies) close() error {
	s.net.endLinks()
	s.mu.Lock()
	s.closed = true
	var errs []error
	for _, listener := range s.listeners {
		errs = append(errs, listener.Close())
	}
	for c := range s.conns {
		c.Close()
	}
	s.mu.Unlock()
	s.busy.Wait()
	return errors.Join(errs...)
}

// dialer returns the node whose process owns the other end of c, or nil.
func (w *Network) dialer(c net.Conn) *Node {
	inode := socketInode(c.RemoteAddr().(*net.TCPAddr).AddrPort(), c.LocalAddr().(*net.TCPAddr).AddrPort())
	if inode == "" {
		return nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, n := range w.nodes {
		if n.Running() && holdsSocket(n.PID(), inode) {
			return n
		}
	}
	return nil
}
