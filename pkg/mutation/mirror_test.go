package mutation

import (
	"testing"

	"github.com/cpctl/cpctl/pkg/store"
)

func TestMirrorTokenState(t *testing.T) {
	const now = 100
	for _, tt := range []struct {
		name             string
		expires, revoked store.Time
		want             string
	}{
		{"no expiry", 0, 0, TokenOpen},
		{"about to expire", now + 1, 0, TokenOpen},
		{"expired", now, 0, TokenExpired},
		{"revoked", 0, 5, TokenRevoked},
		{"revoked and expired", now, 5, TokenRevoked},
	} {
		r := MirrorRecord{MirrorToken: MirrorToken{ExpiresAt: tt.expires}, RevokedAt: tt.revoked}
		if got := r.State(now); got != tt.want {
			t.Errorf("%s: State = %s, want %s", tt.name, got, tt.want)
		}
	}
}

func TestMirrorTokenCovers(t *testing.T) {
	tx := store.NewImage().Begin()
	for _, slug := range []string{"listed", "unlisted", "recreated"} {
		tenant := store.Encode(&store.Tenant{Slug: slug, UID: "u-" + slug})
		if err := tx.Load(store.TenantPath(slug), tenant); err != nil {
			t.Fatal(err)
		}
	}
	img, _ := tx.Freeze(1, 1)
	some := MirrorRecord{TenantUIDs: map[string]string{"listed": "u-listed", "recreated": "u-old", "deleted": "u-gone"}}
	all := MirrorRecord{MirrorToken: MirrorToken{AllTenants: true}}
	for _, slug := range []string{"listed", "unlisted", "recreated", "deleted", store.GlobalOwner} {
		if got, want := some.Covers(img, slug), slug == "listed"; got != want {
			t.Errorf("token for some tenants: Covers(%s) = %t, want %t", slug, got, want)
		}
		if !all.Covers(img, slug) {
			t.Errorf("token for all tenants: Covers(%s) = false, want true", slug)
		}
	}
}

func TestMirrorTokenRole(t *testing.T) {
	for want, token := range map[string]MirrorToken{"mirror": {}, "gate": {Gate: true}} {
		if got := token.Role(); got != want {
			t.Errorf("Role = %s, want %s", got, want)
		}
	}
}
