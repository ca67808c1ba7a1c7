package public

import (
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

type fixedNode struct{ img *store.Image }

func (n fixedNode) Image() *store.Image { return n.img }
func (fixedNode) Readable() error       { return nil }

// The owner shop has a trust, and has given its tenants issuers on the nodes' hosts. The owner pay has no trust.
func TestTeamCannotServeAnotherTenantsURL(t *testing.T) {
	tx := store.NewImage().Begin()
	for _, c := range []struct{ slug, owner, issuer string }{
		{"bank", "pay", "https://id.example/bank"},
		{"copy", "pay", "https://eu.id.example/bank"},
		{"by-header", "shop", "https://n1.id.example/bank"},
		{"by-shortcut", "shop/pr/7", "https://n2.nodes.id.example/t/bank"},
		{"own-host", "shop", "https://shop.id.example"},
		{"own-path", "shop", "https://id.example/t/bank"},
	} {
		tenant, err := store.CompleteTenant(nil, encode(map[string]string{"slug": c.slug, "issuer": c.issuer}))
		require.NoError(t, err)
		tenant.UID = "019b0000-0000-7000-8000-000000000000"
		tenant.Applied = &store.Ownership{Owner: c.owner}
		tenant.Endpoints = store.Endpoints{Authorization: c.issuer + "/authorize", Token: c.issuer + "/token"}
		tenant.Meta = store.Meta{CreateRevision: 1, Revision: 1, CreatedAt: 1, UpdatedAt: 1, UpdatedBy: "unix/0"}
		require.NoError(t, tx.Load(store.TenantPath(c.slug), store.Encode(tenant)))
	}
	require.NoError(t, tx.PutSystem(applier.SettingsPath, applier.TrustOwners{ByID: map[string]string{"t1": "shop"}}))
	require.NoError(t, tx.PutSystem(applier.TrustStatusPath("t1"), mutation.TrustStatus{}))
	img, _ := tx.Freeze(1, 1)
	h := New(Options{Node: fixedNode{img}, Proxies: []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}})

	const refused = ""
	for _, c := range []struct{ name, url, forwarded, wantIssuer string }{
		{"a proxy that rewrites Host", "http://n1.id.example/bank", "id.example", refused},
		{"the shortcut", "http://n2.nodes.id.example/t/bank", "", refused},
		{"the shortcut through a proxy", "http://n2.nodes.id.example/t/bank", "n2.nodes.id.example", refused},
		{"another node", "http://n3.id.example/bank", "id.example", "https://id.example/bank"},
		{"a team's own host", "http://shop.id.example", "shop.id.example", "https://shop.id.example"},
		{"a path that another tenant has too", "http://n1.id.example/bank", "n1.id.example", "https://n1.id.example/bank"},
		{"a path like the shortcut on an admin's host", "http://id.example/t/bank", "", "https://id.example/t/bank"},
		{"an owner without a trust", "http://eu.id.example/bank", "id.example", "https://eu.id.example/bank"},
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
