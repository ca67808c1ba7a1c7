package server

import (
	"errors"
	"net/http"
	"net/netip"
	"sync"
	"time"

	"github.com/cpctl/cpctl/internal/base/caller"
)

// withCaller returns the request with the address of its caller as RemoteAddr.
func withCaller(r *http.Request, proxies []netip.Prefix) *http.Request {
	if len(proxies) > 0 && r.Header["X-Forwarded-For"] != nil {
		r = r.WithContext(r.Context())
		r.RemoteAddr = netip.AddrPortFrom(caller.Address(r, proxies), 0).String()
	}
	return r
}

var errTooMany = errors.New("too many attempts from this address")

// maxNetworks bounds the memory of a limiter. See [limiter.failClosed].
const maxNetworks = 50_000

// limiter counts requests per IPv4 address or IPv6 /64 network.
type limiter struct {
	perMinute int // zero for no limit

	// failClosed rejects the networks that exceed maxNetworks, instead of leaving them unlimited.
	failClosed bool

	mu     sync.Mutex
	reset  time.Time
	counts map[netip.Prefix]int
}

func (l *limiter) allow(r *http.Request) bool {
	if l.perMinute <= 0 {
		return true
	}
	network := caller.Network(caller.Parse(r.RemoteAddr))

	l.mu.Lock()
	defer l.mu.Unlock()
	if now := time.Now(); now.After(l.reset) {
		l.reset, l.counts = now.Add(time.Minute), map[netip.Prefix]int{}
	}
	if l.counts[network] == 0 && len(l.counts) >= maxNetworks {
		return !l.failClosed
	}
	if l.counts[network] >= l.perMinute {
		return false
	}
	l.counts[network]++
	return true
}

// refund stops counting a request that was allowed. Counting only afterward would admit any number of concurrent guesses.
func (l *limiter) refund(r *http.Request) {
	network := caller.Network(caller.Parse(r.RemoteAddr))
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.counts[network] > 0 {
		l.counts[network]--
	}
}
