package gate

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"
)

const (
	// expiryGrace is how long a request in progress may outlive its token.
	expiryGrace = 5 * time.Minute
	// sweepInterval is the delay between two checks of the requests in progress.
	sweepInterval = 500 * time.Millisecond
)

// request is a request in progress.
type request struct {
	token  string
	w      http.ResponseWriter
	cancel context.CancelFunc

	// returned is created when the request is aborted, and closed when its handler has returned.
	returned chan struct{}
}

// requests holds the requests in progress. Its lock also guards their field returned, and keeps an abort away
// from a connection that has moved on to another caller's request.
type requests struct {
	mu        sync.Mutex
	open      map[*request]struct{}
	scheduled bool // a sweep is scheduled
}

func (g *Gate) track(r *request) {
	g.requests.mu.Lock()
	defer g.requests.mu.Unlock()
	if g.requests.open == nil {
		g.requests.open = map[*request]struct{}{}
	}
	g.requests.open[r] = struct{}{}
	g.scheduleSweep()
}

// scheduleSweep needs the lock. There is a timer only while there are requests, so a gate needs no Close method.
func (g *Gate) scheduleSweep() {
	if g.requests.scheduled || len(g.requests.open) == 0 {
		return
	}
	g.requests.scheduled = true
	time.AfterFunc(sweepInterval, func() {
		g.abortRefused()
		g.requests.mu.Lock()
		defer g.requests.mu.Unlock()
		g.requests.scheduled = false
		g.scheduleSweep()
	})
}

// untrack is called when the handler has returned. After an abort, it makes the server drop the connection,
// so that the response does not look complete.
func (g *Gate) untrack(r *request, served *http.Request) {
	g.requests.mu.Lock()
	defer g.requests.mu.Unlock()
	delete(g.requests.open, r)
	if r.returned != nil {
		close(r.returned)
		if served.Context().Value(http.ServerContextKey) != nil {
			panic(http.ErrAbortHandler)
		}
	}
}

// Sweep aborts the requests in progress whose token is no longer accepted, and waits until their handlers
// have returned or ctx is done. A gate also does this by itself twice a second.
func (g *Gate) Sweep(ctx context.Context) error {
	for _, returned := range g.abortRefused() {
		select {
		case <-returned:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// abortRefused returns the field returned of each request that it has aborted, now or earlier.
func (g *Gate) abortRefused() (aborted []chan struct{}) {
	g.requests.mu.Lock()
	open := slices.Collect(maps.Keys(g.requests.open))
	g.requests.mu.Unlock()

	for _, r := range open {
		if token, err := g.check(r.token, expiryGrace); err != nil {
			if returned := g.requests.abort(r); returned != nil {
				aborted = append(aborted, returned)
				g.log("aborted a request in progress", token, err)
			}
		}
	}
	return aborted
}

// abort returns nil if the request has finished. The deadlines unblock a handler whose caller has stalled.
func (rs *requests) abort(r *request) chan struct{} {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if _, open := rs.open[r]; !open {
		return nil
	}
	if r.returned == nil {
		r.returned = make(chan struct{})
	}
	connection, past := http.NewResponseController(r.w), time.Unix(1, 0)
	connection.SetWriteDeadline(past)
	connection.SetReadDeadline(past)
	r.cancel()
	return r.returned
}
