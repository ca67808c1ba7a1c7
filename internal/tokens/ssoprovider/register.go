package ssoprovider

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"sync/atomic"
	"time"

	"github.com/cpctl/cpctl/internal/base/errtext"
)

// maxRegistration limits how much of a request is kept for another attempt. It exceeds the nodes'
// limit, so they reject a request that was cut off.
const maxRegistration = 128 << 10

// newRegisterProxy returns a handler that forwards client registrations to one of the nodes.
func newRegisterProxy(nodes []string) http.Handler {
	// Each request has a new connection, because a POST on a dead one could not be repeated.
	dialer := &net.Dialer{Timeout: 2 * time.Second}
	transport := &http.Transport{DialContext: dialer.DialContext, DisableKeepAlives: true, ResponseHeaderTimeout: 15 * time.Second}

	return &httputil.ReverseProxy{
		Transport: &registerNodes{addresses: nodes, transport: transport},
		Rewrite: func(r *httputil.ProxyRequest) {
			// The node selects the tenant by the original host and path.
			r.Out.URL, _ = url.ParseRequestURI(r.In.RequestURI) // net/http has parsed it before
			caller, _, _ := net.SplitHostPort(r.In.RemoteAddr)
			r.Out.Header.Set("X-Forwarded-For", caller)
			r.Out.Header.Del("Cookie")
		},
		ErrorHandler: func(w http.ResponseWriter, r *http.Request, err error) {
			if r.Context().Err() == nil {
				slog.Error("cannot forward a registration; see --register-node", "error", err)
			}
			w.Header().Set("Content-Type", "application/json")
			w.Header().Set("Retry-After", "1")
			w.WriteHeader(http.StatusServiceUnavailable)
			fmt.Fprintln(w, `{"error":"temporarily_unavailable"}`)
		},
	}
}

// registerNodes sends requests to one node until that node fails.
type registerNodes struct {
	addresses []string
	transport http.RoundTripper
	current   atomic.Int64 // index in addresses
}

// RoundTrip repeats a request at the next node only if it cannot have had an effect: the node was
// unreachable, or does not know the tenant, as when it has lost its disk and formed a second cluster.
func (n *registerNodes) RoundTrip(r *http.Request) (*http.Response, error) {
	var body []byte
	if r.Body != nil {
		defer r.Body.Close()
		var err error
		if body, err = io.ReadAll(io.LimitReader(r.Body, maxRegistration)); err != nil {
			return nil, fmt.Errorf("read the request: %w", err)
		}
	}

	var unreachable []error
	var notFound *http.Response
	first, count := n.current.Load(), int64(len(n.addresses))
	for i := first; i < first+count; i++ {
		response, err := n.send(r, body, n.addresses[i%count])
		failure, _ := errors.AsType[*net.OpError](err)
		switch {
		case failure != nil && failure.Op == "dial":
			unreachable = append(unreachable, err)
		case err != nil && r.Context().Err() != nil: // the caller has left
			return nil, err
		case err != nil || response.StatusCode == http.StatusServiceUnavailable: // it may be cut off from the leader
			n.current.Store((i + 1) % count)
			return response, err
		case lacksTenant(response):
			notFound = response
		default:
			n.current.Store(i % count)
			return response, nil
		}
	}

	if len(unreachable) > 0 { // one of them may know the tenant
		return nil, errors.Join(unreachable...)
	}
	return notFound, nil
}

// send sends a copy of r to one node.
func (n *registerNodes) send(r *http.Request, body []byte, address string) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.URL.Scheme, r.URL.Host = "http", address
	r.Body, r.ContentLength, r.TransferEncoding = http.NoBody, int64(len(body)), nil
	if len(body) > 0 {
		r.Body = io.NopCloser(bytes.NewReader(body))
	}
	return n.transport.RoundTrip(r)
}

// lacksTenant reports whether a response is from a node that does not know the tenant. It replaces the
// body of a 404 with a copy in memory.
func lacksTenant(response *http.Response) bool {
	if response.StatusCode != http.StatusNotFound {
		return false
	}
	body, _ := io.ReadAll(io.LimitReader(response.Body, maxRegistration)) // an incomplete body is passed on as it is
	response.Body.Close()
	response.Body = io.NopCloser(bytes.NewReader(body))
	return bytes.Contains(body, []byte(errtext.NoTenantAtURL))
}
