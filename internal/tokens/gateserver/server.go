// Package gateserver is the HTTP server of "cpctl gate". Each of its listeners forwards admitted requests to one
// API, or answers a proxy's subrequests for any number of APIs. Package gate makes the decisions.
//
// The API and its scopes come from the listener and from the path of a subrequest. They never come from a
// header or the query, because proxies pass those on from the caller. Start reading at [endpoint.ServeHTTP].
package gateserver

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cpctl/cpctl/internal/base/limit"
	"github.com/cpctl/cpctl/internal/login/loginrules"
	"github.com/cpctl/cpctl/internal/tokens/reload"
	"github.com/cpctl/cpctl/pkg/gate"
	"github.com/cpctl/cpctl/pkg/reader"
)

const (
	// cacheSize limits the memory of the tokens that all APIs together remember.
	cacheSize = 24 << 20
	// readTimeout limits the time for sending a request, except for the body of one that is forwarded.
	readTimeout = 10 * time.Second
	// idleTimeout exceeds that of common load balancers. If the gate closed a connection first, a request could get lost.
	idleTimeout = 620 * time.Second
)

// Config configures a [Server].
type Config struct {
	// APIs maps the NAME of /check/NAME to an API. The API with the empty name is checked at /check.
	APIs map[string]API

	// MaxFiles is the number of file descriptors that the process may use. Zero means no limit.
	MaxFiles int

	// Certificate is nil for a server without TLS.
	Certificate *reload.Value[*tls.Certificate]

	// AccessLog is nil if requests are not logged.
	AccessLog *AccessLog
}

// API holds the settings of one API.
type API struct {
	// Options must leave Cache, StrictExpiry and DropLostScopes to the server.
	gate.Options

	// Listen is the address of the API's own listener. The APIs without one share a listener.
	Listen string

	// To, if not nil, is the origin to which requests are forwarded. The API must then not share its listener.
	To *url.URL

	// Socket, if not empty, is the path of the Unix socket that is dialed instead of the host of To.
	Socket string

	// PassToken forwards the Authorization header too.
	PassToken bool
}

// A Server protects APIs.
type Server struct {
	config    Config
	files     *reader.Cache
	sockets   *sockets
	stopping  context.Context // done when the listeners are closed
	stop      context.CancelFunc
	apis      []*api               // sorted by name
	proxied   []*api               // those with To
	endpoints map[string]*endpoint // see [Server.Serve] for the names
	logged    limit.Once
	period    atomic.Pointer[servingPeriod]

	requests  [len(Results)]atomic.Uint64
	apiErrors atomic.Uint64
	open      atomic.Int64
}

type api struct {
	API
	*gate.Gate
	resource *url.URL
	forward  http.Handler // nil without To
	reached  atomic.Bool  // the API has accepted a connection
}

// New returns a server that decides with the given files.
func New(files *reader.Cache, c Config) (*Server, error) {
	sockets, maxIdle := newSockets(c.MaxFiles)
	s := &Server{config: c, files: files, sockets: sockets, endpoints: map[string]*endpoint{}}
	s.stopping, s.stop = context.WithCancel(context.Background())
	s.Resume()

	cache := gate.NewCache(cacheSize)
	for _, name := range slices.Sorted(maps.Keys(c.APIs)) {
		a := &api{API: c.APIs[name]}
		// An API that receives the token would reject an expired one. It would also trust the lost scopes, as it
		// might after a subrequest.
		a.Cache, a.StrictExpiry, a.DropLostScopes = cache, a.PassToken, a.To != nil && !a.PassToken
		var err error
		if a.Gate, err = gate.New(files, a.Options); err != nil {
			return nil, err
		}
		a.resource, _ = url.Parse(a.Resource) // gate.New has validated it
		if a.To != nil {
			s.proxied = append(s.proxied, a)
		}
		s.apis = append(s.apis, a)

		listener := ""
		if a.Listen != "" {
			listener = name
			sockets.acquire(1) // without room, no caller gets in either
		}
		if s.endpoints[listener] == nil {
			s.endpoints[listener] = s.newEndpoint()
		}
		s.endpoints[listener].add(name, a)
	}
	for _, a := range s.proxied {
		a.forward = s.newProxy(a, max(maxIdle/len(s.proxied), 1))
	}
	return s, nil
}

// Serve serves requests until [Server.Shutdown] is called or the listener fails. The name is that of an API
// with [API.Listen], or empty for the listener that the others share.
func (s *Server) Serve(name string, l net.Listener) error {
	if s.config.Certificate != nil {
		return s.endpoints[name].http.ServeTLS(l, "", "")
	}
	return s.endpoints[name].http.Serve(l)
}

var errSuspended = errors.New("the gate's own token is unusable or has expired, so its state may lack revocations")

// A servingPeriod is a context that is done when the server is suspended.
type servingPeriod struct {
	context.Context
	end context.CancelFunc
}

// Suspend aborts the forwarded requests, and makes the server respond with 503 instead of checking tokens.
func (s *Server) Suspend() { s.period.Load().end() }

// Resume makes a suspended server check tokens again.
func (s *Server) Resume() {
	ctx, end := context.WithCancel(context.Background())
	s.period.Store(&servingPeriod{ctx, end})
}

func (s *Server) suspended() bool { return s.period.Load().Err() != nil }

// Drain asks callers to close their connections. Requests are still served.
func (s *Server) Drain() {
	for _, e := range s.endpoints {
		e.http.SetKeepAlivesEnabled(false)
	}
}

// Shutdown stops accepting requests, ends the streams of notifications, and closes the connections of the requests
// that have not finished when ctx is done. WebSockets stay open until a sweep aborts them or the process exits.
func (s *Server) Shutdown(ctx context.Context) {
	var wg sync.WaitGroup
	for _, e := range s.endpoints {
		wg.Go(func() {
			_ = e.http.Shutdown(ctx) // other streams may never finish
			_ = e.http.Close()
		})
	}
	wg.Wait()
}

// Sweep aborts the forwarded requests whose token is no longer accepted, and waits until they have ended. A
// request that is slow to end does not delay those of other APIs.
func (s *Server) Sweep(ctx context.Context) error {
	var wg sync.WaitGroup
	errs := make([]error, len(s.proxied))
	for i, a := range s.proxied {
		wg.Go(func() { errs[i] = a.Sweep(ctx) })
	}
	wg.Wait()
	return cmp.Or(errs...)
}

// Results names the elements of [Figures.Requests].
var Results = [...]string{admitted: "admitted", unauthorized: "unauthorized", forbidden: "forbidden", undecided: "undecided"}

const (
	admitted = iota
	unauthorized
	forbidden
	undecided
)

// count records the result of checking a request's token, for the metrics and the access log.
func (s *Server) count(w http.ResponseWriter, token *gate.Token, err error) {
	noteVerdict(w, token, err)
	result := undecided
	switch {
	case err == nil:
		result = admitted
	case errors.Is(err, gate.ErrInvalid):
		result = unauthorized
	case errors.Is(err, gate.ErrScope):
		result = forbidden
	}
	s.requests[result].Add(1)
}

// Figures holds the statistics of a [Server].
type Figures struct {
	Requests       [len(Results)]uint64
	APIErrors      uint64
	Open           int64
	DroppedLines   int             // of the access log
	CertificateEnd time.Time       // zero without TLS
	Gated          map[string]bool // by tenant; those that cannot be read are missing
}

// Figures returns the current statistics.
func (s *Server) Figures() Figures {
	f := Figures{APIErrors: s.apiErrors.Load(), Open: s.open.Load(), DroppedLines: s.config.AccessLog.droppedLines(), Gated: map[string]bool{}}
	for _, a := range s.apis {
		if t, err := s.files.Tenant(a.Tenant); err == nil {
			f.Gated[a.Tenant] = t.Gated
		}
	}
	for i := range s.requests {
		f.Requests[i] = s.requests[i].Load()
	}
	if s.config.Certificate != nil {
		f.CertificateEnd = s.config.Certificate.Get().Leaf.NotAfter
	}
	return f
}

// Ready returns an error if the server cannot decide for any of its APIs.
func (s *Server) Ready() (err error) {
	if s.suspended() {
		return errSuspended
	}
	for _, a := range s.apis {
		if _, err = s.files.Tenant(a.Tenant); err == nil {
			break
		}
	}
	return err
}

// Reach returns an error until some API can be served: it has accepted a first connection, or has no [API.To].
// Other failures do not count, because a load balancer would then drop every gate for one API that is down.
func (s *Server) Reach() (err error) {
	if slices.ContainsFunc(s.apis, func(a *api) bool { return a.To == nil || a.reached.Load() }) {
		return nil
	}

	// The attempts may outlast an impatient probe, and then count for the next one.
	ctx, cancel := context.WithCancel(s.stopping)
	defer cancel()
	results := make(chan error, len(s.proxied))
	for _, a := range s.proxied {
		go func() { results <- a.probe(ctx) }() // an API that hangs must not delay the others
	}
	for range s.proxied {
		if err = <-results; err == nil {
			break
		}
	}
	return err
}

func (a *api) probe(ctx context.Context) error {
	conn, err := a.dial(ctx)
	if err != nil {
		return fmt.Errorf("waiting for the API %s: %w", a.Resource, err)
	}
	return conn.Close()
}

// LogProblems warns about the APIs for which every token would be refused, or would lack an optional scope.
func (s *Server) LogProblems() {
	for _, a := range s.apis {
		log := slog.With("tenant", a.Tenant, "resource", a.Resource)
		switch t, err := s.files.Tenant(a.Tenant); {
		case errors.Is(err, reader.ErrNotFound):
			log.Warn("the tenant does not exist, or the gate's token or trust does not include it")
		case err == nil && !t.Gated:
			log.Warn("the tenant's tokens are refused until it has gated=true")
		case err == nil:
			s.logScopeProblems(log, a, t)
		}
	}
}

func (s *Server) logScopeProblems(log *slog.Logger, a *api, t *reader.Tenant) {
	isMissing := func(scope string) bool {
		_, err := s.files.Scope(t.Slug, scope)
		return errors.Is(err, reader.ErrNotFound)
	}
	for _, scope := range a.Scopes {
		if isMissing(scope) {
			log.Warn("the tenant lacks a required scope, so every token is refused", "scope", scope)
		}
	}

	// A gate does not receive the field registration, but only a listed resource is open to self-registered clients.
	isOpen := slices.ContainsFunc(t.Resources, func(r reader.Resource) bool { return loginrules.SameAudience(r.URI, a.Resource) })
	for _, scope := range a.OptionalScopes {
		if isMissing(scope) {
			log.Warn("the tenant lacks an optional scope, so no token has it", "scope", scope)
		} else if isOpen && !slices.Contains(t.RegistrationScopes, scope) {
			log.Warn("self-registered clients cannot get an optional scope; add it to the tenant's registration_scopes", "scope", scope)
		}
	}
}

// warn logs each message at most once a minute, because callers can cause it.
func (s *Server) warn(message string, attributes ...any) { s.warnOnce(message, message, attributes...) }

// warnOnce logs at most once a minute for each key.
func (s *Server) warnOnce(key, message string, attributes ...any) {
	if first, repeats := s.logged.First(key, ""); first {
		slog.Warn(message, append(attributes, "repeats", repeats)...)
	}
}

func (s *Server) warnOfLimit() {
	s.warn("refused a caller because there are too many connections; raise the limit of open files", "limit", s.config.MaxFiles)
}

// errorLog receives the log of net/http.
type errorLog struct{ *Server }

func (l errorLog) Write(line []byte) (int, error) {
	l.warn("a connection failed", "error", strings.TrimSpace(string(line)))
	return len(line), nil
}
