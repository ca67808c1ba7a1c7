package certs

import (
	"crypto/tls"
	"slices"
	"time"

	"github.com/cpctl/cpctl/internal/node/clusterinfo"
	"github.com/cpctl/cpctl/internal/node/port"
	"github.com/cpctl/cpctl/pkg/pki"
)

// Credentials are this node's certificate, TLS key and trusted CAs. They are immutable: a renewal
// replaces them without affecting open connections.
type Credentials struct {
	pki.Credentials // as stored in tls/

	ID     pki.Identity
	Begins time.Time // start of validity; slightly before the time of issue, to allow for clock skew
	issued time.Time
	Ends   time.Time

	cross string // the active CA, cross-signed by its predecessor; empty unless the CA was rotated

	// These are the TLS server configurations for each protocol. The one for Raft rejects revoked
	// certificates in the handshake. The one for RPC accepts them, so that the server can tell the
	// caller why it is rejected. The one for enrollment needs no client certificate.
	raftTLS      *tls.Config
	callsTLS     *tls.Config
	newcomersTLS *tls.Config
}

// shown returns the credentials with the certificate chain that is presented to peers.
func (c *Credentials) shown() pki.Credentials {
	shown := c.Credentials
	shown.CertPEM = pki.Bundle(c.CertPEM, []byte(c.cross))
	return shown
}

// newCredentials parses a certificate and builds its TLS server configurations.
func (h *Holder) newCredentials(c pki.Credentials) (*Credentials, error) {
	next := &Credentials{Credentials: c, cross: clusterinfo.ClusterInfo(h.Node.Image()).CrossCA}

	var err error
	next.ID, err = c.Identity()
	if err != nil {
		return nil, err
	}

	next.issued, next.Ends, err = c.Term()
	if err != nil {
		return nil, err
	}

	leaf, err := c.Leaf()
	if err != nil {
		return nil, err
	}

	next.Begins = leaf.NotBefore

	next.raftTLS, err = h.tlsFor(next, h.isRevoked, port.ProtocolRaft)
	if err != nil {
		return nil, err
	}

	none := func(string) bool { return false }
	const unnamed = "" // some HTTP clients do not use ALPN
	next.callsTLS, err = h.tlsFor(next, none, port.ProtocolRPC, port.ProtocolStream, port.ProtocolMirror, port.ProtocolHTTP, unnamed)
	if err != nil {
		return nil, err
	}

	next.newcomersTLS, err = pki.EnrolServerTLS(next.shown(), port.ProtocolEnrol)
	if err != nil {
		return nil, err
	}
	return next, nil
}

func (h *Holder) tlsFor(c *Credentials, revoked func(serial string) bool, protocols ...string) (*tls.Config, error) {
	config, err := pki.ServerTLS(c.shown(), h.Identity.ClusterID, h.Identity.Generation, revoked, protocols)
	if err != nil {
		return nil, err
	}
	config.Time = h.Clock
	return config, nil
}

// ServerTLS returns the TLS configuration for the node's port. Each new connection uses the current
// certificate.
func (h *Holder) ServerTLS() *tls.Config {
	return &tls.Config{
		MinVersion:             tls.VersionTLS13,
		SessionTicketsDisabled: true,
		GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			c := h.current.Load()
			if config, _ := pki.ForNewcomers(c.newcomersTLS, port.ProtocolEnrol)(hello); config != nil {
				return config, nil
			}
			if slices.Contains(hello.SupportedProtos, port.ProtocolRaft) {
				return c.raftTLS, nil
			}
			return c.callsTLS, nil
		},
	}
}

// ClientTLS returns a TLS configuration for connecting to one node with the given protocol. If
// nodeID is empty, it accepts any node of the cluster.
func (h *Holder) ClientTLS(nodeID, protocol string) (*tls.Config, error) {
	config, err := pki.ClientTLS(h.Shown(), h.Identity.ClusterID, h.Identity.Generation, h.isRevoked, protocol, nodeID)
	if err != nil {
		return nil, err
	}
	config.Time = h.Clock
	return config, nil
}

func (h *Holder) isRevoked(serial string) bool {
	return clusterinfo.Certificate(h.Node.Image(), serial).Revoked
}
