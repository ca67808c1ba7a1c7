package rpc

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/cpctl/cpctl/internal/base/hosts"
	"github.com/cpctl/cpctl/pkg/rpc/internal/wire"
	"github.com/cpctl/cpctl/pkg/store"
)

// endpoint is one address of a server. A name with several addresses counts as several
// servers.
type endpoint struct {
	name    string // as the caller gave it: HOST:PORT or unix:PATH
	address string // resolved address to connect to; same as name if resolution failed
	err     error  // why resolution failed

	fallback bool // from Options.Fallbacks
}

// String returns the name for messages, followed by the address if that is different.
func (s endpoint) String() string {
	if s.name == s.address {
		return s.name
	}
	return s.name + " (" + s.address + ")"
}

// errSelf is returned when a node connects to itself, which happens if the host name that it uses
// to find other nodes also resolves to its own address.
var errSelf = errors.New("is this node itself")

// checkServers returns an error if the client has nothing to connect to.
func (c *Client) checkServers() error {
	if len(c.opts.Servers) == 0 && len(c.opts.Fallbacks) == 0 {
		return store.Errorf(store.CodeInvalid, "the client has no servers: set Options.Servers to HOST:PORT or unix:PATH")
	}
	return nil
}

// resolveServers resolves server names to endpoints, preserving their order and dropping duplicate
// addresses.
func resolveServers(ctx context.Context, lookup hosts.Lookup, names []string) []endpoint {
	var all []endpoint
	add := func(s endpoint) {
		if !slices.ContainsFunc(all, func(e endpoint) bool { return e.address == s.address }) {
			all = append(all, s)
		}
	}

	for _, name := range names {
		if strings.HasPrefix(name, "unix:") {
			add(endpoint{name: name, address: name})
			continue
		}

		addresses, err := hosts.Addresses(ctx, lookup, name)
		if err != nil {
			add(endpoint{name: name, address: name, err: &net.OpError{Op: "dial", Net: "tcp", Err: err}})
			continue
		}
		for _, address := range addresses {
			add(endpoint{name: name, address: address})
		}
	}

	return all
}

// withFallbacks appends the fallbacks that are not among servers. Their names are resolved only when
// they are dialed, so that a name that is unknown outside the cluster does not delay every call.
func withFallbacks(servers []endpoint, fallbacks []string) []endpoint {
	for _, address := range fallbacks {
		if !slices.ContainsFunc(servers, func(e endpoint) bool { return e.name == address || e.address == address }) {
			servers = append(servers, endpoint{name: address, address: address, fallback: true})
		}
	}
	return servers
}

// isFallback reports whether a server is one of the fallbacks.
func (c *Client) isFallback(server string) bool {
	return slices.ContainsFunc(c.allServers(), func(e endpoint) bool { return e.fallback && e.name == server })
}

// currentLocked returns the server in use or the next one to try. After the last server
// it begins a new round and resolves the names again, because their addresses may have
// changed. The caller holds mu.
func (c *Client) currentLocked(ctx context.Context) endpoint {
	if c.current >= len(c.servers) {
		c.servers = withFallbacks(resolveServers(ctx, c.opts.Lookup, c.opts.Servers), c.opts.Fallbacks)
		c.current = 0
		c.round++
	}
	return c.servers[c.current]
}

// hasMultipleServers reports whether there are several servers.
func (c *Client) hasMultipleServers() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.servers) > 1
}

// allServers returns the server addresses from the most recent name resolution.
func (c *Client) allServers() []endpoint {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.servers)
}

// connection returns the connection in use, or connects to the next server. It also
// returns the name of the server for messages.
func (c *Client) connection(ctx context.Context) (*wire.Conn, string, error) {
	c.mu.Lock()
	defer c.mu.Unlock()

	if c.conn != nil {
		return c.conn, c.servers[c.current].String(), nil
	}

	if err := c.checkServers(); err != nil {
		return nil, "", err
	}
	to := c.currentLocked(ctx)
	server := to.String()
	within, cancel := context.WithTimeout(ctx, c.connectTimeout())
	defer cancel()
	conn, err := c.dial(within, to, wire.ProtocolRPC)
	if err != nil {
		c.current++
		return nil, server, err
	}

	c.opts.Log.Debug("connected", "server", server)
	c.conn = wire.NewConn(conn, nil, logResponses(c.opts.Log, server))
	return c.conn, server, nil
}

// connectTimeout returns the timeout for one connection attempt. With several servers it starts short
// and doubles in each round, so that slow links succeed eventually.
func (c *Client) connectTimeout() time.Duration {
	if len(c.servers) == 1 {
		return dialTimeout
	}
	return min(firstDialTimeout<<min(c.round, 8), dialTimeout)
}

// nextServer closes conn and moves on to the next server. A working connection to the only server
// stays open.
func (c *Client) nextServer(conn *wire.Conn, broken bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.conn != conn {
		return // another call has already moved on
	}
	if broken || len(c.servers) > 1 {
		c.closeConn()
		c.current++
	}
}

// dropConn closes a connection that the server has rejected or closed, without moving on to the next server.
// The server would not read further calls on it, so their outcome would appear unknown.
func (c *Client) dropConn(conn *wire.Conn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.conn == conn {
		c.closeConn()
	}
}

// serversInOrder returns the servers, beginning with the current one.
func (c *Client) serversInOrder(ctx context.Context) []endpoint {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.currentLocked(ctx)
	return slices.Concat(c.servers[c.current:], c.servers[:c.current])
}

// switchServer moves on to the next server, if there are several. Calls in progress on the current
// connection fail and are retried.
func (c *Client) switchServer() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.servers) > 1 {
		c.closeConn()
		c.current++
	}
}
