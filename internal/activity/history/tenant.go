package history

import (
	"time"

	"github.com/cpctl/cpctl/pkg/store"
)

// UnknownTenant is the tenant uid of a change or audit record that cannot be attributed to a
// tenant. Callers that are bound to a tenant never see such records.
const UnknownTenant = "unknown"

// Baseline lists the tenants that a node had when it first ran a version that records tenant uids.
// Earlier versions wrote changes and audit records with the slug alone, and the baseline decides
// which tenant those belong to.
type Baseline struct {
	Time    time.Time         `json:"time"`
	Tenants map[string]string `json:"tenants"` // uid by slug
}

// Inherits reports whether an old change or audit record, which has the slug of tenant t but no
// tenant UID, can belong to t. That is true in two cases. Either t had the slug when the node was
// upgraded to record UIDs, or t was created after the upgrade and before the record was written,
// which happens if the node was downgraded temporarily. It is false for a tenant that was deleted
// before the upgrade and restored later. A nil Baseline always returns true.
func (b *Baseline) Inherits(t *store.Tenant, written time.Time) bool {
	if b == nil {
		return true
	}
	if uid, existed := b.Tenants[t.Slug]; existed && uid == t.UID {
		return true
	}
	created := t.CreatedAt.Std()
	return created.After(b.Time) && !written.Before(created)
}

// Attribute sets the tenant uid of changes that an earlier version recorded without one. A change
// that does not belong to a tenant of img gets [UnknownTenant].
func (b *Baseline) Attribute(img *store.Image, changes []Change) {
	for i := range changes {
		c := &changes[i]
		if c.TenantUID != "" {
			continue
		}
		slug := c.Ref().Tenant
		if slug == "" || slug == store.GlobalOwner {
			continue
		}

		c.TenantUID = UnknownTenant
		doc := img.Get(store.TenantPath(slug))
		if doc == nil || c.Revision < doc.CreateRevision {
			continue
		}
		if t := doc.Head.(*store.Tenant); b.Inherits(t, c.Time.Std()) {
			c.TenantUID = t.UID
		}
	}
}

// Restrict removes all changes that do not belong to the tenant with the given UID, and reports
// whether it withheld anything. If a restore replaced one tenant with another, each of them sees
// only its own side of the change.
func (p *Page) Restrict(uid string) (withheld bool) {
	kept := p.Changes[:0]
	for _, c := range p.Changes {
		replaced := c.FormerTenantUID != ""
		withheld = withheld || replaced || c.TenantUID != uid

		switch {
		case uid == "":
			continue
		case c.FormerTenantUID == uid:
			c.After = nil
		case c.TenantUID != uid:
			continue
		case replaced:
			c.Before = nil
		}
		c.TenantUID, c.FormerTenantUID = uid, ""
		if c.Before != nil || c.After != nil {
			kept = append(kept, c)
		}
	}
	p.Changes = kept
	return withheld
}
