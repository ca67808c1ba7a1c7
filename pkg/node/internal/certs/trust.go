package certs

import (
	"github.com/cpctl/cpctl/pkg/node/internal/port"
	"github.com/cpctl/cpctl/pkg/node/internal/records"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// CheckCluster verifies that this node's credentials belong to the cluster in img. It is enough
// that the credentials and img trust one CA in common, because during a CA rotation either of them
// may be updated first.
func (h *Holder) CheckCluster(img *store.Image) error {
	f := records.Found(img)
	if f.ClusterID == "" {
		return nil // the state does not identify a cluster yet
	}

	c := h.current.Load()
	if !pki.Share([]byte(f.Bundle()), c.CAPEM) {
		return store.Errorf(store.CodeIntegrity, "%s is not this cluster's CA certificate", h.Dir.File("tls", "ca.crt"))
	}

	// The generation increases with each disaster recovery. The state may be from an earlier
	// generation than the certificate, because a new node replays old log entries.
	later := f.Generation > c.ID.Generation
	otherRecovery := f.Generation == c.ID.Generation && f.Recovery != c.ID.Recovery
	if later || otherRecovery {
		return store.Errorf(store.CodeIntegrity, "%s (generation %d) and %s (generation %d) come from different data directories: they do not belong to the same disaster recovery of the cluster",
			h.Dir.File("raft"), f.Generation, h.Dir.File("tls", "node.crt"), c.ID.Generation)
	}
	return nil
}

// trustCluster updates the trusted CAs from the state.
//
// A newly joined node replays earlier states that may predate the CA of its own certificate. It
// ignores the CAs of those states.
func (h *Holder) trustCluster() error {
	c := h.current.Load()
	f := records.Found(h.Node.Image())
	bundle := []byte(f.Bundle())
	sameBundle := string(c.CAPEM) == string(bundle)
	if sameBundle && c.cross == f.CrossCA {
		return nil
	}

	cert, err := c.Leaf()
	if err != nil {
		return err
	}
	if !pki.Trusts(bundle, cert) {
		return nil
	}

	next := c.Credentials
	next.CAPEM = bundle
	if sameBundle {
		return h.Use(next)
	}
	if err := h.replace(next); err != nil {
		return err
	}

	h.Log.Info("updated the trusted CAs", "bundle", pki.BundleID(bundle))

	h.closeConns(func(conn *port.Conn) bool {
		return pki.Trusts(c.CAPEM, conn.Cert) && !pki.Trusts(bundle, conn.Cert)
	})
	return nil
}
