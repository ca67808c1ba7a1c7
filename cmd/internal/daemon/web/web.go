// Package web runs the HTTP servers of a node: for monitoring, and for everybody. A node has to run without them, too, so each
// waits for its port and bounds what callers can take of the process.
package web

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"runtime/debug"
	"sync/atomic"
	"time"

	"github.com/cpctl/cpctl/internal/limit"
)

const (
	// AnswerTime is how long a caller may take to send a request, and the node to find the answer.
	AnswerTime = 10 * time.Second

	maxHeader = 16 << 10 // bytes

	// retryListen is the time between attempts to listen, which fail while another process has the port.
	retryListen = time.Second
)

// Options are what a server needs.
type Options struct {
	Address string // HOST:PORT
	What    string // it does, for the log: "monitoring over HTTP"
	Handler http.Handler
	Conns   int // at the same time; the oldest makes room, so that silent connections keep no caller out
	Log     *slog.Logger
}

// Server answers until it is closed.
type Server struct {
	http    *http.Server
	address atomic.Pointer[string] // nil while it cannot listen
	closed  context.CancelFunc
}

// Serve begins to answer. If it cannot listen it tries again until it can.
func Serve(o Options) *Server {
	ctx, cancel := context.WithCancel(context.Background())
	s := &Server{closed: cancel}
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
		s.listens(l, o)
	}
	go s.run(ctx, l, err, o)
	return s
}

// listens notes where the server can be reached.
func (s *Server) listens(l net.Listener, o Options) {
	address := l.Addr().String()
	s.address.Store(&address)
	o.Log.Info(o.What, "address", address)
}

// run serves a listener, or waits until there is one.
func (s *Server) run(ctx context.Context, l net.Listener, err error, o Options) {
	var logged limit.Once
	for {
		if err == nil {
			err = s.http.Serve(&boundedListener{Listener: l, open: limit.Conns{Most: o.Conns}})
			s.address.Store(nil)
		}
		if ctx.Err() != nil {
			return
		}
		if logged.Changed(err) {
			o.Log.Error("there is no "+o.What+"; the node tries again", "address", o.Address, "error", err)
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(retryListen):
		}

		l, err = net.Listen("tcp", o.Address)
		if err == nil {
			s.listens(l, o)
		}
	}
}

// Address returns where the server listens, "" while it cannot.
func (s *Server) Address() string {
	if address := s.address.Load(); address != nil {
		return *address
	}
	return ""
}

// Close ends the server at once.
func (s *Server) Close() error {
	s.closed()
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

// logPanics ends a request that panics, and logs the stack.
func logPanics(next http.Handler, log *slog.Logger) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer func() {
			if cause := recover(); cause != nil {
				log.Error("a request over HTTP has failed; this is a fault of cpctl", "path", r.URL.Path, "panic", cause, "stack", string(debug.Stack()))
				http.Error(w, "this is a fault of cpctl; the log of the node has more", http.StatusInternalServerError)
			}
		}()
		next.ServeHTTP(w, r)
	})
}
