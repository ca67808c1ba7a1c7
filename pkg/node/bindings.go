package node

import (
	"slices"

	"github.com/cpctl/cpctl/pkg/node/internal/core"
	"github.com/cpctl/cpctl/pkg/node/internal/records"
)

// revokeOrphanedBindings revokes the certificates and tokens whose tenant does not exist. A restore
// by an earlier version leaves them valid, and they would work for the next tenant with that slug.
// A new leader calls it before it accepts requests, so no such tenant can be created in between.
func (n *Node) revokeOrphanedBindings() {
	img := n.Image()
	orphans := records.BindingsOf(img, n.clock.ForCommand(), func(slug string) bool { return img.TenantUID(slug) == "" })
	count := len(orphans.Fields())
	if count == 0 {
		return
	}

	changes, err := orphans.Revocations(core.System)
	for batch := range slices.Chunk(changes, records.MaxRevocations) {
		if _, _, err = n.system(n.alive, "", core.System, batch...); err != nil {
			break
		}
	}
	if err != nil {
		n.cfg.Log.Warn("cannot revoke the certificates and tokens of tenants that no longer exist", "error", err)
		return
	}
	n.cfg.Log.Info("revoked the certificates and tokens of tenants that no longer exist", "count", count)
}
