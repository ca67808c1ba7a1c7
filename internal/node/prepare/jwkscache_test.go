package prepare

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

func TestJWKSCacheRecordsOfAllTenantsFitInACommand(t *testing.T) {
	cached := CachedKeySets{}
	set := CachedKeySet{MaxAge: store.Duration(time.Hour), Until: store.TimeOf(time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC))}
	slug := func(i int) string { return fmt.Sprintf("t%062d", i) }
	const tenants = 5 * maxCachedKeySets
	for i := range tenants {
		cached.Add(slug(i), set)
	}

	for i := range tenants {
		if !cached.For(slug(i)).Covers(set) {
			t.Fatalf("tenant %d is not covered", i)
		}
	}
	if encoded, err := json.Marshal(cached); err != nil || len(encoded) > mutation.MaxCommand*3/4 {
		t.Errorf("the setting has %d bytes, error %v", len(encoded), err)
	}
}
