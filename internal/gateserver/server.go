// Package gateserver is the HTTP server of "cpctl gate". It forwards admitted requests to one API, or answers
// a proxy's subrequests for any number of APIs. Package gate makes the decisions.
//
// The API and its scopes come from the configuration and from the path of a subrequest. They never come from a
// header or the query, because proxies pass those on from the caller. Start reading at [Server.ServeHTTP].
package gateserver

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/cpctl/cpctl/internal/base/limit"
	"github.com/cpctl/cpctl/internal/reload"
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
}

// API holds the settings of one API.
type API struct {
	// Options must leave Cache, StrictExpiry and DropLostScopes to the server.
	gate.Options

	// To, if not nil, is the origin to which requests are forwarded. The server must then have no other API.
	To *url.URL

	// PassToken forwards the Authorization header too.
	PassToken bool
}

// A Server protects APIs.
type Server struct {
	config   Config
	files    *reader.Cache
	http     *http.Server
	sockets  *sockets
	stopping context.Context // done when the listener is closed
	apis     []*api          // sorted by name
	byPath   map[string]*api // by the path of the subrequest
	logged   limit.Once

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
	s := &Server{config: c, files: files, sockets: sockets, byPath: map[string]*api{}}
	s.http = &http.Server{
		Handler: s, TLSConfig: reload.TLSConfig(c.Certificate), ErrorLog: log.New(errorLog{s}, "", 0),
		ReadTimeout: readTimeout, IdleTimeout: idleTimeout, MaxHeaderBytes: 64 << 10, DisableGeneralOptionsHandler: true,
		ConnContext: func(ctx context.Context, c net.Conn) context.Context { return context.WithValue(ctx, connKey{}, c) },
		ConnState: func(c net.Conn, state http.ConnState) {
			if !sockets.track(c, state) {
				s.warnOfLimit()
			}
		},
	}
	stopping, stop := context.WithCancel(context.Background())
	s.stopping = stopping
	s.http.RegisterOnShutdown(stop)
	s.http.RegisterOnShutdown(sockets.closeNew)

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
			a.forward = s.newProxy(a, maxIdle)
		}
		s.apis = append(s.apis, a)
		s.byPath[strings.TrimSuffix("/check/"+name, "/")] = a
	}
	return s, nil
}

// Serve serves requests until [Server.Shutdown] is called or the listener fails.
func (s *Server) Serve(l net.Listener) error {
	if s.config.Certificate != nil {
		return s.http.ServeTLS(l, "", "")
	}
	return s.http.Serve(l)
}

// Drain asks callers to close their connections. Requests are still served.
func (s *Server) Drain() { s.http.SetKeepAlivesEnabled(false) }

// Shutdown stops accepting requests, ends the streams of notifications, and closes the connections of the requests
// that have not finished when ctx is done. WebSockets stay open until a sweep aborts them or the process exits.
func (s *Server) Shutdown(ctx context.Context) {
	_ = s.http.Shutdown(ctx) // other streams may never finish
	_ = s.http.Close()
}

// Sweep aborts the forwarded requests whose token is no longer accepted, and waits until they have ended.
func (s *Server) Sweep(ctx context.Context) error {
	return s.apis[0].Sweep(ctx) // a server with several APIs forwards nothing
}

// ServeHTTP forwards a request, or answers a subrequest.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if a := s.apis[0]; a.forward != nil {
		// After an upgrade to h2c, the caller could send requests with any headers.
		if !strings.EqualFold(r.Header.Get("Upgrade"), "websocket") {
			delete(r.Header, "Upgrade")
		}
		if a.ServePublic(w, r) {
			return
		}
		if err := a.Serve(w, r, a.forward); err != nil {
			s.count(err)
		}
		return
	}

	if a := s.byPath[r.URL.Path]; a != nil {
		token, err := a.Authorize(w, r)
		if s.count(err); err == nil {
			setIdentity(w.Header(), token)
		}
		return
	}
	// A proxy takes any success for an approval, so nothing below /check is public.
	if strings.HasPrefix(r.URL.Path+"/", "/check/") {
		s.warn("refused a subrequest for an unknown API", "path", fmt.Sprintf("%.100s", r.URL.Path))
	} else if s.servePublic(w, r) {
		return
	}
	s.apis[0].AllowOrigin(w.Header(), r)
	http.NotFound(w, r)
}

// servePublic serves metadata and preflights. The host only selects among resources that have the same path.
func (s *Server) servePublic(w http.ResponseWriter, r *http.Request) bool {
	for _, anyHost := range []bool{false, true} {
		for _, a := range s.apis {
			if (anyHost || strings.EqualFold(a.resource.Host, r.Host)) && a.ServePublic(w, r) {
				return true
			}
		}
	}
	return false
}

// Results names the elements of [Figures.Requests].
var Results = [...]string{admitted: "admitted", unauthorized: "unauthorized", forbidden: "forbidden", undecided: "undecided"}

const (
	admitted = iota
	unauthorized
	forbidden
	undecided
)

// count records the result of checking a request's token.
func (s *Server) count(err error) {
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
	CertificateEnd time.Time       // zero without TLS
	Gated          map[string]bool // by tenant; those that cannot be read are missing
}

// Figures returns the current statistics.
func (s *Server) Figures() Figures {
	f := Figures{APIErrors: s.apiErrors.Load(), Open: s.open.Load(), Gated: map[string]bool{}}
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
	for _, a := range s.apis {
		if _, err = s.files.Tenant(a.Tenant); err == nil {
			break
		}
	}
	return err
}

// Reach returns an error until the API has accepted a first connection. Later failures do not count, because a
// load balancer would then drop every gate of an API that is down.
func (s *Server) Reach() error {
	a := s.apis[0]
	if a.To == nil || a.reached.Load() {
		return nil
	}
	conn, err := a.dial(s.stopping) // it may outlast an impatient probe, and then counts for the next one
	if err != nil {
		return fmt.Errorf("waiting for the API: %w", err)
	}
	return conn.Close()
}

// LogProblems warns about the APIs for which every token would be refused.
func (s *Server) LogProblems() {
	for _, a := range s.apis {
		switch t, err := s.files.Tenant(a.Tenant); {
		case errors.Is(err, reader.ErrNotFound):
			slog.Warn("the tenant does not exist, or the gate's token or trust does not include it", "tenant", a.Tenant, "resource", a.Resource)
		case err == nil && !t.Gated:
			slog.Warn("the tenant's tokens are refused until it has gated=true", "tenant", a.Tenant, "resource", a.Resource)
		case err == nil:
			for _, scope := range a.Scopes {
				if _, err := s.files.Scope(a.Tenant, scope); errors.Is(err, reader.ErrNotFound) {
					slog.Warn("the tenant lacks a required scope, so every token is refused", "tenant", a.Tenant, "resource", a.Resource, "scope", scope)
				}
			}
		}
	}
}

// warn logs each message at most once a minute, because callers can cause it.
func (s *Server) warn(message string, attributes ...any) {
	if first, repeats := s.logged.First(message, ""); first {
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
