package history

import (
	"time"

	"github.com/cpctl/cpctl/pkg/store"
)

// UnknownTenant is the tenant uid of a change or audit line that cannot be attributed to a
// tenant. Callers that are bound to a tenant never see such records.
const UnknownTenant = "unknown"

// Baseline lists the tenants that a node had when it first ran a version that records tenant uids.
// Earlier versions wrote changes and audit lines with the slug alone, and the baseline decides
// which tenant those belong to.
type Baseline struct {
	Time    time.Time         `json:"time"`
	Tenants map[string]string `json:"tenants"` // uid by slug
}

// Inherits reports whether a record that was written at the given time, with the tenant's slug but
// without a uid, can belong to t. That requires that t had the slug at the upgrade, or was created
// after it and before the record: an earlier version may have run again in between. A tenant that
// a restore brings back from before the upgrade inherits nothing. A nil baseline excludes no tenant.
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

// Restrict reduces a page to the changes of the tenant with the uid, and reports whether it has
// withheld anything. If a restore has replaced the tenant, each side sees only its own document.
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
