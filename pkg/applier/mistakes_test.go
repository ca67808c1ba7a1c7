package applier

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// These tests guard against the applier's share of the common mistakes that test/README.md lists.

// No mutation accepts a name that could reach another object's file, and an empty name
// never acts as a wildcard.
func TestMutationsRejectUnsafeNames(t *testing.T) {
	slugs := []string{
		"", ".", "..", "/", "../globex", "acme/..", "acme/../globex", "globex/clients",
		"Acme", "ACME", "acme ", "-acme", "acme-", "a_b", "a.b",
		"acme\x00", "acme\n", "%61cme", "ácme", strings.Repeat("a", 64), "*",
	}
	names := []string{"", "web\x00", "web\n", "web ", `we"b`, `we\b`, "ünicode", strings.Repeat("a", 81)}
	// These are valid scope names.
	paths := []string{".", "..", "../web", "../../globex/clients/web", "a/b", "/etc/passwd"}
	w := populated(t)
	payload := w.createScope("acme", "x", `{}`).Payload
	try := func(kind mutation.Kind, slug, name string) {
		for _, flags := range []mutation.Flags{0, mutation.Replace, mutation.Detach} {
			before := w.image()
			c := w.command(mutation.Mutation{Kind: kind, Tenant: slug, Name: name, Flags: flags, Payload: payload})
			wantRefused(t, w, before, c, w.apply(c), rule{code: store.CodeInvalid})
			if t.Failed() {
				t.Fatalf("%s of %q, %q with flags %d", kind, slug, name, flags)
			}
		}
	}
	for _, kind := range []mutation.Kind{
		mutation.TenantCreate, mutation.TenantUpdate, mutation.TenantDelete, mutation.KeyRotate,
		mutation.ClientCreate, mutation.ClientUpdate, mutation.ClientDelete, mutation.ScopeCreate, mutation.ScopeDelete,
	} {
		for _, slug := range slugs {
			try(kind, slug, "web")
		}
		if kind != mutation.KeyRotate {
			try(kind, store.GlobalOwner, "web")
		}
	}
	for _, kind := range []mutation.Kind{
		mutation.ClientCreate, mutation.ClientUpdate, mutation.ClientDelete, mutation.ScopeCreate, mutation.ScopeDelete,
	} {
		for _, name := range names {
			try(kind, "acme", name)
		}
	}
	for _, kind := range []mutation.Kind{mutation.ClientCreate, mutation.ClientUpdate, mutation.ClientDelete} {
		for _, name := range paths {
			try(kind, "acme", name)
		}
	}
	for _, name := range paths {
		before := w.image()
		w.must(w.createScope("acme", name, `{}`))
		changed := differing(before, w.image())
		if assert.Len(t, changed, 1, "paths of the scope %q", name) {
			dir := filepath.Dir(filepath.Clean(changed[0]))
			assert.Equal(t, "tenants/acme/scopes", dir, "directory of scope %q", name)
			assert.NotRegexp(t, `^\.`, filepath.Base(changed[0]), "the file of scope %q must not be hidden", name)
		}
	}
}

// Creating an existing object fails, whatever the flags and the revision.
func TestCreateNeverOverwrites(t *testing.T) {
	for _, make := range []func(w *world) mutation.Mutation{
		func(w *world) mutation.Mutation { return w.createTenant("acme", `{}`)[0] },
		func(w *world) mutation.Mutation { return w.createClient("acme", "web", machine) },
		func(w *world) mutation.Mutation { return w.createScope("acme", "orders:read", `{}`) },
	} {
		for _, flags := range []mutation.Flags{0, mutation.Expected, mutation.Detach} {
			w := populated(t)
			m := make(w)
			m = with(m, flags, w.base(m.Ref().Path()))
			before, c := w.image(), w.command(m)
			t.Run(fmt.Sprintf("%s_%d", m.Kind, flags), func(t *testing.T) {
				wantRefused(t, w, before, c, w.apply(c), rule{code: store.CodeExists, says: "already exists"})
			})
		}
	}
}

// Updates, a rotation and a detaching deletion all succeed, and replaying them with a
// restart before each yields the same state.
func TestUpdatesReplayIdenticallyAfterARestart(t *testing.T) {
	w := populated(t)
	var log []*mutation.Command
	before := w.image()
	index := w.index
	for _, make := range []func() mutation.Mutation{
		func() mutation.Mutation { return w.updateTenant("acme", `{"display_name":"changed"}`) },
		func() mutation.Mutation { return w.updateClient("acme", "web", `{"description":"changed"}`) },
		func() mutation.Mutation { return w.replaceScope("acme", "orders:read", `{"description":"changed"}`) },
		func() mutation.Mutation { return w.rotate("acme", rotatedKeys(w)...) },
		func() mutation.Mutation {
			return w.delete(mutation.ScopeDelete, "acme", "orders:read", mutation.Detach)
		},
	} {
		c := w.command(make())
		log = append(log, c)
		if res := w.apply(c); res.Refusal != nil {
			t.Fatalf("%s: %v", c.Op, res.Refusal)
		}
		again := &world{t: t, tx: before.Overlay(), index: index}
		for _, c := range log {
			again.restart()
			if res := again.apply(c); res.Refusal != nil || res.Replayed != nil {
				t.Errorf("%s again: %+v", c.Op, res)
			}
		}
		if got, want := again.tx.StateDigest(), w.tx.StateDigest(); got != want {
			t.Errorf("after %s, replayed, the state is %s, want %s", c.Op, got, want)
		}
	}
}

// This test sets every field of every kind of document, to catch a new field that is
// not stored.
func TestEveryFieldOfADocumentIsStored(t *testing.T) {
	w := populated(t)
	text := `"labels":{"env":"prod"},"annotations":{"note":"x"},"managed_by":"terraform"`
	page := `"client_uri":"https://a.example","logo_uri":"https://a.example/l","tos_uri":"https://a.example/t","policy_uri":"https://a.example/p"`
	m := w.createTenant("full", `{"display_name":"Full","issuer":"https://id.example/full","default_language":"es","contacts":["ops@full.example"],
		"key_policy":{"auto_rotate":true},"oauth_policy":{"require_pkce":true},"settings":{"theme":"dark"},`+text+`}`)
	w.must(m...)
	w.must(w.createScope("full", "orders", `{"display_name":"Orders","description":"All","claims":["tier"],"depends_on":["openid"],"default":true,"consent":"implicit",`+text+`}`))
	client := w.createClient("full", "web", `{"client_name":"Web","description":"Shop","first_party":true,`+page+`,"contacts":["dev@full.example"],"application_type":"native",
		"redirect_uris":["https://a.example/cb"],"post_logout_redirect_uris":["https://a.example/bye"],"allowed_cors_origins":["https://a.example"],
		"grant_types":["authorization_code","refresh_token"],"scopes":["openid","orders"],"audience":["api"],"jwks_uri":"https://a.example/jwks",
		"access_token_ttl":"5m","id_token_ttl":"5m","refresh_token_ttl":"24h","identity_providers":["google"],"settings":{"color":"red"},`+text+`}`)
	v, err := store.Stored[store.Client](&store.Doc{Bytes: client.Payload})
	w.fatal(err)
	hash := "sha256$" + strings.Repeat("A", 22) + "$" + strings.Repeat("A", 43)
	v.Secrets = []store.Secret{{
		ID:        "s2",
		State:     "active",
		Hint:      "...9fQ2",
		Hash:      hash,
		CreatedAt: begin,
		ExpiresAt: begin + hour,
	}}
	client.Payload = store.Encode(v)
	w.must(client)
	retiring := signingKey(81, store.KeyRetiring)
	w.must(w.rotate("full", signingKey(80, store.KeyActive), retiring, signingKey(82, store.KeyRevoked)))

	for path, c := range map[string]struct {
		payload []byte
		doc     any
		unset   []string // fields that cannot be combined with the others
	}{
		tenantAt("full"):          {m[0].Payload, new(store.Tenant), nil},
		scopeAt("full", "orders"): {nil, new(store.Scope), []string{"System"}},
		clientAt("full", "web"):   {client.Payload, new(store.Client), []string{"JWKS"}},
		store.KeysetPath("full"):  {nil, new(store.Keyset), nil},
	} {
		d := w.tx.Get(path)
		if c.payload != nil {
			want, err := store.Stamp(c.payload, d.CreateRevision, d.Revision)
			if w.fatal(err); string(d.Bytes) != string(want) {
				t.Errorf("%s is stored as\n%s\nwant\n%s", path, d.Bytes, want)
			}
		}
		w.fatal(json.Unmarshal(d.Bytes, c.doc))
		for _, name := range empty(reflect.ValueOf(c.doc).Elem(), "", c.unset) {
			t.Errorf("%s has nothing in %s: it was not stored, or is new and not in this test", path, name)
		}
		if _, err := store.DecodeDoc(path, d.Bytes); err != nil {
			t.Errorf("%s: %v", path, err)
		}
	}
	restored := w.image()
	w.restart()
	if paths := differing(restored, w.image()); len(paths) > 0 {
		t.Errorf("after a restart %v differ", paths)
	}
}

// empty returns the names of the zero fields in v. In a list, a field counts as set if
// any item sets it.
func empty(v reflect.Value, at string, except []string) (names []string) {
	for i := range v.NumField() {
		f, field := v.Field(i), v.Type().Field(i)
		name := at + field.Name
		switch {
		case strings.Contains(field.Tag.Get("json"), ",omit"), field.Type == reflect.TypeFor[store.ClientMetadata]():
			// Skip optional fields, which package store tests.
		case reflect.ValueOf(except).Len() > 0 && strings.Contains(" "+strings.Join(except, " ")+" ", " "+name+" "):
		case f.IsZero():
			names = append(names, name)
		case f.Kind() == reflect.Struct:
			names = append(names, empty(f, name+".", except)...)
		case f.Kind() == reflect.Slice && f.Type().Elem().Kind() == reflect.Struct:
			seen := map[string]int{}
			for j := range f.Len() {
				for _, n := range empty(f.Index(j), name+"[].", except) {
					seen[n]++
				}
			}
			for n, times := range seen {
				if times == f.Len() {
					names = append(names, n)
				}
			}
		}
	}
	return names
}
