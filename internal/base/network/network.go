// Package network opens the listeners and connections of nodes and their clients. TLS connections
// to a node come from [Dialer.DialTLS].
//
// The program always uses the operating system's network. Tests that run nodes in
// simulated time replace it with one in memory (see test/support/simnet). The replacement is
// selected by data directory, so that such tests can run in parallel with each other and
// with tests that use real sockets, and so that the public API needs no option for it.
// A client has no data directory, so its context selects the network.
package network

import (
	"context"
	"net"
	"path/filepath"
	"sync"
)

// Network is the network as one node sees it. The methods behave like [net.Listen],
// [net.Dialer.DialContext] and [net.Resolver.LookupHost].
type Network interface {
	Listen(network, address string) (net.Listener, error)
	DialContext(ctx context.Context, network, address string) (net.Conn, error)
	LookupHost(ctx context.Context, host string) ([]string, error)
}

// system is the operating system's network.
type system struct{ net.Dialer }

func (*system) Listen(network, address string) (net.Listener, error) {
	return net.Listen(network, address)
}

func (*system) LookupHost(ctx context.Context, host string) (ips []string, err error) {
	found, err := net.DefaultResolver.LookupIPAddr(ctx, host) // unlike with LookupHost, concurrent calls share a query
	for _, ip := range found {
		ips = append(ips, ip.String())
	}
	return ips, err
}

type contextKey struct{}

// NewContext returns a context with which a [Dialer] uses n instead of the operating system's network.
func NewContext(ctx context.Context, n Network) context.Context {
	return context.WithValue(ctx, contextKey{}, n)
}

// LookupHost resolves a host name on the context's network; see [NewContext].
func LookupHost(ctx context.Context, host string) ([]string, error) {
	return fromContext(ctx).LookupHost(ctx, host)
}

func fromContext(ctx context.Context) Network {
	if n, ok := ctx.Value(contextKey{}).(Network); ok {
		return n
	}
	return new(system)
}

// replacements maps the roots passed to [Replace] to their functions.
var replacements sync.Map

// For returns the network of the node with the given data directory.
func For(dir string) Network {
	dir = filepath.Clean(dir)
	for root := dir; root != filepath.Dir(root); root = filepath.Dir(root) {
		if replacement, ok := replacements.Load(root); ok {
			return replacement.(func(string) Network)(dir)
		}
	}
	return new(system)
}

// Replace makes [For] call replacement for every directory below root, until restore is
// called. It is for tests only.
func Replace(root string, replacement func(dir string) Network) (restore func()) {
	root = filepath.Clean(root)
	replacements.Store(root, replacement)
	return func() { replacements.Delete(root) }
}
