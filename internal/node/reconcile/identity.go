package reconcile

import (
	"encoding/json"
	"strings"

	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/internal/node/clusterinfo"
	"github.com/cpctl/cpctl/internal/node/propose"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/plan"
	"github.com/cpctl/cpctl/pkg/store"
)

// errTenantReplaced reports that a plan's tenant was deleted or replaced after the plan was made.
// The applier cannot detect that: it compares only the documents that the change writes.
var errTenantReplaced = propose.NotProposed("a tenant was deleted and re-created while the request was in progress")

// tenantUIDs maps each tenant slug in a plan to the UID that the tenant had when the plan was
// computed.
type tenantUIDs map[string]string

// tenantUIDsOf returns the tenants of docs in img.
func tenantUIDsOf(img *store.Image, docs []mutation.StageDoc) tenantUIDs {
	uids := tenantUIDs{}
	for _, d := range docs {
		ref, err := store.ParsePath(d.Path)
		if _, known := uids[ref.Tenant]; err == nil && !known {
			uids[ref.Tenant] = img.TenantUID(ref.Tenant)
		}
	}
	return uids
}

// match reports whether every tenant still has the same UID in img.
func (uids tenantUIDs) match(img *store.Image) bool {
	for slug, uid := range uids {
		if img.TenantUID(slug) != uid {
			return false
		}
	}
	return true
}

// replacedTenants returns the slugs of the tenants that a restore replaces with archived ones that
// have another uid.
func (r *request) replacedTenants(img *store.Image) map[string]bool {
	if !r.mode.restores() {
		return nil
	}

	replaced := map[string]bool{}
	for i := range r.wanted {
		w := &r.wanted[i]
		current := img.TenantUID(w.Tenant)
		if w.Kind != kinds.Tenant || current == "" || w.Archived == nil || w.Archived.IfGone {
			continue
		}
		var archived plan.Identity
		if json.Unmarshal(w.Manifest, &archived) == nil && archived.UID != current {
			replaced[w.Tenant] = true
		}
	}
	return replaced
}

// newTenants returns the UIDs of the tenants that a plan creates or replaces, by slug. The UID is empty
// unless the tenant comes from an archive.
func (r *request) newTenants(p *plan.Plan) map[string]string {
	uids := map[string]string{}
	for i := range p.Objects {
		slug, isTenant := strings.CutPrefix(p.Objects[i].Name, "tenant/")
		if isTenant && (p.Objects[i].Action == plan.Create || r.replaced[slug]) {
			uids[slug] = ""
		}
	}
	for i := range r.wanted {
		w := &r.wanted[i]
		if _, isNew := uids[w.Tenant]; !isNew || w.Kind != kinds.Tenant || w.Archived == nil {
			continue
		}
		var archived plan.Identity
		if json.Unmarshal(w.Manifest, &archived) == nil {
			uids[w.Tenant] = archived.UID
		}
	}
	return uids
}

// revokedAccess returns the certificates and tokens that the request revokes by replacing their tenants.
func (r *request) revokedAccess(img *store.Image, now store.Time) clusterinfo.Bindings {
	if len(r.replaced) == 0 {
		return clusterinfo.Bindings{}
	}
	return clusterinfo.BindingsOf(img, now, func(slug string) bool { return r.replaced[slug] })
}
