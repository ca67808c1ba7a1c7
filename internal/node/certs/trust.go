package certs

import (
	"github.com/cpctl/cpctl/internal/node/clusterinfo"
	"github.com/cpctl/cpctl/internal/node/port"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// CheckCluster verifies that img is a state of this node's cluster. The state may be of any age.
func (h *Holder) CheckCluster(img *store.Image) error {
	f := clusterinfo.ClusterInfo(img)
	if f.ClusterID == "" {
		return nil // the state does not identify a cluster yet
	}

	c := h.current.Load()
	if f.ClusterID != c.ID.ClusterID {
		return store.Errorf(store.CodeIntegrity, "%s belongs to another cluster: its cluster ID is %s, not %s", h.Dir.File("raft"), f.ClusterID, c.ID.ClusterID)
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

// CheckCA verifies that this node's credentials and img trust a CA in common. One is enough, because
// during a CA rotation either of them may be updated first. img must not be a replayed state.
func (h *Holder) CheckCA(img *store.Image) error {
	f := clusterinfo.ClusterInfo(img)
	if f.ClusterID != "" && !pki.Share([]byte(f.Bundle()), h.current.Load().CAPEM) {
		return store.Errorf(store.CodeIntegrity, "%s is not this cluster's CA certificate", h.Dir.File("tls", "ca.crt"))
	}
	return nil
}

// trustCluster updates the trusted CAs from the state. It ignores a replayed state, which may list a
// retired CA, and any state that lacks the CA of this node's certificate.
func (h *Holder) trustCluster() error {
	isReplayed := !h.Settled() // before reading the state, which may settle in between
	c := h.current.Load()
	f := clusterinfo.ClusterInfo(h.Node.Image())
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
	if isReplayed {
		return nil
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
