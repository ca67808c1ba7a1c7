package certs

import (
	"context"

	"github.com/cpctl/cpctl/internal/base/loop"
	"github.com/cpctl/cpctl/internal/node/port"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/store"
)

// CheckPeer returns an error if the certificate of a connection was revoked, if its node was removed, or
// if it belongs to a user and has expired.
func (h *Holder) CheckPeer(c *port.Conn) error {
	if c.Peer.Role.Mirrors() { // the feed ends the stream itself, so that the mirror learns why
		return nil
	}
	img := h.Node.Image()
	if why, _ := Refusal(img, c.Peer.Serial, c.Peer.NodeID); why != nil {
		return why
	}

	// The port's timer misses a step of the clock. A node's connections end only with its removal.
	if c.Peer.Role != access.Node && !h.Clock().Before(c.Cert.NotAfter) {
		return store.Errorf(store.CodeDenied, "certificate %s has expired", c.Peer.Serial).WithHint("log in again with a new token")
	}
	return nil
}

// TrustChanged signals that a new state may have changed the CAs or revoked certificates. It does
// not block.
func (h *Holder) TrustChanged() {
	loop.Wake(h.look)
	loop.Wake(h.sweep)
}

// CloseRevoked closes the connections of peers with revoked certificates each time
// [Holder.TrustChanged] is called. It runs until ctx is done.
func (h *Holder) CloseRevoked(ctx context.Context) {
	for {
		select {
		case <-h.sweep:
		case <-ctx.Done():
			return
		}
		h.closeConns(func(c *port.Conn) bool { return h.CheckPeer(c) != nil })
	}
}

// closeConns closes and logs the connections for which bad returns true.
func (h *Holder) closeConns(bad func(*port.Conn) bool) {
	for _, peer := range h.Conns.CloseIf(bad) {
		h.closed.Warn(h.Log, peer.Serial, "closed a connection: its certificate is no longer valid", "peer", peer.String(), "serial", peer.Serial)
	}
}
