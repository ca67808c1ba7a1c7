package provider

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/cpctl/cpctl/internal/base/text"
)

// Limits of a [fetcher].
const (
	fetchTimeout = 5 * time.Second

	// A document is cached for its Cache-Control max-age, within these bounds.
	minCacheTime = time.Minute
	maxCacheTime = 15 * time.Minute

	// maxStaleTime is the age up to which a document is used while its server is down.
	maxStaleTime = time.Hour

	// A URL is fetched at most once per minFetchPause. The pause doubles with each failure.
	minFetchPause = 10 * time.Second
	maxFetchPause = 5 * time.Minute

	maxCachedURLs = 1000

	// These limit the concurrent fetches of URLs for which no document is cached.
	maxNewFetches       = 128
	maxTenantNewFetches = 32
	maxCallerNewFetches = 8 // for one tenant
)

// errTemporary marks a fetch that may succeed later, unlike one of a missing or invalid document.
var errTemporary = errors.New("temporary failure")

// errStatus marks an error status that does not prove that a document has been withdrawn. Firewalls and
// deployments also cause 403 and 404, so only 410 discards the cached document.
var errStatus = errors.New("unexpected status")

// fetcher downloads, parses and caches documents. It follows no redirects.
type fetcher[T any] struct {
	client  *http.Client
	maxSize int64
	parse   func(address string, body []byte) (T, error)

	// mu guards the fields below and all entries. It is not held during a download.
	mu         sync.Mutex
	entries    map[string]*fetched[T] // by URL
	newFetches int
	shares     map[share]int // the parts of newFetches

	// downHosts has the time until which a host that did not respond gets no requests for new URLs.
	// Error responses do not count, or anyone could block a host by naming a missing document on it.
	downHosts map[origin]time.Time
}

// origin is a host and the tenant that fetches from it. One tenant's slow URL does not block the host
// for other tenants.
type origin struct{ tenant, host string }

// share is a tenant, or one caller's network at a tenant.
type share struct{ tenant, network string }

// fetched is the state of one URL.
type fetched[T any] struct {
	value     T
	fetchedAt time.Time // zero if there is no value
	expiresAt time.Time

	err     error // of the last attempt
	pause   time.Duration
	retryAt time.Time
	running chan struct{} // closed when the current download ends; nil if there is none
}

func newFetcher[T any](transport http.RoundTripper, maxSize int64, parse func(string, []byte) (T, error)) *fetcher[T] {
	return &fetcher[T]{
		client: &http.Client{
			Transport:     transport,
			Timeout:       fetchTimeout,
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		},
		maxSize:   maxSize,
		parse:     parse,
		entries:   map[string]*fetched[T]{},
		shares:    map[share]int{},
		downHosts: map[origin]time.Time{},
	}
}

// get returns the document at a URL. If sufficient is not nil and returns false for the cached
// document, get fetches the document again before it expires.
func (f *fetcher[T]) get(ctx context.Context, tenant, address string, sufficient func(T) bool) (T, error) {
	var none T
	u, err := url.Parse(address)
	if err != nil {
		return none, err
	}
	from := origin{tenant, strings.ToLower(u.Host)}

	f.mu.Lock()
	defer f.mu.Unlock()
	now, e := time.Now(), f.entries[address]
	if e == nil {
		e = &fetched[T]{}
	}
	if now.Before(e.expiresAt) {
		if sufficient == nil || sufficient(e.value) {
			return e.value, nil
		}
	}

	if e.running == nil && !now.Before(e.retryAt) {
		var charged []share // nil unless the URL is new
		if e.fetchedAt.IsZero() {
			ofTenant, ofCaller := share{tenant: tenant}, share{tenant, callOf(ctx).network().String()}
			hasUsedShare := f.shares[ofTenant] >= maxTenantNewFetches || f.shares[ofCaller] >= maxCallerNewFetches
			if hasUsedShare || f.newFetches >= maxNewFetches {
				return none, fmt.Errorf("%w: too many fetches are running", errTemporary)
			}
			if now.Before(f.downHosts[from]) {
				return none, fmt.Errorf("%w: the host recently did not respond", errTemporary)
			}
			charged = []share{ofTenant, ofCaller}
			f.newFetches++
			f.shares[ofTenant]++
			f.shares[ofCaller]++
		}
		f.add(address, e)
		e.running = make(chan struct{})
		go f.refresh(address, from, e, charged) // other requests share the result, so ctx must not cancel it
	}
	if running := e.running; running != nil {
		f.mu.Unlock()
		select {
		case <-running:
		case <-ctx.Done():
		}
		f.mu.Lock()
	}

	switch {
	case time.Since(e.fetchedAt) < maxStaleTime:
		return e.value, nil
	case e.err == nil:
		return none, errTemporary
	}
	return none, e.err
}

// add caches an entry. If the cache is full, it evicts a failed entry, or else the oldest document.
func (f *fetcher[T]) add(address string, e *fetched[T]) {
	if f.entries[address] == nil && len(f.entries) >= maxCachedURLs {
		var oldest string
		for other, candidate := range f.entries {
			if oldest == "" || candidate.fetchedAt.Before(f.entries[oldest].fetchedAt) {
				oldest = other
			}
		}
		delete(f.entries, oldest)
	}
	f.entries[address] = e
}

// refresh downloads a document and records the result in e.
func (f *fetcher[T]) refresh(address string, from origin, e *fetched[T], charged []share) {
	value, lifetime, err := f.download(address)
	if err != nil {
		slog.Warn("cannot fetch a client's metadata or keys", "url", address, "error", err)
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	now := time.Now()
	switch {
	case err == nil:
		e.value, e.fetchedAt, e.expiresAt, e.pause = value, now, now.Add(lifetime), 0
	case !errors.Is(err, errTemporary) && !errors.Is(err, errStatus): // the document has been withdrawn
		e.value, e.fetchedAt, e.expiresAt = value, time.Time{}, time.Time{}
	case errors.As(err, new(*url.Error)):
		if len(f.downHosts) >= maxCachedURLs {
			clear(f.downHosts)
		}
		f.downHosts[from] = now.Add(minFetchPause)
	}
	if err != nil {
		e.pause = min(max(2*e.pause, minFetchPause), maxFetchPause)
	}
	e.err, e.retryAt = err, now.Add(max(e.pause, minFetchPause))
	if charged != nil {
		f.newFetches--
	}
	for _, s := range charged {
		if f.shares[s]--; f.shares[s] == 0 {
			delete(f.shares, s)
		}
	}
	close(e.running)
	e.running = nil
}

func (f *fetcher[T]) download(address string) (value T, lifetime time.Duration, err error) {
	r, err := http.NewRequest(http.MethodGet, address, nil)
	if err != nil {
		return value, 0, err
	}
	r.Header.Set("Accept", "application/json, application/jwk-set+json")
	r.Close = true // http.DefaultTransport would keep using an HTTP/2 connection that has died silently
	res, err := f.client.Do(r)
	if errors.Is(err, errNotPublic) {
		return value, 0, err
	}
	if err != nil {
		return value, 0, fmt.Errorf("%w: %w", errTemporary, err)
	}
	defer res.Body.Close()
	if res.StatusCode >= http.StatusInternalServerError || res.StatusCode == http.StatusTooManyRequests {
		return value, 0, fmt.Errorf("%w: status %d", errTemporary, res.StatusCode)
	}
	if res.StatusCode == http.StatusGone {
		return value, 0, errors.New("status 410")
	}
	if res.StatusCode != http.StatusOK {
		return value, 0, fmt.Errorf("%w %d", errStatus, res.StatusCode)
	}

	body, err := io.ReadAll(io.LimitReader(res.Body, f.maxSize+1))
	if err != nil {
		return value, 0, fmt.Errorf("%w: %w", errTemporary, err)
	}
	if int64(len(body)) > f.maxSize {
		return value, 0, fmt.Errorf("the document is larger than %d KiB", f.maxSize>>10)
	}
	if body, err = text.Decode(body); err != nil {
		return value, 0, fmt.Errorf("the document %w", err)
	}
	value, err = f.parse(address, body)
	return value, cacheTime(res.Header.Get("Cache-Control")), err
}

// cacheTime returns how long to cache a response with the given Cache-Control header.
func cacheTime(header string) time.Duration {
	lifetime := maxCacheTime
	for directive := range strings.SplitSeq(strings.ToLower(header), ",") {
		name, value, _ := strings.Cut(strings.TrimSpace(directive), "=")
		if name == "no-store" || name == "no-cache" {
			return minCacheTime
		}
		if seconds, err := strconv.ParseUint(value, 10, 32); name == "max-age" && err == nil {
			lifetime = min(lifetime, time.Duration(seconds)*time.Second)
		}
	}
	return max(lifetime, minCacheTime)
}
