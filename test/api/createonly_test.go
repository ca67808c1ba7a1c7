//go:build linux

package api

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/plan"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/live"
)

// tenantWithClient returns the manifests of a tenant with the client api.
func tenantWithClient(slug string) string {
	return fmt.Sprintf(`[{"kind": "tenant", "slug": %q, "display_name": "Newcomer"},
		{"kind": "client", "tenant": %[1]q, "client_id": "api", "grant_types": ["client_credentials"], "client_secret": %q}]`,
		slug, newCustomer("", "").Secret)
}

func revisionOf(c *live.Cluster) uint64 { return c.Settled().Nodes[0].Revision }

func TestCreateOnlyRefusesEveryTakenSlug(t *testing.T) {
	t.Parallel()
	p := newPlatform(t, 1)
	c, admin := p.Cluster, socket(t, p.Nodes[0])
	owners := map[string]string{"git": "default", "team": "shop", "shared": "signup", "same": "signup/7", "other": "signup/8", "suspended": "signup/9"}
	taken := []string{"platform"} // has no owner
	for slug, owner := range owners {
		admin.want(200, `"created": 2`, "POST", "/v1/apply?owner="+owner, tenantWithClient(slug))
		taken = append(taken, slug)
	}
	admin.want(200, "", "PATCH", "/v1/tenants/suspended", `{"state": "suspended"}`)
	operator, team := port(t, c, export(t, c, "operator", "")), port(t, c, filepath.Join(c.Dir, "backend.pem"))
	customer := port(t, c, export(t, c, "operator", "git"))

	const route = "/v1/apply?create_only=true"
	before := revisionOf(c)
	for _, slug := range taken {
		exists := "tenant/" + slug + " already exists"
		admin.want(409, exists, "POST", route, tenantWithClient(slug))
		for _, caller := range []*apiClient{admin, operator, team} {
			for _, query := range []string{"&owner=signup", "&owner=signup/7", "&owner=signup/7&take_over=true&accept=tenant/" + slug} {
				a := caller.want(409, "already exists", "POST", route+query, tenantWithClient(slug))
				assert.Contains(t, string(a.body), `"code": "already_exists"`)
			}
		}
	}
	customer.want(409, "already exists", "POST", route, tenantWithClient("git"))
	for _, slug := range []string{"team", "free"} { // a customer does not learn which slugs are taken
		customer.want(403, `"code": "denied"`, "POST", route, tenantWithClient(slug))
	}
	newAndTaken := strings.Replace(tenantWithClient("same"), `"slug": "same"`, `"slug": "free"`, 1)
	team.want(409, "client/same/api already exists", "POST", route+"&owner=signup/7", newAndTaken)
	team.want(409, "already exists", "POST", "/v1/diff?create_only=true&owner=signup/7", tenantWithClient("same"))

	// A backend that forgets the parameter gets no other customer's tenant either.
	team.want(400, "owned by", "POST", "/v1/apply?owner=signup/7", tenantWithClient("other"))
	team.want(403, `"code": "denied"`, "POST", "/v1/apply?owner=signup/7", tenantWithClient("platform"))
	require.Equal(t, before, revisionOf(c), "the revision after the refused requests")

	team.want(200, `"created": 2`, "POST", route+"&owner=signup/10", tenantWithClient("free"))
}

func TestCreateOnlyNeitherPrunesNorListsOtherTenants(t *testing.T) {
	t.Parallel()
	p := newPlatform(t, 1)
	admin := socket(t, p.Nodes[0])
	const route = "/v1/apply?owner=signup"
	admin.want(200, "", "POST", route, tenantWithClient("earlier"))
	admin.want(200, "tenant/earlier", "POST", "/v1/diff?owner=signup", tenantWithClient("acme"))

	before := revisionOf(p.Cluster)
	const scope = `{"kind": "scope", "tenant": "earlier", "name": "orders"}`
	admin.want(400, "cannot prune", "POST", route+"&create_only=true&prune=true", scope)
	admin.want(400, "cannot prune", "POST", route+"&create_only=true&prune_tenants=true", tenantWithClient("acme"))
	admin.want(400, "cannot prune", "POST", route+"&create_only=true&prune_tenants=true", "[]")
	wanted := []plan.Wanted{{Kind: "tenant", Tenant: "acme", Manifest: []byte("{}")}}
	_, err := p.goRPC.client.Create(t.Context(), wanted, cluster.ApplyRequest{Owner: "signup", PruneTenants: true, MaxDeletes: -1})
	assert.ErrorIs(t, err, store.ErrInvalid)
	require.Equal(t, before, revisionOf(p.Cluster), "the revision after the refused requests")

	a := admin.want(200, `"created": 2`, "POST", route+"&create_only=true", tenantWithClient("acme"))
	assert.NotContains(t, string(a.body), "earlier")
}
