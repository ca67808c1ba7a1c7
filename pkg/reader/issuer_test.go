package reader_test

import (
	"fmt"
	"runtime"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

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

func TestIssuerOfANewTenantCostsNoMoreAmongManyTenants(t *testing.T) {
	const others = 1000
	w := newWorld(t)
	add := func(slug string) {
		w.tenant(slug, 1, func(t *store.Tenant) { t.Issuer = "https://id.example/" + slug })
	}
	for i := range others {
		add(fmt.Sprint("old", i))
	}
	w.start("")
	c := reader.NewCache(w.reader())
	_, _, err := c.Issuer("id.example", "/old0/token")
	require.NoError(t, err)

	// The least of several rounds counts, because a map grows now and then.
	least := ^uint64(0)
	for i := range 5 {
		slug := fmt.Sprint("new", i)
		add(slug)
		w.publish()
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		got, _, err := c.Issuer("id.example", "/"+slug+"/token")
		runtime.ReadMemStats(&after)
		require.NoError(t, err)
		require.Equal(t, slug, got)
		least = min(least, after.TotalAlloc-before.TotalAlloc)
	}
	assert.Less(t, least, uint64(others*48), "bytes allocated, against those of one copy of the slugs and issuers")
}
