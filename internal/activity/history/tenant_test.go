package history

import (
	"fmt"
	"testing"
	"time"

	"github.com/cpctl/cpctl/pkg/store"
)

func TestOldChangesAreAttributedToATenantUID(t *testing.T) {
	upgrade := time.Date(2026, 12, 1, 0, 0, 0, 0, time.UTC)
	day := func(n int) store.Time { return store.TimeOf(upgrade.AddDate(0, 0, n)) }
	baseline := &Baseline{Time: upgrade, Tenants: map[string]string{"acme": "at-upgrade"}}
	changes := []Change{
		{Point: Point{Revision: 2}, Time: day(-9), Object: "client/acme/web"},
		{Point: Point{Revision: 12}, Time: day(-1), Object: "client/acme/web"},
		{Point: Point{Revision: 22}, Time: day(2), Object: "client/acme/web"}, // recorded after a downgrade, so it has no tenant UID
		{Point: Point{Revision: 23}, Time: day(2), Object: "client/acme/web", TenantUID: "recorded"},
		{Point: Point{Revision: 24}, Time: day(2), Object: "keyset/global"},
	}

	for _, c := range []struct {
		uid      string
		revision uint64
		created  store.Time
		want     string
	}{
		{"at-upgrade", 10, day(-2), "[unknown at-upgrade at-upgrade recorded ]"},
		{"restored", 1, day(-10), "[unknown unknown unknown recorded ]"},
		{"newer", 20, day(1), "[unknown unknown newer recorded ]"},
		{"of-another-cluster", 1, day(1), "[unknown unknown of-another-cluster recorded ]"},
	} {
		tenant := &store.Tenant{Slug: "acme", UID: c.uid, Meta: store.Meta{CreateRevision: c.revision, Revision: c.revision, CreatedAt: c.created}}
		tx := store.NewImage().Begin()
		if err := tx.Load(store.TenantPath("acme"), store.Encode(tenant)); err != nil {
			t.Fatal(err)
		}
		img, _ := tx.Freeze(1, 1)

		attributed := append([]Change(nil), changes...)
		baseline.Attribute(img, attributed)
		var got []string
		for _, change := range attributed {
			got = append(got, change.TenantUID)
		}
		if fmt.Sprint(got) != c.want {
			t.Errorf("tenant %s: %v, want %s", c.uid, got, c.want)
		}
	}
}

func TestTenantsWithTheSameNameSeeOnlyTheirOwnDocuments(t *testing.T) {
	a, b := []byte(`"a"`), []byte(`"b"`)
	for uid, want := range map[string]string{
		"a": `[old:->"a" both:"a"-> gone:"a"->]`,
		"b": `[both:->"b" new:->"b"]`,
		"c": `[]`,
	} {
		page := &Page{Changes: []Change{
			{Object: "old", After: a, TenantUID: "a"},
			{Object: "both", Before: a, After: b, TenantUID: "b", FormerTenantUID: "a"},
			{Object: "gone", Before: a, TenantUID: "b", FormerTenantUID: "a"},
			{Object: "new", After: b, TenantUID: "b", FormerTenantUID: "a"},
		}}
		withheld := page.Restrict(uid)
		var got []string
		for _, c := range page.Changes {
			got = append(got, fmt.Sprintf("%s:%s->%s", c.Object, string(c.Before), string(c.After)))
			if c.TenantUID != uid || c.FormerTenantUID != "" {
				t.Errorf("tenant %s sees the uids %q and %q", uid, c.TenantUID, c.FormerTenantUID)
			}
		}
		if fmt.Sprint(got) != want || !withheld {
			t.Errorf("tenant %s sees %v (withheld: %v), want %s", uid, got, withheld, want)
		}
	}
}
