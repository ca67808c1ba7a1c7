package node

import (
	"cmp"

	"github.com/cpctl/cpctl/internal/activity/audit"
	"github.com/cpctl/cpctl/internal/activity/auditlines"
	"github.com/cpctl/cpctl/internal/activity/history"
	"github.com/cpctl/cpctl/internal/state/query"
	"github.com/cpctl/cpctl/pkg/store"
)

// baselineFile stores the node's [history.Baseline] in the data directory.
const baselineFile = "tenant-uids.json"

// TenantBaseline returns the tenant UIDs that apply to old history and audit records, which earlier
// versions wrote without a tenant UID.
func (n *Node) TenantBaseline() *history.Baseline { return n.baseline }

// loadBaseline reads the baseline, or creates it from the current state at the first start of this
// version. It must run before Raft starts, because new entries may replace a tenant.
//
// A problem with the baseline file does not stop the node. If the file is damaged, the baseline is
// empty, and only callers that are not bound to a tenant can see records without a tenant UID.
func (n *Node) loadBaseline() {
	n.baseline = new(history.Baseline)
	found, err := n.dir.LoadRecord(baselineFile, n.baseline)
	if found && err == nil {
		return
	}

	n.baseline = &history.Baseline{Time: n.cfg.Now().UTC(), Tenants: map[string]string{}}
	if found {
		n.cfg.Log.Warn("cannot load the saved tenant uids; callers that are bound to a tenant will not see records written by earlier versions of cpctl", "error", err)
		return
	}
	for doc, slug := range query.Tenants(n.Image()) {
		n.baseline.Tenants[slug] = doc.Head.(*store.Tenant).UID
	}
	if err := n.dir.SaveRecord(baselineFile, n.baseline); err != nil {
		n.cfg.Log.Warn("cannot save the tenant uids; will retry when the node next starts", "error", err)
	}
}

// withTenantUID wraps record so that the node's own events, such as a scheduled key rotation,
// carry the uid of their tenant.
func (n *Node) withTenantUID(record func(audit.Event)) func(audit.Event) {
	return func(e audit.Event) {
		if slug := auditlines.Owner(e.Actor, e.Target); slug != "" && e.TenantUID == "" {
			e.TenantUID = cmp.Or(n.Image().TenantUID(slug), history.UnknownTenant)
		}
		record(e)
	}
}
