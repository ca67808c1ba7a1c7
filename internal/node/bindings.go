package node

import (
	"slices"

	"github.com/cpctl/cpctl/internal/node/clusterinfo"
	"github.com/cpctl/cpctl/internal/node/core"
)

// revokeOrphanedBindings revokes the certificates and tokens whose tenant does not exist. Earlier
// versions left them valid when a restore removed the tenant, so they would grant access to the
// next tenant with the same slug. A new leader calls this method before it accepts requests, so
// that such a tenant cannot be created first.
func (n *Node) revokeOrphanedBindings() {
	img := n.Image()
	tenantGone := func(slug string) bool { return img.TenantUID(slug) == "" }
	orphans := clusterinfo.BindingsOf(img, n.clock.ForCommand(), tenantGone)
	count := len(orphans.Fields())
	if count == 0 {
		return
	}

	changes, err := orphans.Revocations(core.System)
	for batch := range slices.Chunk(changes, clusterinfo.MaxRevocations) {
		if _, _, err = n.proposeSystemCommand(n.alive, "", core.System, batch...); err != nil {
			break
		}
	}
	if err != nil {
		n.cfg.Log.Warn("cannot revoke the certificates and tokens of tenants that no longer exist", "error", err)
		return
	}
	n.cfg.Log.Info("revoked the certificates and tokens of tenants that no longer exist", "count", count)
}
