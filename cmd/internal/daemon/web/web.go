// Package web runs a node's monitoring and public HTTP servers. They must never take the node down,
// so each server retries until its port is free and limits the resources that callers can use.
package web

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"runtime/debug"
	"sync/atomic"
	"time"

	"github.com/cpctl/cpctl/internal/base/limit"
	"github.com/cpctl/cpctl/internal/base/loop"
)

const (
	// AnswerTime is the time limit for reading a request, and also for computing its response.
	AnswerTime = 10 * time.Second

	maxHeader = 16 << 10 // bytes

	// retryListen is the delay between attempts to listen, for example while the port is in use.
	retryListen = time.Second
)

// Options configures a [Server].
type Options struct {
	Address string // HOST:PORT
	What    string // description for log messages, such as "monitoring over HTTP"
	Handler http.Handler
	Conns   int // connection limit; the oldest connection is closed, so idle ones cannot block callers
	Log     *slog.Logger
}

// Server is an HTTP server that runs until it is closed.
type Server struct {
	http    *http.Server
	address atomic.Pointer[string] // nil while the server is not listening
	cancel  context.CancelFunc
}

// Serve starts a server in the background. If it cannot listen, it keeps retrying.
func Serve(o Options) *Server {
	ctx, cancel := context.WithCancel(context.Background())
	s := &Server{cancel: cancel}
	s.http = &http.Server{
		Handler:           logPanics(o.Handler, o.Log),
		ReadHeaderTimeout: AnswerTime,
		ReadTimeout:       AnswerTime,
		WriteTimeout:      2 * AnswerTime,
		IdleTimeout:       time.Minute,
		MaxHeaderBytes:    maxHeader,
		ErrorLog:          slog.NewLogLogger(o.Log.Handler(), slog.LevelDebug),
	}

	l, err := net.Listen("tcp", o.Address)
	if err == nil {
		s.setListening(l, o)
	}
	go s.run(ctx, l, err, o)
	return s
}

// setListening records and logs the listener's address.
func (s *Server) setListening(l net.Listener, o Options) {
	address := l.Addr().String()
	s.address.Store(&address)
	o.Log.Info(o.What, "address", address)
}

// run serves on l, and listens again after any failure. err is the result of the first attempt to
// listen.
func (s *Server) run(ctx context.Context, l net.Listener, err error, o Options) {
	var logged limit.Once
	for {
		if err == nil {
			err = s.http.Serve(&boundedListener{Listener: l, open: limit.Conns{Max: o.Conns}})
			s.address.Store(nil)
		}
		if ctx.Err() != nil {
			return
		}
		if logged.Changed(err) {
			o.Log.Error("cannot serve "+o.What+"; retrying", "address", o.Address, "error", err)
		}
		if !loop.Sleep(ctx, retryListen) {
			return
		}

		l, err = net.Listen("tcp", o.Address)
		if err == nil {
			s.setListening(l, o)
		}
	}
}

// Address returns the address that the server is listening on, or "" if it is not listening.
func (s *Server) Address() string {
	if address := s.address.Load(); address != nil {
		return *address
	}
	return ""
}

// Close stops the server immediately.
func (s *Server) Close() error {
	s.cancel()
	return s.http.Close()
}

// boundedListener closes the oldest connection when there are too many.
type boundedListener struct {
	net.Listener
	open limit.Conns
}

func (l *boundedListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &boundedConn{conn, l.open.Add("", conn)}, nil
}

type boundedConn struct {
	net.Conn
	leave func()
}

func (c *boundedConn) Close() error {
	c.leave()
	return c.Conn.Close()
}

// logPanics recovers from a panic in next, logs the stack and responds with status 500.
func logPanics(next http.Handler, log *slog.Logger) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer func() {
			if cause := recover(); cause != nil {
				log.Error("panic in an HTTP handler; this is a bug in cpctl", "path", r.URL.Path, "panic", cause, "stack", string(debug.Stack()))
				http.Error(w, "this is a bug in cpctl; see the node's log for details", http.StatusInternalServerError)
			}
		}()
		next.ServeHTTP(w, r)
	})
}
