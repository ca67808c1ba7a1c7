package applier

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// atLevel2 returns the populated state at cluster level 2.
func atLevel2(t testing.TB) *world {
	w := populated(t)
	w.must(w.system(mutation.SysLevel, mutation.Raise{Level: 2}))
	return w
}

// changing combines single-document mutations, in any order, and deletions into one
// sys.change.
func (w *world) changing(ms []mutation.Mutation, deleted ...string) mutation.Mutation {
	w.t.Helper()
	c := mutation.Change{}
	for _, m := range ms {
		c.Docs = append(c.Docs, mutation.StageDoc{Path: m.Ref().Path(), Bytes: m.Payload})
	}
	for _, path := range deleted {
		c.Docs = append(c.Docs, mutation.StageDoc{Path: path})
	}
	c.Before = w.tx.DigestOf(pathsOf(c.Docs))
	return w.system(mutation.SysChange, c)
}

func pathsOf(docs []mutation.StageDoc) (paths []string) {
	for _, d := range docs {
		paths = append(paths, d.Path)
	}
	return paths
}

// below returns the paths of all of a tenant's documents except its JWKS.
func (w *world) below(slug string) (paths []string) {
	for _, prefix := range []string{"tenants/" + slug + "/", "keys/" + slug + "/"} {
		for d := range w.tx.Scan(prefix) {
			if d.Path != store.JWKSPath(slug) {
				paths = append(paths, d.Path)
			}
		}
	}
	return paths
}

// Only the resulting state is validated. In each case, the steps would be rejected if
// they were applied one by one in this order.
func TestChangeIsValidatedOnlyByItsFinalState(t *testing.T) {
	for fact, make := range map[string]func(w *world) mutation.Mutation{
		"a client before the policy that allows it": func(w *world) mutation.Mutation {
			return w.changing([]mutation.Mutation{
				w.createClient("acme", "tv",
					`{"grant_types":["urn:ietf:params:oauth:grant-type:device_code"],"token_endpoint_auth_method":"none"}`),
				w.updateTenant("acme",
					`{"oauth_policy":{"grant_types_allowed":["authorization_code","client_credentials","urn:ietf:params:oauth:grant-type:device_code"]}}`),
			})
		},
		"a client before its scope": func(w *world) mutation.Mutation {
			return w.changing([]mutation.Mutation{
				w.updateClient("acme", "web", `{"scopes":["invoices"]}`),
				w.createScope("acme", "invoices", `{"depends_on":["stamps"]}`),
				w.createScope("acme", "stamps", `{}`),
			})
		},
		"a scope before the last client that uses it": func(w *world) mutation.Mutation {
			update := w.updateClient("acme", "api", `{"scopes":[]}`)
			return w.changing([]mutation.Mutation{update}, store.ScopePath("acme", "orders:write"))
		},
		"two tenants that swap their issuers": func(w *world) mutation.Mutation {
			return w.changing([]mutation.Mutation{
				w.updateTenant("acme", `{"issuer":"https://id.example/globex"}`),
				w.updateTenant("globex", `{"issuer":"https://id.example/acme"}`),
			})
		},
		"a tenant with all that is in it": func(w *world) mutation.Mutation {
			return w.changing(nil, w.below("globex")...)
		},
		"a new tenant with its scopes and a client": func(w *world) mutation.Mutation {
			client := w.createClient("new", "web", `{"redirect_uris":["https://a.example/cb"]}`)
			ms := append(w.createTenant("new", `{}`), client)
			slices.Reverse(ms)
			return w.changing(ms)
		},
	} {
		w := atLevel2(t)
		before := w.tx.Counters().Revision
		c := w.command(make(w))
		res := w.apply(c)
		if res.Refusal != nil {
			t.Errorf("%s: %v", fact, res.Refusal)
			continue
		}
		if res.Revision != before+1 {
			t.Errorf("%s: revision %d, want %d", fact, res.Revision, before+1)
		}

		// Every written document has the revision of the change, and the state survives
		// a restart.
		change, err := c.Mutations[0].System()
		w.fatal(err)
		for _, d := range change.(*mutation.Change).Docs {
			got := w.tx.Get(d.Path)
			if d.Bytes == nil {
				assert.Nil(t, got, "%s: %s must be deleted", fact, d.Path)
			} else if assert.NotNil(t, got, "%s: %s must exist", fact, d.Path) {
				assert.Equal(t, res.Revision, got.Revision, "%s: revision of %s", fact, d.Path)
			}
		}
		w.restart()
	}
}

func TestInvalidChangeHasNoEffect(t *testing.T) {
	system := store.ScopePath("acme", "openid")
	for fact, c := range map[string]struct {
		make func(w *world) mutation.Mutation
		code store.Code
		says []string // the prefix of each field error, starting with its object
	}{
		"a client without its scope": {
			make: func(w *world) mutation.Mutation {
				return w.changing([]mutation.Mutation{w.updateClient("acme", "web", `{"scopes":["nothing"]}`)})
			},
			code: store.CodeInvalid,
			says: []string{`client/acme/web: scopes[0]: scope "nothing" does not exist`},
		},
		"all errors of all documents": {
			make: func(w *world) mutation.Mutation {
				return w.changing([]mutation.Mutation{
					w.createClient("acme", "a",
						`{"redirect_uris":["https://a.example/cb"],"scopes":["nothing"],"access_token_ttl":"900h"}`),
					w.createClient("acme", "b", `{"redirect_uris":["https://a.example/cb"],"scopes":["neither"]}`),
				})
			},
			code: store.CodeInvalid,
			says: []string{
				"client/acme/a: access_token_ttl",
				"client/acme/a: scopes[0]",
				"client/acme/b: scopes[0]",
			},
		},
		"a cycle of new scopes": {
			make: func(w *world) mutation.Mutation {
				return w.changing([]mutation.Mutation{
					w.createScope("acme", "a", `{"depends_on":["b"]}`),
					w.createScope("acme", "b", `{"depends_on":["a"]}`),
				})
			},
			code: store.CodeInvalid,
			says: []string{
				"scope/acme/a: depends_on: creates a dependency cycle",
				"scope/acme/b: depends_on: creates a dependency cycle",
			},
		},
		"a policy that other clients break": {
			make: func(w *world) mutation.Mutation {
				policy := `{"oauth_policy":{"grant_types_allowed":["authorization_code"]}}`
				return w.changing([]mutation.Mutation{w.updateTenant("acme", policy)})
			},
			code: store.CodeRefused,
			says: []string{`tenant/acme: tenant "acme": 1 client would violate the new policy: api`},
		},
		"an issuer that another tenant keeps": {
			make: func(w *world) mutation.Mutation {
				return w.changing([]mutation.Mutation{w.updateTenant("acme", `{"issuer":"https://id.example/globex"}`)})
			},
			code: store.CodeInvalid,
			says: []string{"tenant/acme: issuer: https://id.example/globex is already"},
		},
		"an issuer that two tenants get": {
			make: func(w *world) mutation.Mutation {
				return w.changing([]mutation.Mutation{
					w.updateTenant("acme", `{"issuer":"https://new.example"}`),
					w.updateTenant("globex", `{"issuer":"https://new.example"}`),
				})
			},
			code: store.CodeInvalid,
			says: []string{"tenant/acme: issuer: https://new.example is already"},
		},
		"a scope that is used": {
			make: func(w *world) mutation.Mutation {
				return w.changing(nil, store.ScopePath("acme", "orders:read"))
			},
			code: store.CodeRefused,
			says: []string{"scope/acme/orders:read: is used by"},
		},
		"a system scope": {
			make: func(w *world) mutation.Mutation { return w.changing(nil, store.ScopePath("acme", "phone"), system) },
			code: store.CodeRefused,
			says: []string{
				"scope/acme/phone: is a system scope",
				"scope/acme/openid: is a system scope",
				"scope/acme/openid: is used by",
			},
		},
		"a quota": {
			make: func(w *world) mutation.Mutation {
				return w.changing([]mutation.Mutation{
					w.updateTenant("acme", `{"quotas":{"max_clients":2}}`),
					w.createClient("acme", "new", `{"redirect_uris":["https://a.example/cb"]}`),
				})
			},
			code: store.CodeRefused,
			says: []string{"tenant/acme: quotas.max_clients: the tenant would have 3 clients, exceeding its quota of 2"},
		},
		"a client of no tenant": {
			make: func(w *world) mutation.Mutation {
				client := w.createClient("nobody", "web", `{"redirect_uris":["https://a.example/cb"]}`)
				return w.changing([]mutation.Mutation{client})
			},
			code: store.CodeInvalid,
			says: []string{`client/nobody/web: tenant "nobody" not found`},
		},
		"a protected tenant": {
			make: func(w *world) mutation.Mutation {
				w.must(w.updateTenant("globex", `{"protected":true}`))
				return w.changing(nil, w.below("globex")...)
			},
			code: store.CodeRefused,
			says: []string{`tenant/globex: protected: tenant "globex" is protected`},
		},
		"deleting a keyset without its tenant": {
			make: func(w *world) mutation.Mutation { return w.changing(nil, store.KeysetPath("acme")) },
			code: store.CodeRefused,
			says: []string{"keyset/acme: a keyset can only be deleted together with its tenant"},
		},
	} {
		w := atLevel2(t)
		m := c.make(w)
		before := w.image()
		res := w.do(m)
		if !assert.NotNil(t, res.Refusal, "%s must be refused", fact) {
			continue
		}
		assert.Equal(t, c.code, res.Refusal.Code, "%s: %v", fact, res.Refusal)
		if !assert.Len(t, res.Refusal.Fields, len(c.says), fact) {
			continue
		}
		for i, want := range c.says {
			got := res.Refusal.Fields[i]
			text := strings.Replace(got.Object+": "+got.Path+": "+got.Message, ": : ", ": ", 1)
			if !strings.HasPrefix(text, want) {
				t.Errorf("%s: error %d is %+v, want %s", fact, i, got, want)
			}
		}
		if paths := differing(before, w.image()); len(paths) > 0 {
			t.Errorf("%s: %v changed", fact, paths)
		}
	}
}

// A concurrent write makes a change stale only if it affects one of the change's
// documents.
func TestChangeIsStaleOnlyIfItsDocumentsChanged(t *testing.T) {
	for fact, c := range map[string]struct {
		meanwhile func(w *world) mutation.Mutation
		stale     bool
	}{
		"it was changed": {
			meanwhile: func(w *world) mutation.Mutation { return w.updateClient("acme", "web", `{"description":"x"}`) },
			stale:     true,
		},
		"it was deleted": {
			meanwhile: func(w *world) mutation.Mutation { return w.delete(mutation.ClientDelete, "acme", "web", 0) },
			stale:     true,
		},
		"a new one was created": {
			meanwhile: func(w *world) mutation.Mutation {
				return w.createClient("acme", "new", `{"redirect_uris":["https://b.example/cb"]}`)
			},
			stale: true,
		},
		"another client is changed": {
			meanwhile: func(w *world) mutation.Mutation { return w.updateClient("acme", "api", `{"description":"x"}`) },
			stale:     false,
		},
		"another tenant is deleted": {
			meanwhile: func(w *world) mutation.Mutation { return w.delete(mutation.TenantDelete, "globex", "", 0) },
			stale:     false,
		},
	} {
		w := atLevel2(t)
		m := w.changing([]mutation.Mutation{
			w.updateClient("acme", "web", `{"description":"mine"}`),
			w.createClient("acme", "new", `{"redirect_uris":["https://a.example/cb"]}`),
		})
		w.must(c.meanwhile(w))
		if res := w.do(m); res.Stale != c.stale {
			t.Errorf("%s: %+v, want stale %v", fact, res, c.stale)
		}
	}

	// Deleting a tenant is also stale if a client was added in the meantime.
	w := atLevel2(t)
	m := w.changing(nil, w.below("globex")...)
	w.must(w.createClient("globex", "late", `{"redirect_uris":["https://a.example/cb"]}`))
	if res := w.do(m); !res.Stale {
		t.Errorf("a tenant with a new client: %+v", res)
	}
}

// A change that is too large for one command is uploaded in parts and then
// committed.
func TestChangeUploadedInPartsGivesTheSameState(t *testing.T) {
	testStagedChange(t, func(docs []mutation.StageDoc) mutation.StagePut {
		return mutation.StagePut{Stage: "s", Docs: docs}
	})
	testStagedChange(t, func(docs []mutation.StageDoc) mutation.StagePut {
		return mutation.StagePut{Stage: "s", Packed: mutation.PackDocs(docs)}
	})
	testStagedChange(t, func(docs []mutation.StageDoc) mutation.StagePut {
		return mutation.StagePut{Stage: "s", Packed: mutation.PackDocs(docs), Size: 7, Complete: true}
	})
}

func testStagedChange(t *testing.T, put func([]mutation.StageDoc) mutation.StagePut) {
	t.Helper()
	inline, staged := atLevel2(t), atLevel2(t)
	make := func(w *world) []mutation.Mutation {
		return []mutation.Mutation{
			w.updateClient("acme", "web", `{"scopes":["invoices"]}`),
			w.createScope("acme", "invoices", `{}`),
		}
	}

	inline.must(inline.changing(make(inline), store.ClientPath("acme", "api")))

	ms := make(staged)
	docs := []mutation.StageDoc{
		{Path: ms[0].Ref().Path(), Bytes: ms[0].Payload},
		{Path: ms[1].Ref().Path(), Bytes: ms[1].Payload},
		{Path: store.ClientPath("acme", "api")},
	}
	staged.must(staged.system(mutation.SysStageBegin, mutation.StageBegin{Stage: "s"}))
	staged.must(staged.system(mutation.SysStagePut, put(docs)))
	staged.restart()
	change := mutation.Change{Before: staged.tx.DigestOf(pathsOf(docs)), Stage: "s"}
	staged.must(staged.system(mutation.SysChange, change))
	if staged.tx.OpenStage() != nil {
		t.Error("the stage is still open")
	}

	// Only the timestamps differ, because the test clock advances with each command.
	want, got := inline.below("acme"), staged.below("acme")
	if !slices.Equal(got, want) {
		t.Errorf("documents are %v, want %v", got, want)
	}
	for _, path := range want {
		a, b := inline.tx.Get(path), staged.tx.Get(path)
		if assert.NotNil(t, b, "staged %s", path) {
			assert.Equal(t, a.Revision, b.Revision, "revision of %s", path)
			assert.Equal(t, a.CreateRevision, b.CreateRevision, "create revision of %s", path)
		}
	}
	if res := staged.do(staged.system(mutation.SysChange, change)); !errors.Is(res.Refusal, store.ErrConflict) {
		t.Errorf("a second time: %+v", res)
	}
}

func TestClusterSettingsAreMergedAndPersisted(t *testing.T) {
	w := atLevel2(t)
	w.must(mutation.Mutation{Kind: mutation.SysSettings, Payload: []byte(`{"set":{"a":{"b":1},"c":2}}`)})
	w.must(mutation.Mutation{Kind: mutation.SysSettings, Payload: []byte(`{"set":{"a":null,"d":"x"}}`)})
	w.restart()
	var got map[string]any
	if !w.tx.System(SettingsPath, &got) || fmt.Sprint(got) != "map[c:2 d:x]" {
		t.Errorf("settings are %v", got)
	}
}

func TestChangeEnforcesQuotas(t *testing.T) {
	// add sets a quota, and then adds one scope to the eight of acme, and its first self-registered client.
	add := func(scopes, registered int) func(*world) []mutation.Mutation {
		return func(w *world) []mutation.Mutation {
			w.raise(3)
			quotas := fmt.Sprintf(`{"quotas": {"max_scopes": %d, "max_registered_clients": %d}}`, scopes, registered)
			w.must(w.updateTenant("acme", quotas))
			additions := []mutation.Mutation{w.createScope("acme", "new", `{}`), w.registerClient("acme", "new")}
			return one(w.changing(additions))
		}
	}
	check(t, []rule{
		accepts("at both quotas", add(9, 1), scopeAt("acme", "new"), clientAt("acme", "new")),
		rejects("too many scopes", add(8, 1), store.CodeRefused, "quotas.max_scopes"),
		rejects("too many registered clients", add(9, 0), store.CodeRefused, "quotas.max_registered_clients"),
		accepts("update above the quotas", func(w *world) []mutation.Mutation {
			w.must(add(9, 1)(w)...)
			quotas := `{"quotas": {"max_scopes": 1, "max_clients": 1, "max_registered_clients": 0}}`
			lower := w.updateTenant("acme", quotas)
			return one(w.changing(one(lower)))
		}, tenantAt("acme")),
	})
}

func TestChangeCannotBypassTheRulesOfSingleMutations(t *testing.T) {
	atLevel4 := func(change func(*world) mutation.Mutation) func(*world) []mutation.Mutation {
		return func(w *world) []mutation.Mutation {
			w.raise(4)
			return one(change(w))
		}
	}
	setSystem := func(scope string, system bool) func(*world) []mutation.Mutation {
		return atLevel4(func(w *world) mutation.Mutation {
			replacement := edited(w, w.replaceScope("acme", scope, `{}`), func(s *store.Scope) { s.System = system })
			return w.changing(one(replacement))
		})
	}
	useKey := func(n int) func(*world) []mutation.Mutation {
		return atLevel4(func(w *world) mutation.Mutation {
			w.must(w.rotate("global", signingKey(10, store.KeyActive), signingKey(9, store.KeyRevoked)))
			return w.changing(one(w.rotate("globex", signingKey(n, store.KeyActive))))
		})
	}
	check(t, []rule{
		accepts("system scope stays one", setSystem("openid", true), scopeAt("acme", "openid")),
		rejects("system flag removed", setSystem("openid", false), store.CodeRefused, "cannot change whether"),
		rejects("system flag added", setSystem("orders:read", true), store.CodeRefused, "cannot change whether"),
		accepts("new key", useKey(11), keysAt("globex")),
		rejects("revoked key", useKey(9), store.CodeRefused, "revoked"),
		rejects("JWKS without its keyset", atLevel4(func(w *world) mutation.Mutation {
			return w.changing(nil, store.JWKSPath("acme"))
		}), store.CodeInternal, "is generated from its keyset"),
		rejects("tenant got keys after its deletion was planned", atLevel4(func(w *world) mutation.Mutation {
			deletion := w.changing(nil, w.below("globex")...)
			w.must(w.rotate("globex", signingKey(11, store.KeyActive)))
			return deletion
		}), stale, "was modified"),
	})
}

func TestChangeCountsTheErrorsThatItDoesNotList(t *testing.T) {
	const n = 60
	w := atLevel2(t)
	// The graph has a cycle and two missing scopes.
	res := w.do(w.scopeGraph(n, func(i int) []int { return []int{(i + 1) % n, n, n + 1} }))
	wantResult(t, "count", res, store.CodeInvalid, "the change has 180 errors")
	wantResult(t, "long cycle", res, store.CodeInvalid, "s0 -> ... -> s50 ->")
	if got := len(res.Refusal.Fields); got != maxFieldErrors {
		t.Errorf("got %d listed errors, want %d", got, maxFieldErrors)
	}
}
