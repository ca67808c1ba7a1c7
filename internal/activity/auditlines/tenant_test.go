package auditlines

import (
	"testing"
	"time"

	"github.com/cpctl/cpctl/internal/activity/audit"
	"github.com/cpctl/cpctl/internal/activity/history"
	"github.com/cpctl/cpctl/pkg/store"
)

func TestAuditLinesDistinguishTenantsWithTheSameName(t *testing.T) {
	upgrade := time.Date(2026, 12, 1, 0, 0, 0, 0, time.UTC)
	baseline := &history.Baseline{Time: upgrade, Tenants: map[string]string{"acme": "at-upgrade"}}
	tenant := func(uid string, age time.Duration) *store.Tenant {
		return &store.Tenant{Slug: "acme", UID: uid, Meta: store.Meta{CreatedAt: store.TimeOf(upgrade.Add(-age))}}
	}
	restored, current := tenant("restored", 9*time.Hour), tenant("at-upgrade", 2*time.Hour)

	lines := recorded(t, []audit.Event{
		{Target: "client/acme/older", Time: upgrade.Add(-3 * time.Hour)},
		{Target: "client/acme/old", Time: upgrade.Add(-time.Hour)},
		{Target: "client/acme/new", Time: upgrade.Add(time.Hour), TenantUID: "restored"},
		{Target: "client/acme/nobody", Time: upgrade.Add(time.Hour), TenantUID: history.UnknownTenant},
	})
	for i, owner := range []*store.Tenant{nil, current, restored, nil} {
		for _, reader := range []*store.Tenant{restored, current} {
			if got := BelongsTo(lines[i], reader, baseline); got != (reader == owner) {
				t.Errorf("%s belongs to %s: %v", lines[i].Target, reader.UID, got)
			}
		}
	}
}
