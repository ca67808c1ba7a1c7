package mutation

import (
	"testing"

	"github.com/cpctl/cpctl/pkg/store"
)

func TestTokenState(t *testing.T) {
	const now = 100
	for _, tt := range []struct {
		name                   string
		expires, used, revoked store.Time
		want                   string
		wantSince              store.Time
	}{
		{"about to expire", now + 1, 0, 0, TokenOpen, 0},
		{"expired", now, 0, 0, TokenExpired, now},
		{"used", now + 1, 5, 0, TokenUsed, 5},
		{"revoked", now + 1, 0, 6, TokenRevoked, 6},
		{"used and expired", now, 5, 0, TokenUsed, 5},
	} {
		r := TokenRecord{Token: Token{ExpiresAt: tt.expires}, UsedAt: tt.used, RevokedAt: tt.revoked}
		if got, since := r.State(now); got != tt.want || since != tt.wantSince {
			t.Errorf("%s: State = %s, %d; want %s, %d", tt.name, got, since, tt.want, tt.wantSince)
		}
	}
}

func TestTokenBoundTo(t *testing.T) {
	for _, tt := range []struct {
		name, tenant, uid string
		want              bool
	}{
		{"same tenant", "acme", "u1", true},
		{"earlier tenant with that slug", "acme", "u0", false},
		{"below level 4", "acme", "", true},
		{"other tenant below level 4", "globex", "", false},
	} {
		r := TokenRecord{Token: Token{Tenant: tt.tenant}, TenantUID: tt.uid}
		if got := r.BoundTo("acme", "u1"); got != tt.want {
			t.Errorf("%s: BoundTo = %t, want %t", tt.name, got, tt.want)
		}
	}
}
