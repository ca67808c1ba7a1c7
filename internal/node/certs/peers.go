package certs

import (
	"context"

	"github.com/cpctl/cpctl/internal/base/loop"
	"github.com/cpctl/cpctl/internal/node/clusterinfo"
	"github.com/cpctl/cpctl/internal/node/port"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/store"
)

// CheckPeer returns an error if the certificate of a connection was revoked or can no longer be
// revoked, or if its node was removed.
func (h *Holder) CheckPeer(c *port.Conn) error {
	if c.Peer.Role.Mirrors() { // the feed ends the stream itself, so that the mirror learns why
		return nil
	}
	img := h.Node.Image()
	if why, _ := Refusal(img, c.Peer.Serial, c.Peer.NodeID); why != nil {
		return why
	}

	// A node's connections end with its removal, which needs no record of that certificate.
	expiredUser := c.Peer.Role != access.Node && !h.Clock().Before(c.Cert.NotAfter)
	if expiredUser && clusterinfo.Certificate(img, c.Peer.Serial).Serial == "" {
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
