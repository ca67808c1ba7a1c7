package public

import (
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/store"
)

type fixedNode struct{ img *store.Image }

func (n fixedNode) Image() *store.Image { return n.img }
func (fixedNode) Readable() error       { return nil }

// A team may have left its issuer on the node n1. Its trust, its ownership and the tenant on the domain above are gone.
func TestIssuerOnANodesHostDoesNotServeAnotherTenantsURL(t *testing.T) {
	tx := store.NewImage().Begin()
	for slug, issuer := range map[string]string{
		"bank":      "https://id.example/bank",
		"on-a-node": "https://n1.corp.example/bank",
		"own-host":  "https://shop.id.example",
		"own-path":  "https://shop.id.example/t/bank",
	} {
		tenant, err := store.CompleteTenant(nil, encode(map[string]string{"slug": slug, "issuer": issuer}))
		require.NoError(t, err)
		tenant.UID = "019b0000-0000-7000-8000-000000000000"
		tenant.Endpoints = store.Endpoints{Authorization: issuer + "/authorize", Token: issuer + "/token"}
		tenant.Meta = store.Meta{CreateRevision: 1, Revision: 1, CreatedAt: 1, UpdatedAt: 1, UpdatedBy: "unix/0"}
		require.NoError(t, tx.Load(store.TenantPath(slug), store.Encode(tenant)))
	}
	img, _ := tx.Freeze(1, 1)
	h := New(Options{Node: fixedNode{img}, Proxies: []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}})

	const refused = ""
	for _, c := range []struct{ name, url, forwarded, wantIssuer string }{
		{"a proxy that rewrites Host", "http://n1.corp.example/bank", "id.example", refused},
		{"another node", "http://n2.corp.example/bank", "id.example", "https://id.example/bank"},
		{"a team's own host", "http://shop.id.example", "shop.id.example", "https://shop.id.example"},
		{"a path that another tenant has too", "http://n1.corp.example/bank", "n1.corp.example", "https://n1.corp.example/bank"},
		{"a path like the shortcut", "http://shop.id.example/t/bank", "", "https://shop.id.example/t/bank"},
		{"a header that leads to no tenant", "http://id.example/bank", "cdn.example", "https://id.example/bank"},
	} {
		t.Run(c.name, func(t *testing.T) {
			w, r := httptest.NewRecorder(), httptest.NewRequest("GET", c.url+"/.well-known/openid-configuration", nil)
			r.Header.Set("X-Forwarded-Host", c.forwarded)
			h.ServeHTTP(w, r)
			if c.wantIssuer == refused {
				assert.Equal(t, http.StatusMisdirectedRequest, w.Code, w.Body.String())
				return
			}
			assert.Contains(t, w.Body.String(), `"issuer":"`+c.wantIssuer+`"`)
		})
	}
}
