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
		{"creates the scope", create("acme", "new", `{"depends_on":["openid","orders:write"]}`), "", "", scopeAt("acme", "new"), "scope/acme/new"},
		{"accepts a dependency created earlier in the command", func(w *world) []mutation.Mutation {
			return []mutation.Mutation{w.createScope("acme", "a", `{}`), w.createScope("acme", "b", `{"depends_on":["a"]}`)}
		}, "", "", scopeAt("acme", "a") + " " + scopeAt("acme", "b"), ""},
		{"refuses a dependency created later in the command", func(w *world) []mutation.Mutation {
			return []mutation.Mutation{w.createScope("acme", "b", `{"depends_on":["a"]}`), w.createScope("acme", "a", `{}`)}
		}, store.CodeInvalid, `depends_on[0]: scope "a" does not exist in tenant "acme"`, "", ""},
		{"accepts the last scope within the quota", func(w *world) []mutation.Mutation {
			w.must(w.updateTenant("acme", `{"quotas":{"max_scopes":9}}`))
			return one(w.createScope("acme", "new", `{}`))
		}, "", "", scopeAt("acme", "new"), ""},
		{"refuses more than the quota", func(w *world) []mutation.Mutation {
			w.must(w.updateTenant("acme", `{"quotas":{"max_scopes":8}}`))
			return one(w.createScope("acme", "new", `{}`))
		}, store.CodeRefused, `tenant "acme" has 8 scopes and has reached its quota of 8`, "", ""},
		{"refuses a name that is taken", create("acme", "orders:read", `{}`), store.CodeExists, `scope "orders:read" already exists`, "", ""},
		{"refuses the name of a system scope", create("acme", "openid", `{}`), store.CodeExists, "already exists", "", ""},
		{"refuses a missing tenant", create("nobody", "new", `{}`), store.CodeNotFound, `tenant "nobody" not found`, "", ""},
		{"refuses the document of another scope", func(w *world) []mutation.Mutation {
			m := w.createScope("acme", "new", `{}`)
			m.Name = "new2"
			return one(m)
		}, store.CodeInternal, "describes a different scope", "", ""},
		{"refuses a system scope added after its tenant", func(w *world) []mutation.Mutation {
			return one(editScope(w, w.createScope("acme", "new", `{}`), func(s *store.Scope) { s.System = true }))
		}, store.CodeRefused, `cannot change whether scope "new" is a system scope`, "", ""},
		{"refuses a scope that depends on itself", func(w *world) []mutation.Mutation {
			return one(editScope(w, w.createScope("acme", "new", `{}`), func(s *store.Scope) { s.DependsOn = []string{"new"} }))
		}, store.CodeInvalid, "depends_on: creates a dependency cycle: new -> new", "", ""},
	})
}

func TestScopeReplace(t *testing.T) {
	replace := func(name, patch string) func(w *world) []mutation.Mutation {
		return func(w *world) []mutation.Mutation { return one(w.replaceScope("acme", name, patch)) }
	}
	check(t, []rule{
		{"changes the scope", replace("orders:read", `{"description":"new"}`), "", "", scopeAt("acme", "orders:read"), "scope/acme/orders:read"},
		{"changes a system scope", replace("openid", `{"description":"new"}`), "", "", scopeAt("acme", "openid"), ""},
		{"works when the quota is exhausted", func(w *world) []mutation.Mutation {
			w.must(w.updateTenant("acme", `{"quotas":{"max_scopes":0}}`))
			return one(w.replaceScope("acme", "orders:read", `{"description":"new"}`))
		}, "", "", scopeAt("acme", "orders:read"), ""},
		{"refuses a cycle and shows it", replace("orders:read", `{"depends_on":["orders:write"]}`), store.CodeInvalid,
			"depends_on: creates a dependency cycle: orders:read -> orders:write -> orders:read", "", ""},
		{"refuses a longer cycle behind other scopes", func(w *world) []mutation.Mutation {
			w.must(w.createScope("acme", "a", `{"depends_on":["email","orders:write"]}`))
			w.must(w.createScope("acme", "b", `{"depends_on":["email","a"]}`))
			return one(w.replaceScope("acme", "orders:read", `{"depends_on":["email","b"]}`))
		}, store.CodeInvalid, "creates a dependency cycle: orders:read -> b -> a -> orders:write -> orders:read", "", ""},
		{"accepts a diamond dependency", func(w *world) []mutation.Mutation {
			w.must(w.createScope("acme", "a", `{"depends_on":["orders:read","openid"]}`))
			return one(w.replaceScope("acme", "orders:write", `{"depends_on":["a","orders:read","openid"]}`))
		}, "", "", scopeAt("acme", "orders:write"), ""},
		{"refuses a missing dependency", replace("orders:read", `{"depends_on":["none"]}`), store.CodeInvalid, `scope "none" does not exist`, "", ""},
		{"refuses to make a system scope an ordinary one", func(w *world) []mutation.Mutation {
			return one(editScope(w, w.replaceScope("acme", "openid", `{}`), func(s *store.Scope) { s.System = false }))
		}, store.CodeRefused, `cannot change whether scope "openid" is a system scope`, "", ""},
		{"refuses to make a scope a system one", func(w *world) []mutation.Mutation {
			return one(editScope(w, w.replaceScope("acme", "orders:read", `{}`), func(s *store.Scope) { s.System = true }))
		}, store.CodeRefused, `cannot change whether scope "orders:read" is a system scope`, "", ""},
		{"refuses a missing scope", func(w *world) []mutation.Mutation {
			m := w.replaceScope("acme", "orders:read", `{}`)
			m.Name = "none"
			return one(m)
		}, store.CodeNotFound, `scope "none" not found in tenant "acme"`, "", ""},
		{"is stale after another change", func(w *world) []mutation.Mutation {
			m := w.replaceScope("acme", "orders:read", `{"description":"first"}`)
			w.must(w.replaceScope("acme", "orders:read", `{"description":"second"}`))
			return one(m)
		}, stale, "", "", ""},
		{"is a conflict when the caller named the revision", func(w *world) []mutation.Mutation {
			return one(with(w.replaceScope("acme", "orders:read", `{}`), mutation.Expected, 1))
		}, store.CodeConflict, "scope/acme/orders:read has changed", "", ""},
	})
}

func TestScopeDelete(t *testing.T) {
	del := func(name string, flags mutation.Flags) func(w *world) []mutation.Mutation {
		return func(w *world) []mutation.Mutation { return one(w.delete(mutation.ScopeDelete, "acme", name, flags)) }
	}
	check(t, []rule{
		{"deletes an unused scope", func(w *world) []mutation.Mutation {
			w.must(w.createScope("acme", "new", `{}`))
			return one(w.delete(mutation.ScopeDelete, "acme", "new", mutation.Expected))
		}, "", "", scopeAt("acme", "new"), "scope/acme/new"},
		{"deletes a scope after its last user", func(w *world) []mutation.Mutation {
			w.must(w.delete(mutation.ClientDelete, "acme", "api", 0))
			return one(w.delete(mutation.ScopeDelete, "acme", "orders:write", 0))
		}, "", "", scopeAt("acme", "orders:write"), ""},
		{"deletes a scope together with its user", func(w *world) []mutation.Mutation {
			return []mutation.Mutation{w.delete(mutation.ClientDelete, "acme", "api", 0), w.delete(mutation.ScopeDelete, "acme", "orders:write", 0)}
		}, "", "", clientAt("acme", "api") + " " + scopeAt("acme", "orders:write"), ""},
		{"detaches it from clients and scopes", del("orders:read", mutation.Detach), "", "",
			clientAt("acme", "web") + " " + scopeAt("acme", "orders:read") + " " + scopeAt("acme", "orders:write"),
			"scope/acme/orders:read"},
		{"detaches an unused scope", func(w *world) []mutation.Mutation {
			w.must(w.createScope("acme", "new", `{}`))
			return one(w.delete(mutation.ScopeDelete, "acme", "new", mutation.Detach))
		}, "", "", scopeAt("acme", "new"), ""},
		{"refuses a scope in use and lists its users", del("orders:read", 0), store.CodeRefused, `scope "orders:read" is used by client web, scope orders:write`, "", ""},
		{"lists ten users of many", func(w *world) []mutation.Mutation {
			for i := range 12 {
				w.must(w.createScope("acme", "s"+string(rune('a'+i)), `{"depends_on":["orders:write"]}`))
			}
			return one(w.delete(mutation.ScopeDelete, "acme", "orders:write", 0))
		}, store.CodeRefused, "scope si and 3 more", "", ""},
		{"refuses a system scope", del("openid", 0), store.CodeRefused, "is a system scope and cannot be deleted", "", ""},
		{"refuses a system scope also when detached", del("openid", mutation.Detach), store.CodeRefused, "is a system scope", "", ""},
		{"refuses a missing scope", del("none", mutation.Detach), store.CodeNotFound, `scope "none" not found`, "", ""},
		{"refuses a missing tenant", func(w *world) []mutation.Mutation {
			return one(w.delete(mutation.ScopeDelete, "nobody", "openid", 0))
		}, store.CodeNotFound, `tenant "nobody" not found`, "", ""},
		{"refuses a wrong expected revision", func(w *world) []mutation.Mutation {
			return one(with(w.delete(mutation.ScopeDelete, "acme", "orders:read", mutation.Detach), mutation.Expected, 1))
		}, store.CodeConflict, "expected 1", "", ""},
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
		if got := Look(store.Ref{Kind: "scope", Tenant: "acme", Name: name}); got != want {
			t.Errorf("Look(%s) = %q, want %q", name, got, want)
		}
	}
}
