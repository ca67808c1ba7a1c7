package gate

import (
	"context"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// defaultGrace is the default of [Options.StreamGrace], and its maximum while the caller can send commands.
	defaultGrace = 5 * time.Minute
	// sweepInterval is the delay between two checks of the requests in progress.
	sweepInterval = 500 * time.Millisecond
)

// request is a request in progress.
type request struct {
	token  string
	w      http.ResponseWriter
	cancel context.CancelFunc

	// hasInput is set while the caller can send more: during an upload, and after an upgrade.
	hasInput atomic.Bool

	// mu guards the next two fields. It is held during a check, and taken before the lock of [requests].
	mu      sync.Mutex
	granted *Token   // what the handler received; nil if the request was refused
	verdict *verdict // the latest one, which the cache may have evicted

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

// admit tracks a request and then checks it. Either the check sees a change of the files, or the sweep that
// follows the change sees the request. That sweep waits for the check, so a refusal is never aborted.
func (g *Gate) admit(r *request) (*verdict, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	g.track(r)
	v, err := g.check(r.token, nil, g.leeway)
	if err == nil {
		r.granted, r.verdict = v.granted, v
	}
	return v, err
}

// recheck returns an error if an admitted request must be aborted.
func (g *Gate) recheck(r *request) (*verdict, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.granted == nil {
		return nil, nil
	}
	grace := max(g.options.StreamGrace, g.leeway)
	if r.hasInput.Load() {
		grace = min(grace, defaultGrace)
	}
	v, err := g.check(r.token, r.verdict, grace)
	if err != nil {
		return v, err
	}
	if v.granted.Scope != r.granted.Scope {
		if scope := missing(strings.Fields(r.granted.Scope), strings.Fields(v.granted.Scope)); scope != "" {
			return v, invalid("it has lost the scope %s", scope)
		}
	}
	if missing(strings.Fields(v.granted.lostRoles), strings.Fields(r.granted.lostRoles)) != "" {
		return v, invalid("its service has lost a role")
	}
	r.verdict = v
	return v, nil
}

// watchInput maintains the field hasInput, and returns the body that the handler must read.
func (g *Gate) watchInput(r *request, served *http.Request) io.ReadCloser {
	switch {
	case g.options.StreamGrace <= defaultGrace:
		return served.Body
	case served.Header["Upgrade"] != nil || served.Method == http.MethodConnect: // HTTP/2 opens WebSockets with CONNECT
		r.hasInput.Store(true)
	case served.ContentLength != 0:
		r.hasInput.Store(true)
		return &upload{served.Body, served.ContentLength, r}
	}
	return served.Body
}

// upload is a body that clears its request's hasInput when all of it has been read.
type upload struct {
	io.ReadCloser
	remaining int64 // negative if the length is unknown
	request   *request
}

func (u *upload) Read(p []byte) (int, error) {
	n, err := u.ReadCloser.Read(p)
	u.remaining -= int64(n)
	if u.remaining == 0 || err == io.EOF {
		u.request.hasInput.Store(false)
	}
	return n, err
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
		if v, err := g.recheck(r); err != nil {
			if returned := g.requests.abort(r); returned != nil {
				aborted = append(aborted, returned)
				g.log("aborted a request in progress", v, err)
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
