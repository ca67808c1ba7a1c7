// Package local gives the handlers of calls what they all need: this node, a consistent view of its
// state, and calls to the other members. Start with [Host.ReadState] for reads and [OnLeader] for writes.
package local

import (
	"context"
	"log/slog"
	"sync"

	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
)

// Host is the node that serves a call. Every service embeds it.
type Host struct {
	Node Node
	Log  *slog.Logger

	Ctx     context.Context // canceled when the server closes
	Running sync.WaitGroup  // goroutines that the server waits for when it closes

	peers *peers
}

// New returns the host for a node.
func New(ctx context.Context, node Node, log *slog.Logger) *Host {
	return &Host{Node: node, Log: log, Ctx: ctx, peers: newPeers(node)}
}

// Close closes the connections to other members, and waits for [Host.Running].
func (h *Host) Close() {
	h.peers.close()
	h.Running.Wait()
}

// A Service is a [Host], or a type that embeds one.
type Service interface{ host() *Host }

func (h *Host) host() *Host { return h }

// A Handler implements a call with arguments A and result R. It is usually a method of S.
type Handler[S Service, A, R any] func(s S, ctx context.Context, by Caller, args A) (R, error)

// A Method is a call that one member makes to another, or to itself.
type Method[S Service, A, R any] struct {
	Name   string // on the wire
	Handle Handler[S, A, R]
}

// NewMethod declares a call between members. Package server must list it to serve it.
func NewMethod[S Service, A, R any](name string, handle Handler[S, A, R]) *Method[S, A, R] {
	return &Method[S, A, R]{Name: name, Handle: handle}
}

// NodeMethod declares a call that a method of [Node] handles.
func NodeMethod[A, R any](name string, do func(Node, context.Context, A, access.Actor) (R, error)) *Method[*Host, A, R] {
	return NewMethod(name, func(h *Host, ctx context.Context, by Caller, args A) (R, error) {
		return do(h.Node, ctx, args, by.Actor)
	})
}

// The calls between members. PeerProgress and PeerPing have no handler here, because package status
// and the server itself respond to them.
var (
	PeerReadIndex = NewMethod("Peer.ReadIndex", (*Host).readIndexHere)
	PeerProgress  = &Method[*Host, struct{}, cluster.Progress]{Name: "Peer.Progress"}
	PeerPing      = &Method[*Host, struct{}, struct{}]{Name: "Peer.Ping"}
)
