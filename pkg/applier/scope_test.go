package applier

import (
	"slices"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// editScope edits a scope mutation's document directly, bypassing validation.
func editScope(w *world, m mutation.Mutation, change func(*store.Scope)) mutation.Mutation {
	v, err := store.Stored[store.Scope](&store.Doc{Bytes: m.Payload})
	w.fatal(err)
	change(v)
	m.Payload = store.Encode(v)
	return m
}

func TestScopeCreate(t *testing.T) {
	create := func(slug, name, patch string) func(w *world) []mutation.Mutation {
		return func(w *world) []mutation.Mutation { return one(w.createScope(slug, name, patch)) }
	}
	check(t, []rule{
		{
			fact:    "creates the scope",
			command: create("acme", "new", `{"depends_on":["openid","orders:write"]}`),
			changes: scopeAt("acme", "new"),
			names:   "scope/acme/new",
		},
		{
			fact: "accepts a dependency created earlier in the command",
			command: func(w *world) []mutation.Mutation {
				return []mutation.Mutation{
					w.createScope("acme", "a", `{}`),
					w.createScope("acme", "b", `{"depends_on":["a"]}`),
				}
			},
			changes: scopeAt("acme", "a") + " " + scopeAt("acme", "b"),
		},
		{
			fact: "refuses a dependency created later in the command",
			command: func(w *world) []mutation.Mutation {
				return []mutation.Mutation{
					w.createScope("acme", "b", `{"depends_on":["a"]}`),
					w.createScope("acme", "a", `{}`),
				}
			},
			code: store.CodeInvalid,
			says: `depends_on[0]: scope "a" does not exist in tenant "acme"`,
		},
		{
			fact: "accepts the last scope within the quota",
			command: func(w *world) []mutation.Mutation {
				w.must(w.updateTenant("acme", `{"quotas":{"max_scopes":9}}`))
				return one(w.createScope("acme", "new", `{}`))
			},
			changes: scopeAt("acme", "new"),
		},
		{
			fact: "refuses more than the quota",
			command: func(w *world) []mutation.Mutation {
				w.must(w.updateTenant("acme", `{"quotas":{"max_scopes":8}}`))
				return one(w.createScope("acme", "new", `{}`))
			},
			code: store.CodeRefused,
			says: `tenant "acme" has 8 scopes and has reached its quota of 8`,
		},
		{
			fact:    "refuses a name that is taken",
			command: create("acme", "orders:read", `{}`),
			code:    store.CodeExists,
			says:    `scope "orders:read" already exists`,
		},
		{
			fact:    "refuses the name of a system scope",
			command: create("acme", "openid", `{}`),
			code:    store.CodeExists,
			says:    "already exists",
		},
		{
			fact:    "refuses a missing tenant",
			command: create("nobody", "new", `{}`),
			code:    store.CodeNotFound,
			says:    `tenant "nobody" not found`,
		},
		{
			fact: "refuses the document of another scope",
			command: func(w *world) []mutation.Mutation {
				m := w.createScope("acme", "new", `{}`)
				m.Name = "new2"
				return one(m)
			},
			code: store.CodeInternal,
			says: "describes a different scope",
		},
		{
			fact: "refuses a system scope added after its tenant",
			command: func(w *world) []mutation.Mutation {
				return one(editScope(w, w.createScope("acme", "new", `{}`), func(s *store.Scope) { s.System = true }))
			},
			code: store.CodeRefused,
			says: `cannot change whether scope "new" is a system scope`,
		},
		{
			fact: "refuses a scope that depends on itself",
			command: func(w *world) []mutation.Mutation {
				dependOnItself := func(s *store.Scope) { s.DependsOn = []string{"new"} }
				return one(editScope(w, w.createScope("acme", "new", `{}`), dependOnItself))
			},
			code: store.CodeInvalid,
			says: "depends_on: creates a dependency cycle: new -> new",
		},
	})
}

func TestScopeReplace(t *testing.T) {
	replace := func(name, patch string) func(w *world) []mutation.Mutation {
		return func(w *world) []mutation.Mutation { return one(w.replaceScope("acme", name, patch)) }
	}
	check(t, []rule{
		{
			fact:    "changes the scope",
			command: replace("orders:read", `{"description":"new"}`),
			changes: scopeAt("acme", "orders:read"),
			names:   "scope/acme/orders:read",
		},
		{
			fact:    "changes a system scope",
			command: replace("openid", `{"description":"new"}`),
			changes: scopeAt("acme", "openid"),
		},
		{
			fact: "works when the quota is exhausted",
			command: func(w *world) []mutation.Mutation {
				w.must(w.updateTenant("acme", `{"quotas":{"max_scopes":0}}`))
				return one(w.replaceScope("acme", "orders:read", `{"description":"new"}`))
			},
			changes: scopeAt("acme", "orders:read"),
		},
		{
			fact:    "refuses a cycle and shows it",
			command: replace("orders:read", `{"depends_on":["orders:write"]}`),
			code:    store.CodeInvalid,
			says:    "depends_on: creates a dependency cycle: orders:read -> orders:write -> orders:read",
		},
		{
			fact: "refuses a longer cycle behind other scopes",
			command: func(w *world) []mutation.Mutation {
				w.must(w.createScope("acme", "a", `{"depends_on":["email","orders:write"]}`))
				w.must(w.createScope("acme", "b", `{"depends_on":["email","a"]}`))
				return one(w.replaceScope("acme", "orders:read", `{"depends_on":["email","b"]}`))
			},
			code: store.CodeInvalid,
			says: "creates a dependency cycle: orders:read -> b -> a -> orders:write -> orders:read",
		},
		{
			fact: "accepts a diamond dependency",
			command: func(w *world) []mutation.Mutation {
				w.must(w.createScope("acme", "a", `{"depends_on":["orders:read","openid"]}`))
				return one(w.replaceScope("acme", "orders:write", `{"depends_on":["a","orders:read","openid"]}`))
			},
			changes: scopeAt("acme", "orders:write"),
		},
		{
			fact:    "refuses a missing dependency",
			command: replace("orders:read", `{"depends_on":["none"]}`),
			code:    store.CodeInvalid,
			says:    `scope "none" does not exist`,
		},
		{
			fact: "refuses to make a system scope an ordinary one",
			command: func(w *world) []mutation.Mutation {
				replacement := w.replaceScope("acme", "openid", `{}`)
				return one(editScope(w, replacement, func(s *store.Scope) { s.System = false }))
			},
			code: store.CodeRefused,
			says: `cannot change whether scope "openid" is a system scope`,
		},
		{
			fact: "refuses to make a scope a system one",
			command: func(w *world) []mutation.Mutation {
				replacement := w.replaceScope("acme", "orders:read", `{}`)
				return one(editScope(w, replacement, func(s *store.Scope) { s.System = true }))
			},
			code: store.CodeRefused,
			says: `cannot change whether scope "orders:read" is a system scope`,
		},
		{
			fact: "refuses a missing scope",
			command: func(w *world) []mutation.Mutation {
				m := w.replaceScope("acme", "orders:read", `{}`)
				m.Name = "none"
				return one(m)
			},
			code: store.CodeNotFound,
			says: `scope "none" not found in tenant "acme"`,
		},
		{
			fact: "is stale after another change",
			command: func(w *world) []mutation.Mutation {
				m := w.replaceScope("acme", "orders:read", `{"description":"first"}`)
				w.must(w.replaceScope("acme", "orders:read", `{"description":"second"}`))
				return one(m)
			},
			code: stale,
		},
		{
			fact: "is a conflict when the caller named the revision",
			command: func(w *world) []mutation.Mutation {
				return one(with(w.replaceScope("acme", "orders:read", `{}`), mutation.Expected, 1))
			},
			code: store.CodeConflict,
			says: "scope/acme/orders:read has changed",
		},
	})
}

func TestScopeDelete(t *testing.T) {
	del := func(name string, flags mutation.Flags) func(w *world) []mutation.Mutation {
		return func(w *world) []mutation.Mutation { return one(w.delete(mutation.ScopeDelete, "acme", name, flags)) }
	}
	check(t, []rule{
		{
			fact: "deletes an unused scope",
			command: func(w *world) []mutation.Mutation {
				w.must(w.createScope("acme", "new", `{}`))
				return one(w.delete(mutation.ScopeDelete, "acme", "new", mutation.Expected))
			},
			changes: scopeAt("acme", "new"),
			names:   "scope/acme/new",
		},
		{
			fact: "deletes a scope after its last user",
			command: func(w *world) []mutation.Mutation {
				w.must(w.delete(mutation.ClientDelete, "acme", "api", 0))
				return one(w.delete(mutation.ScopeDelete, "acme", "orders:write", 0))
			},
			changes: scopeAt("acme", "orders:write"),
		},
		{
			fact: "deletes a scope together with its user",
			command: func(w *world) []mutation.Mutation {
				return []mutation.Mutation{
					w.delete(mutation.ClientDelete, "acme", "api", 0),
					w.delete(mutation.ScopeDelete, "acme", "orders:write", 0),
				}
			},
			changes: clientAt("acme", "api") + " " + scopeAt("acme", "orders:write"),
		},
		{
			fact:    "detaches it from clients and scopes",
			command: del("orders:read", mutation.Detach),
			changes: clientAt("acme", "web") + " " +
				scopeAt("acme", "orders:read") + " " + scopeAt("acme", "orders:write"),
			names: "scope/acme/orders:read",
		},
		{
			fact: "detaches an unused scope",
			command: func(w *world) []mutation.Mutation {
				w.must(w.createScope("acme", "new", `{}`))
				return one(w.delete(mutation.ScopeDelete, "acme", "new", mutation.Detach))
			},
			changes: scopeAt("acme", "new"),
		},
		{
			fact:    "refuses a scope in use and lists its users",
			command: del("orders:read", 0),
			code:    store.CodeRefused,
			says:    `scope "orders:read" is used by client web, scope orders:write`,
		},
		{
			fact: "lists ten users of many",
			command: func(w *world) []mutation.Mutation {
				for i := range 12 {
					w.must(w.createScope("acme", "s"+string(rune('a'+i)), `{"depends_on":["orders:write"]}`))
				}
				return one(w.delete(mutation.ScopeDelete, "acme", "orders:write", 0))
			},
			code: store.CodeRefused,
			says: "scope si and 3 more",
		},
		{
			fact:    "refuses a system scope",
			command: del("openid", 0),
			code:    store.CodeRefused,
			says:    "is a system scope and cannot be deleted",
		},
		{
			fact:    "refuses a system scope also when detached",
			command: del("openid", mutation.Detach),
			code:    store.CodeRefused,
			says:    "is a system scope",
		},
		{
			fact:    "refuses a missing scope",
			command: del("none", mutation.Detach),
			code:    store.CodeNotFound,
			says:    `scope "none" not found`,
		},
		{
			fact: "refuses a missing tenant",
			command: func(w *world) []mutation.Mutation {
				return one(w.delete(mutation.ScopeDelete, "nobody", "openid", 0))
			},
			code: store.CodeNotFound,
			says: `tenant "nobody" not found`,
		},
		{
			fact: "refuses a wrong expected revision",
			command: func(w *world) []mutation.Mutation {
				deletion := w.delete(mutation.ScopeDelete, "acme", "orders:read", mutation.Detach)
				return one(with(deletion, mutation.Expected, 1))
			},
			code: store.CodeConflict,
			says: "expected 1",
		},
	})
}

// Detaching a scope stamps each affected document with the command's time and actor,
// and changes nothing else in it.
func TestDetachingAScopeUpdatesDocumentMetadata(t *testing.T) {
	w := populated(t)
	before, err := store.Stored[store.Client](w.tx.Get(clientAt("acme", "web")))
	w.fatal(err)
	c := w.command(w.delete(mutation.ScopeDelete, "acme", "orders:read", mutation.Detach))
	c.Actor = "unix/1000"
	res := w.apply(c)
	after, err := store.Stored[store.Client](w.tx.Get(clientAt("acme", "web")))
	w.fatal(err)
	want := *before
	want.Scopes = []string{"openid"}
	want.Revision, want.UpdatedAt, want.UpdatedBy = res.Revision, c.Time, "unix/1000"
	if got, want := string(store.Encode(after)), string(store.Encode(&want)); got != want {
		t.Errorf("the client is\n%s\nwant\n%s", got, want)
	}
	if users := slices.Collect(w.tx.UsersOf("globex", "orders:read")); len(users) != 2 {
		t.Errorf("the other tenant's scope has the users %v", strings.Join(users, ", "))
	}
}

func TestScopePayloadMustBelongToItsTenant(t *testing.T) {
	w := populated(t)
	m := w.createScope("globex", "new", `{}`)
	w.must(m)
	m.Tenant = "acme"
	wantResult(t, "other tenant", w.do(m), store.CodeInternal, "describes a different scope")
}

func TestDetachingAScopeKeepsTheRegistrarFromLevel7(t *testing.T) {
	for _, tt := range []struct {
		level        uint32
		before, want string
	}{
		{7, "registrar/open", "registrar/open"},
		{6, "registrar/open", actor},
		{7, "operator/bob", actor},
	} {
		w := populated(t)
		w.raise(tt.level)
		w.must(edited(w, w.updateClient("acme", "api", `{}`), func(c *store.Client) { c.UpdatedBy = tt.before }))
		w.must(w.delete(mutation.ScopeDelete, "acme", "orders:write", mutation.Detach))
		c, err := store.Stored[store.Client](w.tx.Get(clientAt("acme", "api")))
		w.fatal(err)
		if c.UpdatedBy != tt.want {
			t.Errorf("%s at level %d: updated_by = %s, want %s", tt.before, tt.level, c.UpdatedBy, tt.want)
		}
	}
}

func TestLookUsesTheFullNameOfAnAmbiguousScope(t *testing.T) {
	for name, argument := range map[string]string{"a": "a", "-a": "scope/acme/-a", "scope/a": "scope/acme/scope/a"} {
		want := "cpctl scope get " + argument + " -t acme"
		if got := getCommand(store.Ref{Kind: "scope", Tenant: "acme", Name: name}); got != want {
			t.Errorf("Look(%s) = %q, want %q", name, got, want)
		}
	}
}
