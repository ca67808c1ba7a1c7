// Package server adds what a browser sees to the provider in package provider: sessions, and the pages
// for consent, logout, devices and errors. It also limits the logins that one address can start, and
// has a health check. The program cpctl-provider and examples/login are both built on it.
//
// The application only identifies users and supplies their claims:
//
//	s, err := server.New(files, server.Options{
//		Provider: provider.Options{SecretKey: key, Store: store, KeyDir: keysDir, Claims: users.Claims},
//		Authenticate: func(w http.ResponseWriter, r *http.Request, login *provider.Login) (*server.Session, error) {
//			if user := users.CheckPassword(r); user != nil {
//				return &server.Session{Subject: user.ID, Name: user.Name, AuthTime: time.Now()}, nil
//			}
//			server.WritePage(w, http.StatusOK, "Log in", loginForm)
//			return nil, nil
//		},
//	})
//	...
//	http.ListenAndServe(address, s)
//
// # The states of a login
//
// A login is stored under a random ID, which the URLs of its pages carry. It is in one of these states:
//
//  1. Started. The provider has accepted an authorization request or a user code, and sent the browser to
//     /login. With an acceptable session, the login continues in state 3. Otherwise the server calls
//     [Options.Authenticate], which returns a session, shows a form, or redirects to another provider.
//  2. At another provider. The browser returns to /callback, where the [CallbackResult] leads to state 3, back
//     to state 1, or to a denial.
//  3. Signed in. The login has a user and a new ID, and the browser is at /consent. The server applies the
//     restrictions, and asks for approval if that is needed. If the browser has lost its session, it returns to /login.
//  4. Finished. The client has been sent a code or an error.
//
// An ID that has been used leaves a receipt, with which a repeated request resumes at the current state.
//
// Start reading at [New], and then at login.go.
package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/netip"
	"strings"
	"time"

	"github.com/cpctl/cpctl/pkg/provider"
	"github.com/cpctl/cpctl/pkg/reader"
)

// Options configures a [Server]. Provider and Authenticate are required.
type Options struct {
	// Provider configures the protocol endpoints. [New] sets the options for pages and logouts, and turns
	// on AllScopesByDefault and TypedAccessTokens.
	//
	// Claims or SessionClaims is also called before a session is used for a login, so [provider.ErrNoUser]
	// locks a user out. Observe also receives the events of the pages, with the Endpoint "login" for a
	// user who has authenticated or been refused, and "page" for the rest.
	Provider provider.Options

	// Authenticate identifies a user whose browser has no acceptable session. It handles GET and POST
	// requests for ISSUER/login. If it has written a response, such as a form or a redirect to another
	// provider, it returns nil and no error. Forms from other sites never reach it.
	Authenticate func(w http.ResponseWriter, r *http.Request, login *provider.Login) (*Session, error)

	// HandleCallback, if set, handles ISSUER/callback, to which another provider sends the browser back. It
	// writes no response. With an error, it should still return as much of the result as it knows. If another
	// browser started the login, it must return [provider.ErrNoLogin].
	//
	// With HandleCallback, the server expects that a new login rarely needs the user's attention. It then also
	// calls Authenticate if the session is about to end, has none of the requested ACRValues, or has claims
	// that a restriction refuses, and if the login has a kc_action.
	HandleCallback func(r *http.Request, tenant *reader.Tenant) (CallbackResult, error)

	// Register, if set, handles ISSUER/register and the paths below it. URL.Path is relative to the issuer.
	Register http.Handler

	// TrustedProxies may set X-Forwarded-For. In the requests that the server passes to the functions
	// above, RemoteAddr is the address that these proxies report.
	TrustedProxies []netip.Prefix

	// LoginsPerMinute limits the logins and logouts that one IPv4 address or IPv6 /64 network can start
	// at this server. Zero means no limit.
	LoginsPerMinute int
}

// A Refusal is an error with which Authenticate or HandleCallback ends a login with status 403. If they also return
// the session of the refused user, the page names that account and offers to use another.
type Refusal struct {
	Message string // shown to the user
	Reason  string // logged for the operator
}

func (e *Refusal) Error() string { return e.Reason }

// ErrMisconfigured, if an error of Authenticate or HandleCallback wraps it, tells the user to contact an
// administrator instead of trying again later. Unlike a [Refusal], it is reported as a failure of the server.
var ErrMisconfigured = errors.New("the login is misconfigured")

// Server is an OpenID provider for all tenants in the published files.
type Server struct {
	options  Options
	files    *reader.Reader
	cache    *reader.Cache // for error pages; the provider has its own
	provider *provider.Provider
	sessions sessions

	// starts counts requests that store a new login or logout, attempts the calls of Authenticate,
	// guesses the wrong user codes that were entered, and links those that came in a URL.
	starts, attempts, guesses, links limiter
}

// New returns a server for the tenants in the files of a mirror or node.
func New(files *reader.Reader, o Options) (_ *Server, err error) {
	if o.Authenticate == nil {
		return nil, errors.New("option Authenticate is required")
	}
	s := &Server{
		options:  o,
		files:    files,
		cache:    reader.NewCache(files),
		sessions: sessions{o.Provider.Store},
		starts:   limiter{perMinute: o.LoginsPerMinute},
		attempts: limiter{perMinute: o.LoginsPerMinute},
		guesses:  limiter{perMinute: guessesPerMinute, failClosed: true},
		links:    limiter{perMinute: guessesPerMinute, failClosed: true},
	}

	p := o.Provider
	p.Pages, p.Refuse, p.Logout, p.BackendLogout = s.pages(), s.refuse, s.sessions.endAll, s.endChain
	p.DevicePage, p.LogoutPage = "/device", "/logout"
	p.AllScopesByDefault, p.TypedAccessTokens = true, true
	if s.provider, err = provider.New(files, p); err != nil {
		return nil, err
	}
	return s, nil
}

// FlushUseReports calls [provider.Provider.FlushUseReports].
func (s *Server) FlushUseReports() error { return s.provider.FlushUseReports() }

// ServeHTTP implements http.Handler.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	r = withCaller(r, s.options.TrustedProxies)
	path := provider.StandardPath(r.URL.Path)
	isDevice := strings.HasSuffix(path, "/device_authorization")
	startsLogin := isDevice || strings.HasSuffix(path, "/authorize") || strings.HasSuffix(path, "/end_session")
	switch {
	case !startsLogin || s.starts.allow(r):
		s.provider.ServeHTTP(w, r)
	case isDevice: // the caller is a program
		s.observe(r, provider.Event{Endpoint: "device_authorization", Error: "slow_down", Reason: errTooMany.Error()})
		w.Header().Set("Retry-After", "60")
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusTooManyRequests)
		fmt.Fprintln(w, `{"error":"slow_down"}`)
	default:
		s.fail(w, r, provider.Event{Endpoint: "page"}, errTooMany)
	}
}

// observe reports an event to the application. If it does not observe events, only failures of the
// server are logged.
func (s *Server) observe(r *http.Request, e provider.Event) {
	if tenant := s.provider.Tenant(r); tenant != nil {
		e.Tenant = tenant.Slug
	}
	switch {
	case s.options.Provider.Observe != nil:
		s.options.Provider.Observe(r, e)
	case e.Error == codeUnavailable:
		slog.ErrorContext(r.Context(), "cannot serve a page", "path", r.URL.Path, "error", e.Reason)
	}
}

// HealthCheck returns a handler that responds with 503 while the files cannot be read. If maxAge is not
// zero, it also fails if the files may have missed a change, such as a revocation, for longer than that.
// With needStore, it also fails while the store is unreachable.
//
// Logins continue with old files. To stop them, set [reader.Reader.MaxAge].
func (s *Server) HealthCheck(maxAge time.Duration, needStore bool) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Cache-Control", "no-store")
		if problem, err := s.health(r.Context(), maxAge, needStore); err != nil {
			slog.WarnContext(r.Context(), "health check failed", "reason", problem, "error", err)
			http.Error(w, problem, http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintln(w, "ok")
	})
}

// health returns a problem that anyone may see, and its cause.
func (s *Server) health(ctx context.Context, maxAge time.Duration, needStore bool) (problem string, err error) {
	if _, err := s.files.Marker(); errors.Is(err, reader.ErrStale) {
		return "the files are too old", err
	} else if err != nil {
		return "the files are not ready", err
	}
	if maxAge > 0 {
		if age, err := s.files.Age(); err != nil {
			return "the age of the files is unknown", err
		} else if age > maxAge {
			return "the files are too old", fmt.Errorf("their age is %s", age)
		}
	}
	if needStore {
		ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
		defer cancel()
		if _, err := s.options.Provider.Store.Get(ctx, "health"); err != nil {
			return "the store is unreachable", err
		}
	}
	return "", nil
}
