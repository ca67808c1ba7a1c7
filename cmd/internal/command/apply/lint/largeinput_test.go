package lint

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/growth"
)

func TestCheckIsLinearInTheDepthOfSettings(t *testing.T) {
	growth.WantLinear(t, 500, func(n int) func() {
		nested := json.RawMessage(strings.Repeat(`{"a":`, n) + "1" + strings.Repeat("}", n))
		tenant := &store.Tenant{Slug: "acme", Settings: map[string]json.RawMessage{"a": nested}}
		return func() {
			findings := Check(Documents{Tenants: []*store.Tenant{tenant}, Manifests: true}, time.Time{})
			if len(findings) != 1 || !strings.Contains(findings[0].Message, "nested deeper than 32") {
				t.Errorf("got %+v", findings)
			}
		}
	})
}
