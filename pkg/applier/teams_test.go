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
		TokenPath("open"):   mutation.TokenRecord{Token: mutation.Token{Role: "reader", Name: "ci:shop"}},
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
