package gateserver

import (
	"cmp"
	"context"
	"fmt"
	"log"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/internal/tokens/httperror"
	"github.com/cpctl/cpctl/internal/tokens/reload"
)

// An endpoint serves one listener. It forwards to one API, or answers subrequests for any number of them.
type endpoint struct {
	server *Server
	http   *http.Server
	apis   []*api          // longest path of the resource first
	byName map[string]*api // the empty name is checked at /check
}

func (s *Server) newEndpoint() *endpoint {
	e := &endpoint{server: s, byName: map[string]*api{}}
	e.http = &http.Server{
		Handler: e, TLSConfig: reload.TLSConfig(s.config.Certificate), ErrorLog: log.New(errorLog{s}, "", 0),
		ReadTimeout: readTimeout, IdleTimeout: idleTimeout, MaxHeaderBytes: 64 << 10, DisableGeneralOptionsHandler: true,
		ConnContext: func(ctx context.Context, c net.Conn) context.Context { return context.WithValue(ctx, connKey{}, c) },
		ConnState: func(c net.Conn, state http.ConnState) {
			if !s.sockets.track(c, state) {
				s.warnOfLimit()
			}
		},
	}
	e.http.RegisterOnShutdown(s.stop)
	e.http.RegisterOnShutdown(s.sockets.closeNew)
	return e
}

func (e *endpoint) add(name string, a *api) {
	e.byName[name] = a
	if a.Listen != "" {
		e.byName[""] = a
	}
	if a.To != nil && a.To.Scheme == h2c {
		acceptH2C(e.http)
	}
	e.apis = append(e.apis, a)
	slices.SortStableFunc(e.apis, func(a, b *api) int { return cmp.Compare(len(b.resource.Path), len(a.resource.Path)) })
}

// ServeHTTP forwards a request, or answers a subrequest.
func (e *endpoint) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if log := e.server.config.AccessLog; log != nil {
		log.serve(w, r, e.serve)
	} else {
		e.serve(w, r)
	}
}

func (e *endpoint) serve(w http.ResponseWriter, r *http.Request) {
	switch a := e.apis[0]; {
	case a.forward != nil:
		e.serveProxy(w, r, a)
	case strings.HasPrefix(r.URL.Path+"/", "/check/"): // a proxy takes any success for an approval, so nothing here is public
		e.serveCheck(w, r)
	default:
		e.servePublic(w, r)
	}
}

func (e *endpoint) serveProxy(w http.ResponseWriter, r *http.Request, a *api) {
	noteAPI(w, a)
	// A target such as x:http://host/path has no path for the access log, and would reach the API as written.
	if r.URL.Opaque != "" {
		noteReason(w, "the request's target has no path")
		http.Error(w, "The request's target must be a path.", http.StatusBadRequest)
		return
	}
	// After an upgrade to h2c, the caller could send requests with any headers.
	if !strings.EqualFold(r.Header.Get("Upgrade"), "websocket") {
		delete(r.Header, "Upgrade")
	}
	if a.ServePublic(w, r) || e.refuseIfSuspended(w, r, a) {
		return
	}
	if err := a.Serve(w, r, a.forward); err != nil {
		e.server.count(w, nil, err)
	}
}

func (e *endpoint) serveCheck(w http.ResponseWriter, r *http.Request) {
	noteSubrequest(w)
	name, ok := checkedName(r.URL)
	a := e.byName[name]
	if !ok || a == nil {
		e.server.warn("refused a subrequest for an unknown API", "path", fmt.Sprintf("%.100s", r.URL.Path))
		noteReason(w, "the path names no API")
		e.notFound(w, r)
		return
	}
	noteAPI(w, a)
	if e.refuseIfSuspended(w, r, a) {
		return
	}
	token, err := a.Authorize(w, r)
	if e.server.count(w, token, err); err == nil {
		setIdentity(w.Header(), token)
	}
}

// refuseIfSuspended reports whether it has responded. See [Server.Suspend].
func (e *endpoint) refuseIfSuspended(w http.ResponseWriter, r *http.Request, a *api) bool {
	if !e.server.suspended() {
		return false
	}
	e.server.count(w, nil, errSuspended)
	e.server.warn("refused a request", "reason", errSuspended)
	a.unavailable(w, r, "The token cannot be checked. Please try again later.")
	return true
}

// unavailable responds with status 503.
func (a *api) unavailable(w http.ResponseWriter, r *http.Request, text string) {
	a.AllowOrigin(w.Header(), r)
	w.Header().Set("Retry-After", "1")
	httperror.Write(w, r, text, http.StatusServiceUnavailable)
}

// checkedName returns the NAME of /check/NAME, or "" for /check. It ignores a further path, which Envoy copies
// from the caller's request. With a dot segment, the proxy and the gate might disagree about the API.
func checkedName(u *url.URL) (name string, ok bool) {
	if u.Path == "/check" {
		return "", true
	}
	for segment := range strings.SplitSeq(u.Path, "/") {
		if segment == "." || segment == ".." {
			return "", false
		}
	}
	rest, ok := strings.CutPrefix(cmp.Or(u.RawPath, u.EscapedPath()), "/check/") // an encoded slash does not end the name
	first, _, _ := strings.Cut(rest, "/")
	name, err := url.PathUnescape(first)
	return name, ok && err == nil && name != ""
}

// servePublic serves metadata and preflights for the API that fits the host and the path best.
func (e *endpoint) servePublic(w http.ResponseWriter, r *http.Request) {
	serve := func(fits func(*api) bool) bool {
		for _, a := range e.apis {
			if fits(a) && a.ServePublic(w, r) {
				noteAPI(w, a)
				return true
			}
		}
		return false
	}
	path := strings.TrimPrefix(r.URL.Path, "/.well-known/oauth-protected-resource") + "/"
	hasHost := func(a *api) bool { return strings.EqualFold(a.resource.Host, r.Host) }
	hasPath := func(a *api) bool { return strings.HasPrefix(path, strings.TrimSuffix(a.resource.Path, "/")+"/") }
	if serve(func(a *api) bool { return hasHost(a) && hasPath(a) }) || serve(hasHost) {
		return
	}
	if e.hideOrigin(r); !serve(func(*api) bool { return true }) {
		e.notFound(w, r)
	}
}

func (e *endpoint) notFound(w http.ResponseWriter, r *http.Request) {
	e.hideOrigin(r)
	e.apis[0].AllowOrigin(w.Header(), r)
	http.NotFound(w, r)
}

// hideOrigin keeps one API's CORS origins from applying to a request that may be for another.
func (e *endpoint) hideOrigin(r *http.Request) {
	if len(e.apis) > 1 {
		delete(r.Header, "Origin")
	}
}
