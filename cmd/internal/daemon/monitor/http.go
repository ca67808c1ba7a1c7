// Package monitor answers monitoring systems over HTTP: whether the process works, whether
// the node takes requests, and its metrics for Prometheus. Nothing of it changes anything.
package monitor

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/cpctl/cpctl/cmd/internal/daemon/web"
	"github.com/cpctl/cpctl/pkg/cluster"
)

// Node is what a monitor asks. A client of the node's own socket is one.
type Node interface {
	Health(ctx context.Context, wait bool) (*cluster.HealthAnswer, error)
	Status(ctx context.Context) (*cluster.Status, error)
}

// Options are what a monitor needs.
type Options struct {
	Address  string // HOST:PORT
	Version  string
	Requests *Requests // that the node has answered; nil: they are not counted
	Log      *slog.Logger
}

// Running is a node that has found its cluster.
type Running struct {
	Name    string
	Node    Node
	Backup  func() (last time.Time, fault string) // the last good backup, and why there is no newer one; nil without backups
	Every   time.Duration                         // between backups
	Figures func() Figures                        // nil: there are none
}

// Figures are what only the process of a node can say of it.
type Figures struct {
	LogAppends     uint64
	LogAppendTime  time.Duration // of all of them
	CertificateEnd time.Time
	AuditLost      uint64 // lines
	HistoryLost    uint64 // commands
	KeysDue        int    // tenants whose signing keys have to be made or rotated
}

// The limits of a server that anybody may be able to reach.
const (
	maxAtOnce = 16 // requests; more are told to come again
	maxConns  = 64
)

// Server answers until it is closed.
type Server struct {
	*web.Server
	running *atomic.Pointer[Running]
}

// Serve begins to answer at the address of the options.
func Serve(o Options) *Server {
	running := new(atomic.Pointer[Running])
	return &Server{running: running, Server: web.Serve(web.Options{
		Address: o.Address, What: "monitoring over HTTP", Handler: handler(o, running), Conns: maxConns, Log: o.Log,
	})}
}

// Show has the server answer for a node. Before that the process lives, and is not ready.
func (s *Server) Show(n Running) { s.running.Store(&n) }

func handler(o Options, running *atomic.Pointer[Running]) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /livez", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintln(w, "ok") // without a look at the cluster: a node that waits for others is not to be restarted
	})
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, r *http.Request) { ready(w, r, running.Load()) })
	mux.HandleFunc("GET /metrics", func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), web.AnswerTime/2)
		defer cancel()
		var all bytes.Buffer
		writeMetrics(ctx, &all, o, running.Load())
		w.Header().Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
		w.Write(all.Bytes()) // a scraper that has gone misses nothing
	})
	return limited(mux)
}

// limited answers at most maxAtOnce requests at once.
func limited(next http.Handler) http.Handler {
	places := make(chan struct{}, maxAtOnce)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		select {
		case places <- struct{}{}:
			defer func() { <-places }()
			next.ServeHTTP(w, r)
		default:
			http.Error(w, "too many requests at once", http.StatusServiceUnavailable)
		}
	})
}

// ready answers as "cpctl cluster health" does.
func ready(w http.ResponseWriter, r *http.Request, n *Running) {
	if n == nil {
		http.Error(w, "not ready: the node has not found its cluster yet", http.StatusServiceUnavailable)
		return
	}

	ctx, cancel := context.WithTimeout(r.Context(), web.AnswerTime)
	defer cancel()
	h, err := n.Node.Health(ctx, false)
	switch {
	case err != nil:
		http.Error(w, "not ready: "+err.Error(), http.StatusServiceUnavailable)
	case !h.Ready:
		http.Error(w, "not ready: "+h.Reason, http.StatusServiceUnavailable)
	default:
		fmt.Fprintf(w, "ready: leader %s, index %d\n", h.Leader, h.Index)
		if h.Files != "" {
			fmt.Fprintf(w, "the files of this node do not follow the state: %s\n", h.Files)
		}
	}
}
