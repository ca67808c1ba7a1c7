package certs

import (
	"fmt"
	"time"

	"github.com/cpctl/cpctl/internal/node/clusterinfo"
	"github.com/cpctl/cpctl/internal/node/founding"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// selfSignedTTL is the lifetime of a certificate that a node signs for itself. It is long enough to
// find a leader and obtain a recorded certificate.
const selfSignedTTL = time.Hour

// SignOwn signs a temporary certificate for this node if its certificate has expired. That happens
// when the node is down, or has no leader, for too long to renew it.
//
// Self-signing gives the node no new privileges, because every node already has the CA's encrypted
// key and the cluster key that decrypts it. It lets a cluster restart after months of downtime. A
// node that was removed in the meantime is still rejected by the first member that it reaches,
// because the records of removed nodes are kept.
//
// SignOwn also replaces a certificate that is not yet valid because the signer's clock was ahead,
// unless this node's own clock is behind.
func (h *Holder) SignOwn() error {
	c := h.current.Load()
	now := h.Clock()
	expired := !now.Before(c.Ends)
	// If this node's own clock is behind, the certificate only appears to be not yet valid, and a
	// replacement would get wrong dates.
	early := now.Before(c.Begins) && h.ClockOffset() >= 0
	if !expired && !early {
		return nil
	}
	if h.invalidCA() != nil { // an invalid CA cannot sign a valid certificate; see replaceInvalidCA
		return nil
	}

	record := clusterinfo.Nodes(h.Node.Image())[h.Identity.NodeID]
	if record.Serial == "" || record.Revoked {
		return store.Errorf(store.CodeDenied, "this node's certificate is only valid from %s to %s, and the node is not a known member", c.Begins.UTC().Format(time.RFC3339), c.Ends.UTC().Format(time.RFC3339)).
			WithHint("run cpctl cluster remove %s on another member; then, on this node, move the contents of its data directory aside, and join it again", store.ShellWord(h.Identity.Name))
	}

	ttl := min(h.TTL, selfSignedTTL)
	if early {
		// Keep the original expiry. If this node's clock is the wrong one, the other members would
		// consider a short-lived certificate expired.
		ttl = c.Ends.Sub(now)
	}
	next, err := h.signFor(ttl, now)
	if err != nil {
		return err
	}
	if err := h.replace(next); err != nil {
		return fmt.Errorf("save a temporary certificate in %s: %w", h.Dir.File("tls"), err)
	}

	h.selfSigned.Store(h.current.Load())

	problem := "this node's certificate had expired"
	if !expired {
		problem = "this node's certificate was not yet valid because the clock of the node that issued it was ahead"
	}
	h.Log.Warn(problem+"; using a temporary certificate until the leader issues a new one", "valid_from", c.Begins, "valid_until", c.Ends)
	return nil
}

// signFor generates a TLS key for this node and signs a certificate for it.
func (h *Holder) signFor(ttl time.Duration, now time.Time) (pki.Credentials, error) {
	img := h.Node.Image()
	ca, err := clusterinfo.Authority(img, h.ClusterKeys())
	if err != nil {
		return pki.Credentials{}, err
	}

	f := clusterinfo.ClusterInfo(img)
	next, _, err := founding.Certify(ca, h.Identity, ttl, now)
	next.CAPEM = []byte(f.Bundle())
	return next, err
}
