package gateserver

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cpctl/cpctl/pkg/gate"
)

// ParseOrigin parses a value for [Config.To].
func ParseOrigin(text string) (*url.URL, error) {
	u, err := url.Parse(text)
	switch {
	case err != nil || (u.Scheme != "http" && u.Scheme != "https") || u.Hostname() == "" || u.User != nil:
		return nil, errors.New("want an http or https URL without a password, such as http://127.0.0.1:3000")
	case strings.Trim(u.Path, "/") != "" || u.RawQuery != "" || u.Fragment != "":
		return nil, fmt.Errorf("use only %s://%s, because each request keeps its path and query", u.Scheme, u.Host)
	}
	return u, nil
}

// newProxy returns the handler for admitted requests.
func (s *Server) newProxy(resource *url.URL) http.Handler {
	proxy := &httputil.ReverseProxy{
		Rewrite:        func(r *httputil.ProxyRequest) { s.rewrite(r, resource) },
		BufferPool:     new(bufferPool),
		ModifyResponse: protectUpload,
		ErrorLog:       s.http.ErrorLog,
		Transport: &http.Transport{
			DialContext: (&net.Dialer{Timeout: 10 * time.Second}).DialContext, TLSHandshakeTimeout: 10 * time.Second,
			MaxIdleConnsPerHost: 1024, IdleConnTimeout: 90 * time.Second, DisableCompression: true,
		},
		ErrorHandler: func(w http.ResponseWriter, r *http.Request, err error) {
			if r.Context().Err() == nil { // otherwise the caller has left, or a sweep has aborted the request
				s.apiErrors.Add(1)
				s.warn("the API did not respond", "error", err)
			}
			http.Error(w, "The API did not respond. Please try again later.", http.StatusBadGateway)
		},
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.open.Add(1)
		defer s.open.Add(-1)
		if r.ProtoMajor == 2 {
			defer closeIfStalled(r.Context())()
		}
		proxy.ServeHTTP(w, r)
	})
}

// stallTimeout is how long an HTTP/2 connection may take to accept the reset of a stream.
const stallTimeout = 3 * time.Second

// connKey is the context key of a request's [net.Conn].
type connKey struct{}

// closeIfStalled closes the connection of a canceled request unless finished is called soon. If an HTTP/2 caller
// has stopped reading, no deadline of a single stream unblocks the handler, and a sweep would wait forever.
func closeIfStalled(ctx context.Context) (finished func()) {
	done := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		select {
		case <-done:
		case <-time.After(stallTimeout):
			ctx.Value(connKey{}).(net.Conn).Close()
		}
	})
	return func() { stop(); close(done) }
}

// protectUpload gives up an HTTP/1 connection whose response begins during the upload. To reuse the connection,
// the server would first discard a part of the body, which the API would never receive.
func protectUpload(response *http.Response) error {
	body, _ := response.Request.Body.(*stickyEOF)
	uploading := body != nil && !body.ended.Load()
	if uploading && response.Request.ProtoMajor == 1 && response.StatusCode != http.StatusSwitchingProtocols {
		response.Header.Set("Connection", "close")
	}
	return nil
}

// rewrite runs after the headers that Connection names have been removed, so a caller cannot remove ours.
func (s *Server) rewrite(r *httputil.ProxyRequest, resource *url.URL) {
	out, h := r.Out, r.Out.Header
	out.URL.Scheme, out.URL.Host, out.Host = s.config.To.Scheme, s.config.To.Host, ""
	out.URL.RawQuery = r.In.URL.RawQuery // the gate does not read it, so it need not be cleaned
	out.Trailer = nil
	if out.Body != nil {
		out.Body = &stickyEOF{ReadCloser: out.Body}
	}

	for name := range h {
		if isIdentity(name) {
			delete(h, name)
		}
	}
	setIdentity(h, gate.From(r.In.Context()))
	if !s.config.PassToken {
		delete(h, "Authorization")
	}
	// After an upgrade to h2c, the caller could send requests with any headers.
	if upgrade := h["Upgrade"]; upgrade != nil && !strings.EqualFold(upgrade[0], "websocket") {
		delete(h, "Upgrade")
		delete(h, "Connection")
	}

	caller, _, _ := net.SplitHostPort(r.In.RemoteAddr)
	if earlier := r.In.Header["X-Forwarded-For"]; earlier != nil {
		caller = strings.Join(earlier, ", ") + ", " + caller
	}
	values := []string{caller, resource.Host, resource.Scheme}
	h["X-Forwarded-For"], h["X-Forwarded-Host"], h["X-Forwarded-Proto"] = values[0:1:1], values[1:2:2], values[2:3:3]
}

// stickyEOF does not read a body again after its end. The server closes the body when the response begins. If
// the transport's final read came later, it would fail and break off the response.
type stickyEOF struct {
	io.ReadCloser
	ended atomic.Bool
}

func (b *stickyEOF) Read(p []byte) (int, error) {
	if b.ended.Load() {
		return 0, io.EOF
	}
	n, err := b.ReadCloser.Read(p)
	b.ended.Store(err == io.EOF)
	return n, err
}

// bufferSize is small because each open stream holds a buffer.
const bufferSize = 16 << 10

type bufferPool struct{ pool sync.Pool }

func (p *bufferPool) Get() []byte {
	if b, ok := p.pool.Get().(*[bufferSize]byte); ok {
		return b[:]
	}
	return make([]byte, bufferSize)
}

func (p *bufferPool) Put(b []byte) { p.pool.Put((*[bufferSize]byte)(b)) }
