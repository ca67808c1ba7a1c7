package applier

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

func newTenantPaths(slug string) string {
	paths := []string{tenantAt(slug)}
	for _, s := range store.SystemScopes(slug) {
		paths = append(paths, scopeAt(slug, s.Name))
	}
	return strings.Join(paths, " ")
}

// renamed returns a creation whose slug differs from its document's.
func renamed(ms []mutation.Mutation, slug string) []mutation.Mutation {
	m := ms[0]
	m.Tenant = slug
	return one(m)
}

func TestTenantCreate(t *testing.T) {
	check(t, []rule{
		{
			fact:    "creates the tenant and its system scopes",
			command: func(w *world) []mutation.Mutation { return w.createTenant("initech", `{}`) },
			changes: newTenantPaths("initech"),
			names:   "tenant/initech scope/initech/address scope/initech/email scope/initech/offline_access scope/initech/openid scope/initech/phone scope/initech/profile",
		},
		{
			fact: "accepts two tenants without an issuer",
			command: func(w *world) []mutation.Mutation {
				w.must(w.createTenant("none", `{}`)...)
				return w.createTenant("initech", `{}`)
			},
			changes: newTenantPaths("initech"),
		},
		{
			fact: "accepts the issuer of a tenant that is gone",
			command: func(w *world) []mutation.Mutation {
				w.must(w.delete(mutation.TenantDelete, "globex", "", 0))
				return w.createTenant("initech", `{"issuer":"https://id.example/globex"}`)
			},
			changes: newTenantPaths("initech"),
		},
		{
			fact:    "refuses a slug that is taken",
			command: func(w *world) []mutation.Mutation { return w.createTenant("acme", `{}`) },
			code:    store.CodeExists,
			says:    `tenant "acme" already exists`,
		},
		{
			fact: "refuses an issuer that is taken",
			command: func(w *world) []mutation.Mutation {
				return w.createTenant("initech", `{"issuer":"https://id.example/globex"}`)
			},
			code: store.CodeInvalid,
			says: `issuer: https://id.example/globex is already the issuer of tenant "globex"`,
		},
		{
			fact: "refuses an empty slug",
			command: func(w *world) []mutation.Mutation {
				return renamed(w.createTenant("initech", `{}`), "")
			},
			code: store.CodeInvalid,
			says: "slug must not be empty",
		},
		{
			fact: "refuses the reserved slug global",
			command: func(w *world) []mutation.Mutation {
				return renamed(w.createTenant("initech", `{}`), "global")
			},
			code: store.CodeInvalid,
			says: "reserved",
		},
		{
			fact: "refuses the document of another tenant",
			command: func(w *world) []mutation.Mutation {
				return renamed(w.createTenant("initech", `{}`), "umbrella")
			},
			code: store.CodeInternal,
			says: "describes a different tenant",
		},
		{
			fact: "refuses a payload without revision fields",
			command: func(w *world) []mutation.Mutation {
				return one(mutation.Mutation{Kind: mutation.TenantCreate, Tenant: "initech", Payload: []byte("{}\n")})
			},
			code: store.CodeInternal,
			says: "must contain create_revision and revision",
		},
		{
			fact: "refuses an empty payload",
			command: func(w *world) []mutation.Mutation {
				return one(mutation.Mutation{Kind: mutation.TenantCreate, Tenant: "initech"})
			},
			code: store.CodeInternal,
			says: "must contain create_revision and revision",
		},
	})
}

func TestTenantUpdate(t *testing.T) {
	update := func(patch string) func(w *world) []mutation.Mutation {
		return func(w *world) []mutation.Mutation { return one(w.updateTenant("acme", patch)) }
	}
	check(t, []rule{
		{
			fact:    "changes only the tenant",
			command: update(`{"display_name":"Acme Inc."}`),
			changes: tenantAt("acme"),
			names:   "tenant/acme",
		},
		{
			fact:    "keeps its own issuer",
			command: update(`{"issuer":"https://id.example/acme"}`),
			changes: tenantAt("acme"),
		},
		{fact: "clears the issuer", command: update(`{"issuer":""}`), changes: tenantAt("acme")},
		{
			fact:    "accepts a policy that no client violates",
			command: update(`{"oauth_policy":{"token_endpoint_auth_methods_allowed":["client_secret_basic"]}}`),
			changes: tenantAt("acme"),
		},
		{
			fact:    "accepts a limit equal to the longest client TTL",
			command: update(`{"token_policy":{"access_token_ttl":"5m","max_access_token_ttl":"10m"}}`),
			changes: tenantAt("acme"),
		},
		{
			fact:    "accepts a quota below current usage",
			command: update(`{"quotas":{"max_clients":1,"max_scopes":1}}`),
			changes: tenantAt("acme"),
		},
		{
			fact:    "refuses an issuer that is taken",
			command: update(`{"issuer":"https://id.example/globex"}`),
			code:    store.CodeInvalid,
			says:    `issuer of tenant "globex"`,
		},
		{
			fact:    "refuses a policy that a client violates",
			command: update(`{"token_policy":{"access_token_ttl":"5m","max_access_token_ttl":"9m59s"}}`),
			code:    store.CodeRefused,
			says:    "1 client would violate the new policy: api",
		},
		{
			fact:    "names every client that violates a policy",
			command: update(`{"oauth_policy":{"token_endpoint_auth_methods_allowed":["none"]}}`),
			code:    store.CodeRefused,
			says:    "2 clients would violate the new policy: api, web",
		},
		{
			fact: "names ten clients of many",
			command: func(w *world) []mutation.Mutation {
				manyClients(w, "acme", 12)
				return one(w.updateTenant("acme", `{"oauth_policy":{"grant_types_allowed":["authorization_code"]}}`))
			},
			code: store.CodeRefused,
			says: "13 clients would violate the new policy: api, c0, c1, c10, c11, c2, c3, c4, c5, c6 and 3 more",
		},
		{
			fact: "refuses a missing tenant",
			command: func(w *world) []mutation.Mutation {
				m := w.updateTenant("acme", `{}`)
				m.Tenant = "nobody"
				return one(m)
			},
			code: store.CodeNotFound,
			says: `tenant "nobody" not found`,
		},
		{
			fact: "refuses the document of another tenant",
			command: func(w *world) []mutation.Mutation {
				m := w.updateTenant("globex", `{}`)
				m.Tenant, m.Base = "acme", w.base(tenantAt("acme"))
				return one(m)
			},
			code: store.CodeInternal,
			says: "describes a different tenant",
		},
		{
			fact: "refuses the document of an earlier tenant of this name",
			command: func(w *world) []mutation.Mutation {
				m := w.updateTenant("acme", `{}`)
				w.must(w.delete(mutation.TenantDelete, "acme", "", 0))
				w.must(w.createTenant("acme", `{}`)...)
				m.Base = w.base(tenantAt("acme"))
				return one(m)
			},
			code: store.CodeInternal,
			says: "describes a different tenant",
		},
		{
			fact: "is stale after another change",
			command: func(w *world) []mutation.Mutation {
				m := w.updateTenant("acme", `{"display_name":"first"}`)
				w.must(w.updateTenant("acme", `{"display_name":"second"}`))
				return one(m)
			},
			code: stale,
		},
		{
			fact: "is a conflict when the caller named the revision",
			command: func(w *world) []mutation.Mutation {
				m := w.updateTenant("acme", `{"display_name":"first"}`)
				w.must(w.updateTenant("acme", `{"display_name":"second"}`))
				return one(with(m, mutation.Expected, m.Base))
			},
			code: store.CodeConflict,
			says: "tenant/acme has changed: it is at revision 13, expected 1",
		},
	})
}

func TestTenantDelete(t *testing.T) {
	del := func(flags mutation.Flags) func(w *world) []mutation.Mutation {
		return func(w *world) []mutation.Mutation { return one(w.delete(mutation.TenantDelete, "acme", "", flags)) }
	}
	all := tenantPaths(populated(t), "acme")
	check(t, []rule{
		{
			fact:    "deletes its clients, scopes and keys and nothing else",
			command: del(0),
			changes: all,
			names: "tenant/acme client/acme/api client/acme/web scope/acme/address scope/acme/email scope/acme/offline_access scope/acme/openid " +
				"scope/acme/orders:read scope/acme/orders:write scope/acme/phone scope/acme/profile keyset/acme",
		},
		{
			fact: "deletes a tenant that changed meanwhile",
			command: func(w *world) []mutation.Mutation {
				m := w.delete(mutation.TenantDelete, "acme", "", 0)
				w.must(w.updateTenant("acme", `{"display_name":"changed"}`))
				return one(m)
			},
			changes: all,
		},
		{
			fact: "deletes a tenant without keys",
			command: func(w *world) []mutation.Mutation {
				return one(w.delete(mutation.TenantDelete, "globex", "", mutation.Expected))
			},
			changes: tenantPaths(populated(t), "globex"),
		},
		{
			fact: "refuses a missing tenant",
			command: func(w *world) []mutation.Mutation {
				return one(w.delete(mutation.TenantDelete, "nobody", "", 0))
			},
			code: store.CodeNotFound,
			says: `tenant "nobody" not found`,
		},
		{
			fact: "refuses a wrong expected revision",
			command: func(w *world) []mutation.Mutation {
				return one(with(w.delete(mutation.TenantDelete, "acme", "", 0), mutation.Expected, 999))
			},
			code: store.CodeConflict,
			says: "it is at revision",
		},
		{
			fact: "refuses an empty slug",
			command: func(w *world) []mutation.Mutation {
				return one(mutation.Mutation{Kind: mutation.TenantDelete})
			},
			code: store.CodeInvalid,
			says: "slug must not be empty",
		},
		{
			fact: "refuses to delete the global keys",
			command: func(w *world) []mutation.Mutation {
				return one(mutation.Mutation{Kind: mutation.TenantDelete, Tenant: "global"})
			},
			code: store.CodeInvalid,
			says: "reserved",
		},
	})
}

// Deleting a tenant logs a single mutation. The applier finds the tenant's
// objects itself.
func TestTenantDeleteOfManyClientsIsOneSmallCommand(t *testing.T) {
	w := populated(t)
	manyClients(w, "acme", 300)
	m := w.delete(mutation.TenantDelete, "acme", "", 0)
	if n := len(mutation.AppendCommand(nil, w.command(m))); n > 200 {
		t.Errorf("the command has %d bytes", n)
	}
	res := w.must(m)
	if left := tenantPaths(w, "acme"); left != "" || len(res.Names) != 1+302+8+1 {
		t.Errorf("%d names; left: %s", len(res.Names), left)
	}
	if r := w.tx.Request(fmt.Sprintf("req-%d", w.asked)); r == nil || len(r.Names) > 16 {
		t.Errorf("the request's record is %+v, want at most 16 names", r)
	}
	assert.Empty(t, inconsistent(w.image()), "inconsistency of the state")
}

func TestRecreatedTenantInheritsNothing(t *testing.T) {
	w := populated(t)
	first := w.tx.Get(tenantAt("acme"))
	w.must(w.delete(mutation.TenantDelete, "acme", "", 0))
	res := w.must(w.createTenant("acme", `{"issuer":"https://id.example/acme"}`)...)
	d := w.tx.Get(tenantAt("acme"))
	assert.NotEqual(t, string(first.Bytes), string(d.Bytes), "the second acme must be a new document")
	assert.Equal(t, res.Revision, d.CreateRevision, "create revision of the second acme")
	assert.Equal(t, res.Revision, d.Revision, "revision of the second acme")
	want := strings.Fields(newTenantPaths("acme"))
	got := strings.Fields(tenantPaths(w, "acme"))
	slices.Sort(want)
	if slices.Sort(got); !slices.Equal(got, want) {
		t.Errorf("the second acme begins with %v, want %v", got, want)
	}
}

func TestDocumentsCarryTheirRevisions(t *testing.T) {
	w := populated(t)
	created := w.must(w.createClient("acme", "app", `{"grant_types":["client_credentials"]}`)).Revision
	updated := w.must(w.updateClient("acme", "app", `{"description":"changed"}`)).Revision
	d := w.tx.Get(clientAt("acme", "app"))
	assert.Equal(t, created, d.CreateRevision, "create revision")
	assert.Equal(t, updated, d.Revision, "revision")
	assert.Equal(t, created+1, updated, "revision of the update")
	c, err := store.Stored[store.Client](d)
	require.NoError(t, err)
	assert.Equal(t, created, c.CreateRevision, "create revision in the document")
	assert.Equal(t, updated, c.Revision, "revision in the document")
}

func TestTenantDeleteHonorsProtection(t *testing.T) {
	w := atLevel2(t)
	w.must(w.updateTenant("acme", `{"protected": true}`))
	wantResult(t, "protected", w.do(w.delete(mutation.TenantDelete, "acme", "", 0)), store.CodeRefused, "is protected")
	w.must(w.updateTenant("acme", `{"protected": false}`))
	w.must(w.delete(mutation.TenantDelete, "acme", "", 0))
}
