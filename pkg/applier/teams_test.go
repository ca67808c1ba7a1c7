package applier

import (
	"fmt"
	"maps"
	"testing"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

func TestTeamsFindsOwnersWithoutDecodingOtherLogins(t *testing.T) {
	records := map[string]any{
		CertPath("bound"):   mutation.Certificate{Role: "reader", Name: "backend:signup"},
		CertPath("revoked"): mutation.Certificate{Role: "reader", Name: "backend:former", Revoked: true},
		TokenPath("open"):   mutation.TokenRecord{Token: mutation.Token{Role: "reader", Name: "ci:shop", ExpiresAt: 1}},
	}
	for i := range 1000 {
		records[CertPath(fmt.Sprint(i))] = mutation.Certificate{Role: "reader", Name: fmt.Sprint("ci-", i)}
	}
	tx := store.NewImage().Begin()
	for path, record := range records {
		if err := tx.PutSystem(path, record); err != nil {
			t.Fatal(err)
		}
	}
	img, _ := tx.Freeze(1, 1)

	want := map[string]string{CertPath("bound"): "signup", TokenPath("open"): "shop"}
	if got := Teams(img); !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if allocations := testing.AllocsPerRun(3, func() { Teams(img) }); allocations > 500 {
		t.Errorf("%.0f allocations for three bound logins", allocations)
	}
}

// Nobody can revoke an expired token, so its owner would otherwise stay a team until its record is deleted.
func TestTeamsCountsOnlyOpenTokens(t *testing.T) {
	w := populated(t)
	for _, owner := range []string{"expired", "revoked", "open"} {
		token := oneUse(owner, "reader", "ci:"+owner)
		if owner != "expired" {
			token.ExpiresAt += hour
		}
		w.must(w.system(mutation.SysToken, token))
	}
	w.must(w.system(mutation.SysTokenRevoke, mutation.TokenRevoke{ID: "revoked"}))
	w.now = begin + hour
	w.must(w.createTenant("later", `{}`)...)

	want := map[string]string{TokenPath("open"): "open"}
	if got := Teams(w.image()); !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
