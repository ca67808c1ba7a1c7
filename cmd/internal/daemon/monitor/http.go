// Package monitor serves the liveness check, readiness check and Prometheus metrics of a node, a
// mirror or a gate over HTTP. All endpoints are read-only.
package monitor

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/cpctl/cpctl/cmd/internal/daemon/web"
	"github.com/cpctl/cpctl/pkg/cluster"
)

// Node is the source of health and status information, typically an RPC client for the node's own
// socket.
type Node interface {
	Health(ctx context.Context, wait bool) (*cluster.HealthAnswer, error)
	Status(ctx context.Context) (*cluster.Status, error)
}

// Options configures a [Server].
type Options struct {
	Address  string // HOST:PORT
	Version  string
	Requests *Requests // request statistics; may be nil
	Log      *slog.Logger
}

// Running describes a node that has started and belongs to a cluster.
type Running struct {
	Name    string
	Node    Node
	Backup  func() (last time.Time, fault string) // time of the last backup and the current error; nil without backups
	Every   time.Duration                         // backup interval
	Copies  bool                                  // the backups are copied with --backup-exec
	Unsaved func() time.Duration                  // age of the oldest unsaved change; nil without --backup-on-change
	Figures func() Figures                        // may be nil
}

// Figures holds in-process statistics that are not part of the node's status.
type Figures struct {
	LogAppends     uint64
	LogAppendTime  time.Duration // total duration of all appends
	CertificateEnd time.Time
	AuditLost      uint64 // audit records that could not be written
	HistoryLost    uint64 // commands that could not be written to the history
	KeysDue        int    // tenants whose signing keys need to be generated or rotated

	// RetiringSecretsInUse counts the client secrets that were used in the second half of their overlap.
	RetiringSecretsInUse int

	// RegistrationQuotaUse is the highest share of max_registered_clients that any tenant has used.
	RegistrationQuotaUse float64
}

// The server is unauthenticated, so it limits requests and connections.
const (
	maxAtOnce = 16 // concurrent requests; further requests get status 503
	maxConns  = 64
)

// Server is a monitoring server that runs until it is closed.
type Server struct {
	*web.Server
	running *atomic.Pointer[Running]
}

// Serve starts a monitoring server on o.Address.
func Serve(o Options) *Server {
	running := new(atomic.Pointer[Running])
	return &Server{running: running, Server: serve(o, handler(o, running))}
}

// ServeEndpoints starts a monitoring server for a process that is no node, with its own /readyz and /metrics.
func ServeEndpoints(o Options, readyz http.HandlerFunc, metrics func(io.Writer, *http.Request)) *web.Server {
	return serve(o, routes(readyz, metrics))
}

func serve(o Options, h http.Handler) *web.Server {
	return web.Serve(web.Options{Address: o.Address, What: "monitoring over HTTP", Handler: h, Conns: maxConns, Log: o.Log})
}

// Show sets the node that the server reports on. Until then, /livez succeeds and /readyz fails.
func (s *Server) Show(n Running) { s.running.Store(&n) }

func handler(o Options, running *atomic.Pointer[Running]) http.Handler {
	return routes(
		func(w http.ResponseWriter, r *http.Request) { ready(w, r, running.Load()) },
		func(w io.Writer, r *http.Request) {
			ctx, cancel := context.WithTimeout(r.Context(), web.AnswerTime/2)
			defer cancel()
			writeMetrics(ctx, w, o, running.Load())
		},
	)
}

// routes returns the handler for the endpoints that nodes, mirrors and gates have in common.
func routes(readyz http.HandlerFunc, metrics func(io.Writer, *http.Request)) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /livez", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintln(w, "ok") // ignore the cluster: a node that is waiting for others must not be restarted
	})
	mux.HandleFunc("GET /readyz", readyz)
	mux.HandleFunc("GET /metrics", func(w http.ResponseWriter, r *http.Request) {
		var all bytes.Buffer
		metrics(&all, r)
		w.Header().Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
		w.Write(all.Bytes()) // an error only means that the scraper has disconnected
	})
	return limitConcurrency(mux)
}

// limitConcurrency rejects requests while maxAtOnce others are in progress.
func limitConcurrency(next http.Handler) http.Handler {
	slots := make(chan struct{}, maxAtOnce)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		select {
		case slots <- struct{}{}:
			defer func() { <-slots }()
			next.ServeHTTP(w, r)
		default:
			http.Error(w, "too many concurrent requests", http.StatusServiceUnavailable)
		}
	})
}

// ready handles /readyz, with the same check as "cpctl cluster health".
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
		if h.Files != "" { // the reason may name a tenant's file, and this endpoint is open to everyone
			fmt.Fprintln(w, "this node's published files are out of date; see: cpctl cluster health")
		}
	}
}
