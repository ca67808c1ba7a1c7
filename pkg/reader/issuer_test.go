package reader_test

import (
	"testing"

	"github.com/cpctl/cpctl/pkg/reader"
	"github.com/cpctl/cpctl/pkg/store"
)

// Earlier versions allowed two spellings of one issuer.
func TestIssuerOfSeveralTenantsBelongsToTheFirstSlug(t *testing.T) {
	w := newWorld(t)
	slugs := []string{"a", "b", "c", "d", "e", "f"}
	for _, slug := range slugs {
		w.tenant(slug, 1, func(t *store.Tenant) { t.Issuer = "https://id.example" })
	}
	w.start("")
	c := reader.NewCache(w.reader())
	for _, want := range slugs {
		if got, _, err := c.Issuer("id.example", "/token"); got != want {
			t.Errorf("Issuer = %q, %v; want %q", got, err, want)
		}
		w.fatal(w.tx.Tenants().Delete(want))
		w.publish()
	}
}
