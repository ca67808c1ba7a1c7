package restorereport

import (
	"fmt"
	"reflect"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/pkg/store"
)

func TestRestoreReportGroupsChangesByTenant(t *testing.T) {
	changes := []snapshot.Change{
		{Op: '~', Path: store.JWKSPath("acme")},
		{Op: '~', Path: store.KeysetPath("acme")},
		{Op: '-', Path: store.JWKSPath("globex")},
		{Op: '-', Path: store.KeysetPath("globex")},
		{Op: '-', Path: store.ClientPath("acme", "web")},
		{Op: '-', Path: store.ScopePath("acme", "orders")},
		{Op: '-', Path: store.ClientPath("globex", "web")},
		{Op: '-', Path: store.TenantPath("globex")},
		{Op: '+', Path: store.TenantPath("hooli")},
		{Op: '~', Path: store.TenantPath("initech")},
	}
	want := cluster.Breakdown{
		Tenants: []cluster.TenantDifference{
			{Tenant: "globex", Whole: "removed", Removed: 4},
			{Tenant: "acme", Changed: 2, Removed: 2},
			{Tenant: "hooli", Whole: "added", Added: 1},
			{Tenant: "initech", Changed: 1},
		},
		TenantsTotal: 4,
		Gone:         []string{"tenant/globex", "key/acme/k1", "client/acme/web", "scope/acme/orders"},
		GoneTotal:    4,
		Back:         []string{"tenant/hooli"},
		BackTotal:    1,
	}
	reply := Answer(&cluster.RestoreResult{Changes: changes, LostKeys: []string{"key/acme/k1"}}, true)
	if !reflect.DeepEqual(*reply.Breakdown, want) {
		t.Errorf("got  %+v\nwant %+v", *reply.Breakdown, want)
	}
}

func TestRestoreReportSizeIsBounded(t *testing.T) {
	var changes []snapshot.Change
	for i := range cluster.MaxTenants + 5 {
		changes = append(changes, snapshot.Change{Op: '-', Path: store.TenantPath(fmt.Sprintf("t%04d", i))})
	}
	b := Answer(&cluster.RestoreResult{Changes: changes}, true).Breakdown
	assert.Equal(t, cluster.MaxTenants, len(b.Tenants), "the number of listed tenants")
	assert.Equal(t, cluster.MaxTenants+5, b.TenantsTotal, "TenantsTotal")
	assert.Equal(t, cluster.MaxGone, len(b.Gone), "the number of listed names")
	assert.Equal(t, cluster.MaxTenants+5, b.GoneTotal, "GoneTotal")
	assert.False(t, b.Partial, "Partial")
}
