package simnet

import (
	"context"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cpctl/cpctl/internal/base/loop"
	"github.com/cpctl/cpctl/internal/base/network"
	"github.com/cpctl/cpctl/test/support/tempdir"
)

// DefaultLatency is the initial one-way delay of all connections.
const DefaultLatency = 100 * time.Microsecond

// Network connects the nodes of one test. It is safe for concurrent use.
type Network struct {
	// mu guards the network and all of its listeners and connections.
	mu sync.Mutex
	// changed is signaled when a waiting dial or write may be able to continue.
	changed *sync.Cond

	listeners map[string]*listener // by address
	conns     map[*conn]bool       // connections that are open or still have data to deliver
	links     map[route]*link
	paused    map[string]bool // by host
	killed    map[string]bool // by data directory
	latency   time.Duration
	lastPort  int
	closed    bool

	names       map[string][]string // IP addresses by host name
	lookupDelay time.Duration
	bufferSize  int // 0 means unlimited
}

// route is one direction between two hosts. The client of a Unix socket has the host "".
type route struct{ from, to string }

// link is the state of a route.
type link struct {
	cut   bool
	delay time.Duration // in addition to the latency of the network
	rate  int           // bytes per second; 0 means unlimited
	busy  time.Time     // when the last byte has been sent at that rate
}

// Run calls test in simulated time. When the test and its cleanup functions have finished,
// Run closes all remaining listeners and connections.
func Run(t *testing.T, test func(t *testing.T)) {
	t.Helper()
	defer ignoreLeaks()
	synctest.Test(t, func(t *testing.T) {
		n := &Network{
			listeners: map[string]*listener{},
			conns:     map[*conn]bool{},
			links:     map[route]*link{},
			paused:    map[string]bool{},
			killed:    map[string]bool{},
			latency:   DefaultLatency,
			lastPort:  30000,
			names:     map[string][]string{},
		}
		n.changed = sync.NewCond(&n.mu)

		root := filepath.Dir(t.TempDir()) // the parent of all of the test's temporary directories
		restore := network.Replace(root, func(dir string) network.Network { return process{n, dir} })
		t.Cleanup(func() {
			n.close()
			time.Sleep(time.Minute) // lets pending timeouts expire: the clock stops when the test returns
			restore()
		})
		test(t)
	})
}

// ignoreLeaks recovers from synctest's panic about goroutines that outlive the test.
// hashicorp/raft does not complete every future at shutdown, so the goroutines that wait
// for those futures never exit. A deadlock during the test still panics.
func ignoreLeaks() {
	cause := recover()
	if cause != nil && !strings.Contains(fmt.Sprint(cause), "main bubble goroutine has exited") {
		panic(cause)
	}
}

// Of returns the network of a test that was started by [Run].
func Of(t testing.TB) *Network {
	t.Helper()
	p, ok := network.For(t.TempDir()).(process)
	if !ok {
		t.Fatal("the test was not started by simnet.Run")
	}
	return p.net
}

// Client is the host from which the connections of [Context] come.
const Client = "client"

// Context returns a context with which RPC clients and commands use the test's network. Outside of [Run], that
// is the real one. Unlike t.Context, it remains usable in cleanup functions.
func Context(t testing.TB) context.Context {
	return network.NewContext(context.Background(), network.For(filepath.Join(t.TempDir(), Client)))
}

// ShortDir is like [tempdir.Short], for a directory that is on the test's network.
func ShortDir(t testing.TB) string {
	t.Helper()
	root := tempdir.Short(t)
	if p, ok := network.For(t.TempDir()).(process); ok {
		t.Cleanup(network.Replace(root, func(dir string) network.Network { return process{p.net, dir} }))
	}
	return root
}

// SetBufferSize makes a write block while its connection holds that many bytes that the peer has not read.
func (n *Network) SetBufferSize(size int) {
	n.update(func() { n.bufferSize = size })
}

// SetName makes a host name resolve to IP addresses.
func (n *Network) SetName(name string, ips ...string) {
	n.update(func() { n.names[name] = ips })
}

// SetLookupDelay sets how long each lookup takes.
func (n *Network) SetLookupDelay(delay time.Duration) {
	n.update(func() { n.lookupDelay = delay })
}

// LookupHost resolves localhost and the names passed to [Network.SetName].
func (n *Network) LookupHost(ctx context.Context, name string) ([]string, error) {
	if name == "localhost" {
		return []string{"127.0.0.1"}, nil
	}
	n.mu.Lock()
	ips, delay := slices.Clone(n.names[name]), n.lookupDelay
	n.mu.Unlock()

	if !loop.Sleep(ctx, delay) {
		return nil, &net.DNSError{UnwrapErr: ctx.Err(), Err: "i/o timeout", Name: name, IsTimeout: true}
	}
	if len(ips) == 0 {
		return nil, &net.DNSError{Err: "no such host", Name: name, IsNotFound: true}
	}
	return ips, nil
}

// SetLatency sets the one-way delay of all links.
func (n *Network) SetLatency(latency time.Duration) {
	n.update(func() { n.latency = latency })
}

// Cut holds back everything that one host sends to another. The sender gets no error.
func (n *Network) Cut(from, to string) {
	n.update(func() { n.link(route{from, to}).cut = true })
}

// SetLink sets the complete state of the link from one host to another. A rate of 0 means
// unlimited.
func (n *Network) SetLink(from, to string, cut bool, delay time.Duration, bytesPerSecond int) {
	n.update(func() { *n.link(route{from, to}) = link{cut: cut, delay: delay, rate: bytesPerSecond} })
}

// SetRoundTrip sets both links between two hosts to half of roundTrip, and to a rate as in [Network.SetLink].
func (n *Network) SetRoundTrip(a, b string, roundTrip time.Duration, bytesPerSecond int) {
	n.SetLink(a, b, false, roundTrip/2, bytesPerSecond)
	n.SetLink(b, a, false, roundTrip/2, bytesPerSecond)
}

// Heal restores all links.
func (n *Network) Heal() {
	n.update(func() { clear(n.links) })
}

// SetPaused holds back or releases all traffic to and from a host, including that of its
// Unix sockets. The timers of a paused host keep running.
func (n *Network) SetPaused(host string, paused bool) {
	n.update(func() { n.paused[host] = paused })
}

// Kill closes the listeners and connections of the node with the given data directory, as
// the kernel does when a process dies. That node can never listen or dial again.
func (n *Network) Kill(dir string) {
	n.update(func() {
		n.killed[dir] = true
		n.closeIf(func(owner process) bool { return owner.dir == dir })
	})
}

func (n *Network) close() {
	n.update(func() {
		n.closed = true
		n.closeIf(func(process) bool { return true })
	})
}

// update applies a change, and then releases the data and the dials that are no longer
// blocked.
func (n *Network) update(change func()) {
	n.mu.Lock()
	defer n.mu.Unlock()

	change()
	for c := range n.conns {
		c.flush()
	}
	n.changed.Broadcast()
}

// wake makes waiting dials and writes check their conditions again.
func (n *Network) wake() { n.update(func() {}) }

// closeIf closes the listeners and connections of the matching processes. n.mu must be held.
func (n *Network) closeIf(match func(owner process) bool) {
	for _, l := range n.listeners {
		if match(l.owner) {
			l.closeLocked()
		}
	}
	for c := range n.conns {
		if match(c.owner) {
			c.closeLocked()
		}
	}
}

// link returns the state of a route. n.mu must be held.
func (n *Network) link(r route) *link {
	if n.links[r] == nil {
		n.links[r] = new(link)
	}
	return n.links[r]
}

// blocked reports whether data on a route is held back. n.mu must be held.
func (n *Network) blocked(r route) bool {
	return n.link(r).cut || n.paused[r.from] || n.paused[r.to]
}

// arrival returns when size bytes that are sent now will arrive. n.mu must be held.
func (n *Network) arrival(r route, size int) time.Time {
	l, sent := n.link(r), time.Now()
	if l.rate > 0 {
		if l.busy.After(sent) {
			sent = l.busy
		}
		sent = sent.Add(time.Duration(size) * time.Second / time.Duration(l.rate))
		l.busy = sent
	}
	return sent.Add(n.latency + l.delay)
}
