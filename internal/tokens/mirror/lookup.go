package mirror

import (
	"context"
	"net"
	"sync"
	"time"

	"github.com/cpctl/cpctl/internal/base/hosts"
)

const (
	// lookupWait is how long attempts wait for a lookup. It allows for one silent name server, which costs five
	// seconds.
	lookupWait = 6 * time.Second

	// lateResultLife is how long attempts use the addresses from a lookup that took longer than lookupWait. The
	// result must outlast the rest of its round and the next pause, but it hides a member's move for as long.
	lateResultLife = 30 * time.Second
)

// resolver keeps a name whose lookup hangs from holding up a round of connection attempts. The system's resolver may
// take a minute to give up, and until the round ends, the mirror neither retries the other members, nor rereads its
// token, nor withdraws after a revocation.
//
// A timeout alone would make a slow name server unusable. A lookup therefore continues after its attempt has
// failed, and a later round uses the result.
type resolver struct {
	lookup hosts.Lookup
	ctx    context.Context
	close  context.CancelFunc // ends all lookups

	mu     sync.Mutex
	latest map[string]*hostLookup // by host
}

// A hostLookup is one call of the system's resolver.
type hostLookup struct {
	deadline time.Time // after which attempts no longer wait for it

	done  chan struct{} // closed when the fields below are set
	ended time.Time
	ips   []string
	err   error
}

func newResolver(lookup hosts.Lookup) *resolver {
	ctx, cancel := context.WithCancel(context.Background())
	return &resolver{lookup: lookup, ctx: ctx, close: cancel, latest: map[string]*hostLookup{}}
}

// lookupHost returns the addresses of a host, which the caller must not modify. It takes at most lookupWait.
func (r *resolver) lookupHost(ctx context.Context, host string) ([]string, error) {
	l := r.joinOrStart(host)
	ctx, cancel := context.WithDeadline(ctx, l.deadline)
	defer cancel()
	select {
	case <-l.done:
	case <-ctx.Done():
	}
	if !l.isDone() {
		return nil, &net.DNSError{Name: host, Err: "no response yet", IsTimeout: true, UnwrapErr: ctx.Err()}
	}
	return l.ips, l.err
}

// joinOrStart returns the host's latest lookup if that is still of use, and otherwise starts one.
func (r *resolver) joinOrStart(host string) *hostLookup {
	r.mu.Lock()
	defer r.mu.Unlock()
	if l := r.latest[host]; l != nil && l.isReusable() {
		return l
	}

	l := &hostLookup{deadline: time.Now().Add(lookupWait), done: make(chan struct{})}
	r.latest[host] = l
	go func() {
		defer close(l.done)
		l.ips, l.err = r.lookup(r.ctx, host)
		l.ended = time.Now()
	}()
	return l
}

func (l *hostLookup) isDone() bool {
	select {
	case <-l.done:
		return true
	default:
		return false
	}
}

// isReusable reports whether the lookup is in progress, or has recently succeeded too late for its attempt. A
// timely result is not reused, because members move.
func (l *hostLookup) isReusable() bool {
	if !l.isDone() {
		return true
	}
	wasLate := !l.ended.Before(l.deadline)
	return l.err == nil && wasLate && time.Since(l.ended) < lateResultLife
}
