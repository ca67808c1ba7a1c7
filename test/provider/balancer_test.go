//go:build integration && linux

package provider

import (
	"bytes"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

const (
	// requestDelay paces the callers, and spreads their requests so that faults interrupt logins.
	requestDelay = 40 * time.Millisecond
	// probeInterval is how long the balancer trusts a successful probe.
	probeInterval = 500 * time.Millisecond
)

// balancer sends requests to the ready replicas in turn, or to all if none is ready. It never retries.
type balancer struct {
	mu       sync.Mutex
	backends []*backend
	turn     int
}

type backend struct {
	*replica
	readyz  string    // URL of the probe
	readyAt time.Time // start of the last successful probe
}

func (b *balancer) add(p *replica, readyz string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.backends = append(b.backends, &backend{replica: p, readyz: readyz})
}

func (b *balancer) remove(p *replica) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.backends = slices.DeleteFunc(b.backends, func(b *backend) bool { return b.replica == p })
}

// pick probes on demand, so that a busy machine cannot leave it with outdated results.
func (b *balancer) pick() *replica {
	b.mu.Lock()
	defer b.mu.Unlock()
	ready := slices.DeleteFunc(slices.Clone(b.backends), func(b *backend) bool {
		if now := time.Now(); now.Sub(b.readyAt) > probeInterval {
			response, err := http.Get(b.readyz)
			if err != nil || response.Body.Close() != nil || response.StatusCode != http.StatusOK {
				return true
			}
			b.readyAt = now
		}
		return false
	})
	if len(ready) == 0 {
		ready = b.backends
	}
	b.turn++
	return ready[b.turn%len(ready)].replica
}

// listen serves the balancer to other programs, and returns its URL.
func (b *balancer) listen(t testing.TB) string {
	server := httptest.NewServer(&httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			time.Sleep(requestDelay)
			if r.Out.Body != nil { // the server closes it when the response begins, which could break off that response
				body, _ := io.ReadAll(r.Out.Body)
				r.Out.Body = io.NopCloser(bytes.NewReader(body))
			}
			r.Out.URL.Scheme, r.Out.URL.Host, _ = strings.Cut(b.pick().url, "://")
		},
		Transport: &http.Transport{DisableKeepAlives: true}, // no server can close an idle connection without a race
		ErrorLog:  log.New(t.Output(), "balancer: ", log.Lmicroseconds),
	})
	t.Cleanup(server.Close)
	return server.URL
}

// RoundTrip reports a failed connection as status 502.
func (b *balancer) RoundTrip(r *http.Request) (*http.Response, error) {
	time.Sleep(requestDelay)
	var body []byte
	response, err := b.pick().RoundTrip(r)
	if err == nil {
		defer response.Body.Close()
		body, err = io.ReadAll(response.Body)
	}
	if err != nil {
		return &http.Response{StatusCode: http.StatusBadGateway, Request: r, Body: io.NopCloser(strings.NewReader(err.Error()))}, nil
	}
	response.Body = io.NopCloser(bytes.NewReader(body))
	return response, nil
}
