package applier

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

const machine = `{"grant_types":["client_credentials"]}` // the smallest valid client

func TestClientCreate(t *testing.T) {
	create := func(slug, id, patch string) func(w *world) []mutation.Mutation {
		return func(w *world) []mutation.Mutation { return one(w.createClient(slug, id, patch)) }
	}
	check(t, []rule{
		{
			fact:    "creates the client",
			command: create("acme", "app", machine),
			changes: clientAt("acme", "app"),
			names:   "client/acme/app",
		},
		{
			fact:    "treats IDs as case-sensitive",
			command: create("acme", "Web", machine),
			changes: clientAt("acme", "Web"),
		},
		{
			fact: "accepts an id that another tenant has",
			command: func(w *world) []mutation.Mutation {
				w.must(w.createClient("globex", "app", machine))
				return one(w.createClient("acme", "app", machine))
			},
			changes: clientAt("acme", "app"),
		},
		{
			fact: "accepts scopes of the same command",
			command: func(w *world) []mutation.Mutation {
				return []mutation.Mutation{
					w.createScope("acme", "new", `{}`),
					w.createClient("acme", "app", `{"grant_types":["client_credentials"],"scopes":["new"]}`),
				}
			},
			changes: clientAt("acme", "app") + " " + scopeAt("acme", "new"),
			names:   "scope/acme/new client/acme/app",
		},
		{
			fact: "accepts the last client within the quota",
			command: func(w *world) []mutation.Mutation {
				w.must(w.updateTenant("acme", `{"quotas":{"max_clients":3}}`))
				return one(w.createClient("acme", "app", machine))
			},
			changes: clientAt("acme", "app"),
		},
		{
			fact: "refuses more than the quota",
			command: func(w *world) []mutation.Mutation {
				w.must(w.updateTenant("acme", `{"quotas":{"max_clients":2}}`))
				return one(w.createClient("acme", "app", machine))
			},
			code: store.CodeRefused,
			says: `tenant "acme" has 2 clients and has reached its quota of 2`,
		},
		{
			fact:    "refuses an id that is taken",
			command: create("acme", "web", machine),
			code:    store.CodeExists,
			says:    `client "web" already exists in tenant "acme"`,
		},
		{
			fact:    "refuses a missing tenant",
			command: create("nobody", "app", machine),
			code:    store.CodeNotFound,
			says:    `tenant "nobody" not found`,
		},
		{
			fact: "names each missing scope",
			command: create("acme", "app",
				`{"grant_types":["client_credentials"],"scopes":["a","openid","z"]}`),
			code: store.CodeInvalid,
			says: "scopes[0]: scope \"a\" does not exist in tenant \"acme\"\n  scopes[2]: scope \"z\"",
		},
		{
			fact: "refuses scopes of another tenant",
			command: func(w *world) []mutation.Mutation {
				w.must(w.createScope("globex", "theirs", `{}`))
				return one(w.createClient("acme", "app", `{"grant_types":["client_credentials"],"scopes":["theirs"]}`))
			},
			code: store.CodeInvalid,
			says: `scope "theirs" does not exist in tenant "acme"`,
		},
		{
			fact: "reports policy and scope errors together",
			command: create("acme", "app",
				`{"grant_types":["client_credentials","urn:ietf:params:oauth:grant-type:jwt-bearer"],"access_token_ttl":"48h","scopes":["a"]}`),
			code: store.CodeInvalid,
			says: "grant_types[1]: ",
		},
		{
			fact: "reports every error",
			command: create("acme", "app",
				`{"grant_types":["client_credentials","urn:ietf:params:oauth:grant-type:jwt-bearer"],"access_token_ttl":"48h","scopes":["a"]}`),
			code: store.CodeInvalid,
			says: "\n  access_token_ttl: 48h exceeds the tenant's token_policy.max_access_token_ttl (24h); use 24h or less\n  scopes[0]: ",
		},
		{
			fact:    "refuses a client without PKCE if the tenant requires it",
			command: create("acme", "app", `{"grant_types":["client_credentials"],"require_pkce":false}`),
			code:    store.CodeInvalid,
			says:    "require_pkce: must be true",
		},
		{
			fact: "refuses the document of another client",
			command: func(w *world) []mutation.Mutation {
				m := w.createClient("acme", "app", machine)
				m.Name = "app2"
				return one(m)
			},
			code: store.CodeInternal,
			says: "describes a different client",
		},
		{
			fact: "refuses the document of a client of another tenant",
			command: func(w *world) []mutation.Mutation {
				m := w.createClient("acme", "app", machine)
				m.Tenant = "globex"
				return one(m)
			},
			code: store.CodeInternal,
			says: "describes a different client",
		},
	})
}

func TestClientUpdate(t *testing.T) {
	update := func(patch string) func(w *world) []mutation.Mutation {
		return func(w *world) []mutation.Mutation { return one(w.updateClient("acme", "web", patch)) }
	}
	check(t, []rule{
		{
			fact:    "changes the client",
			command: update(`{"description":"new"}`),
			changes: clientAt("acme", "web"),
			names:   "client/acme/web",
		},
		{
			fact: "works when the quota is exhausted",
			command: func(w *world) []mutation.Mutation {
				w.must(w.updateTenant("acme", `{"quotas":{"max_clients":0}}`))
				return one(w.updateClient("acme", "web", `{"description":"new"}`))
			},
			changes: clientAt("acme", "web"),
		},
		{
			fact: "is stale after an update in the same command",
			command: func(w *world) []mutation.Mutation {
				return []mutation.Mutation{
					w.updateClient("acme", "web", `{"description":"a"}`),
					w.updateClient("acme", "web", `{"description":"b"}`),
				}
			},
			code: stale,
		},
		{
			fact:    "refuses a missing scope",
			command: update(`{"scopes":["openid","none"]}`),
			code:    store.CodeInvalid,
			says:    `scopes[0]: scope "none" does not exist`,
		},
		{
			fact:    "refuses what the tenant's policy forbids",
			command: update(`{"refresh_token_ttl":"721h"}`),
			code:    store.CodeInvalid,
			says:    "refresh_token_ttl: 721h exceeds",
		},
		{
			fact: "refuses a missing client",
			command: func(w *world) []mutation.Mutation {
				m := w.updateClient("acme", "web", `{}`)
				m.Name = "none"
				return one(m)
			},
			code: store.CodeNotFound,
			says: `client "none" not found in tenant "acme"`,
		},
		{
			fact: "refuses a client of a missing tenant",
			command: func(w *world) []mutation.Mutation {
				m := w.updateClient("acme", "web", `{}`)
				m.Tenant = "nobody"
				return one(m)
			},
			code: store.CodeNotFound,
			says: `tenant "nobody" not found`,
		},
		{
			fact: "refuses the document of another client",
			command: func(w *world) []mutation.Mutation {
				m := w.updateClient("acme", "web", `{}`)
				m.Name, m.Base = "api", w.base(clientAt("acme", "api"))
				return one(m)
			},
			code: store.CodeInternal,
			says: "describes a different client",
		},
		{
			fact: "is stale after another change",
			command: func(w *world) []mutation.Mutation {
				m := w.updateClient("acme", "web", `{"description":"first"}`)
				w.must(w.updateClient("acme", "web", `{"description":"second"}`))
				return one(m)
			},
			code: stale,
		},
		{
			fact: "is stale after the client was recreated",
			command: func(w *world) []mutation.Mutation {
				m := w.updateClient("acme", "web", `{"description":"first"}`)
				w.must(w.delete(mutation.ClientDelete, "acme", "web", 0))
				w.must(w.createClient("acme", "web", machine))
				return one(m)
			},
			code: stale,
		},
		{
			fact: "is stale after its scope was detached",
			command: func(w *world) []mutation.Mutation {
				m := w.updateClient("acme", "web", `{"description":"first"}`)
				w.must(w.delete(mutation.ScopeDelete, "acme", "orders:read", mutation.Detach))
				return one(m)
			},
			code: stale,
		},
		{
			fact: "is a conflict when the caller named the revision",
			command: func(w *world) []mutation.Mutation {
				return one(with(w.updateClient("acme", "web", `{"description":"first"}`), mutation.Expected, 1))
			},
			code: store.CodeConflict,
			says: "client/acme/web has changed: it is at revision 5, expected 1",
		},
	})
}

func TestClientDelete(t *testing.T) {
	check(t, []rule{
		{
			fact: "deletes only the client",
			command: func(w *world) []mutation.Mutation {
				return one(w.delete(mutation.ClientDelete, "acme", "web", mutation.Expected))
			},
			changes: clientAt("acme", "web"),
			names:   "client/acme/web",
		},
		{
			fact: "deletes a client that changed meanwhile",
			command: func(w *world) []mutation.Mutation {
				return one(with(w.delete(mutation.ClientDelete, "acme", "web", 0), 0, 1))
			},
			changes: clientAt("acme", "web"),
		},
		{
			fact: "frees quota for a client in the same command",
			command: func(w *world) []mutation.Mutation {
				w.must(w.updateTenant("acme", `{"quotas":{"max_clients":2}}`))
				return []mutation.Mutation{
					w.delete(mutation.ClientDelete, "acme", "web", 0),
					w.createClient("acme", "app", machine),
				}
			},
			changes: clientAt("acme", "web") + " " + clientAt("acme", "app"),
			names:   "client/acme/web client/acme/app",
		},
		{
			fact: "refuses a wrong expected revision",
			command: func(w *world) []mutation.Mutation {
				return one(with(w.delete(mutation.ClientDelete, "acme", "web", 0), mutation.Expected, 1))
			},
			code: store.CodeConflict,
			says: "expected 1",
		},
		{
			fact: "refuses a missing client",
			command: func(w *world) []mutation.Mutation {
				return one(w.delete(mutation.ClientDelete, "acme", "none", 0))
			},
			code: store.CodeNotFound,
			says: `client "none" not found`,
		},
		{
			fact: "refuses a missing tenant",
			command: func(w *world) []mutation.Mutation {
				return one(w.delete(mutation.ClientDelete, "nobody", "web", 0))
			},
			code: store.CodeNotFound,
			says: `tenant "nobody" not found`,
		},
	})
}

// registerClient is like createClient, for a self-registered client.
func (w *world) registerClient(slug, id string) mutation.Mutation {
	m := w.createClient(slug, id, machine)
	client, err := store.Stored[store.Client](&store.Doc{Path: store.ClientPath(slug, id), Bytes: m.Payload})
	w.fatal(err)
	client.Registered = true
	m.Payload = store.Encode(client)
	return m
}

// Self-registered clients must not use up the operators' quota, and vice versa.
func TestRegisteredClientsHaveASeparateQuota(t *testing.T) {
	w := populated(t)
	// The tenant already has two clients.
	w.must(w.updateTenant("acme", `{"registration":"open","quotas":{"max_clients":3,"max_registered_clients":2}}`))
	w.must(w.registerClient("acme", "r1"))
	w.must(w.registerClient("acme", "r2"))
	third := w.do(w.registerClient("acme", "r3")).Refusal
	require.NotNil(t, third, "a third registration must be refused")
	assert.Contains(t, third.Message, "2 registered clients and has reached its quota of 2")
	assert.Contains(t, third.Hint, "quotas.max_registered_clients=N")
	w.must(w.createClient("acme", "own", machine))
	fourth := w.do(w.createClient("acme", "more", machine)).Refusal
	require.NotNil(t, fourth, "a fourth client of operators must be refused")
	assert.Contains(t, fourth.Message, "3 clients and has reached its quota of 3")

	w.must(w.delete(mutation.ClientDelete, "acme", "r1", 0))
	w.must(w.registerClient("acme", "r3"))
	if n := w.image().Count("acme", "registered"); n != 2 {
		t.Errorf("%d clients count as registered, want 2", n)
	}
}
