package plan

import (
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/state/revocation"
	"github.com/cpctl/cpctl/pkg/store"
)

// archived returns the named documents of a state as a partial restore would request
// them.
func archived(t *testing.T, from *store.Image, ifGone bool, names ...string) (all []Wanted) {
	t.Helper()
	for _, name := range names {
		ref, err := store.ParseRef(name)
		if err != nil {
			t.Fatal(err)
		}
		tenant := from.Get(store.TenantPath(ref.Tenant))
		all = append(all, Wanted{Kind: ref.Kind, Tenant: ref.Tenant, Name: ref.Name, Manifest: from.Get(ref.Path()).Bytes,
			Archived: &Archived{TenantUID: tenant.Head.(*store.Tenant).UID, IfGone: ifGone}})
	}
	return all
}

// applyWanted plans and applies the documents, and fails the test if they are
// rejected.
func (w *world) applyWanted(o Options, all []Wanted) *Plan {
	w.t.Helper()
	p, err := New(w.img, all, o, w.source)
	if err != nil {
		w.t.Fatal(err)
	}
	w.execute(p)
	return p
}

func TestRestoreRecreatesAnArchivedClient(t *testing.T) {
	w := newWorld(t)
	secret := "as-it-was"
	all := wanted(t, acme, `client/acme/api {"grant_types":["client_credentials"],"scopes":["orders"]}`, `scope/acme/orders {}`)
	all[1].Secret = &secret
	w.applyWanted(mine, all)
	archive := w.img
	was := w.client("acme", "api")

	// 1. The client and its scope were deleted.
	w.apply(Options{Owner: "default", Prune: true}, acme)
	back := append(archived(t, archive, false, "client/acme/api"), archived(t, archive, true, "scope/acme/orders", "scope/acme/openid")...)
	if got := summary(w.applyWanted(mine, back)); got != "+client/acme/api +scope/acme/orders" {
		t.Errorf("brought back: %s", got)
	}
	is := w.client("acme", "api")
	assert.Equal(t, was.UID, is.UID)
	assert.Equal(t, was.Secrets[0].Hash, is.Secrets[0].Hash)
	assert.Equal(t, was.CreatedAt, is.CreatedAt, "CreatedAt")
	assert.NotNil(t, is.Applied, "Applied")
	if p := w.applyWanted(mine, back); len(p.Objects) != 0 {
		t.Errorf("a second time: %s", summary(p))
	}

	// 2. The client exists with another name and secret. The current secret is kept.
	next := "the-next-one"
	all = wanted(t, `client/acme/api {"grant_types":["client_credentials"],"scopes":["orders"],"client_name":"New"}`)
	all[0].Secret = &next
	w.applyWanted(mine, all)
	if got := summary(w.applyWanted(mine, back)); got != "~client/acme/api(client_name)" {
		t.Errorf("changed back: %s", got)
	}
	if is := w.client("acme", "api"); is.Secrets[0].Hash != "$plain$"+next {
		t.Errorf("the secrets are %+v", is.Secrets)
	}
}

func TestRestoreDetectsARecreatedObject(t *testing.T) {
	w := newWorld(t)
	w.apply(mine, acme, web)
	archive := w.img
	back := archived(t, archive, false, "client/acme/web")

	refused := func(what, says string) {
		t.Helper()
		if _, err := New(w.img, back, mine, w.source); err == nil || !strings.Contains(fmt.Sprintf("%+v", err), says) {
			t.Errorf("%s: %v, want %q", what, err, says)
		}
	}
	anew := func(prune Options, gone string, manifests ...string) {
		t.Helper()
		w.apply(prune, gone)
		w.source.uids = map[store.Ref]string{}
		w.apply(mine, manifests...)
	}

	was := w.client("acme", "web").UID
	anew(Options{Owner: "default", Prune: true}, acme, acme, web)
	refused("a client that was made anew", "--replace")
	if got := summary(w.applyWanted(Options{Owner: "default", Replace: true}, back)); got != "~client/acme/web()" {
		t.Errorf("replaced: %s", got)
	}
	if is := w.client("acme", "web").UID; is != was {
		t.Errorf("it has uid %s, want %s", is, was)
	}

	w.apply(Options{Owner: "default", PruneTenants: true}, `tenant/other {}`)
	refused("a client whose tenant is gone", "--tenant acme")
	anew(mine, `tenant/other {}`, acme)
	refused("a client of another tenant", "deleted and recreated")
}

// keyset returns a keyset document. Each key is given as "SEED:STATE", such as
// "a:active".
func keyset(t *testing.T, keys ...string) *store.Doc {
	t.Helper()
	ks := &store.Keyset{FormatVersion: store.FormatVersion, Kind: "keyset", Tenant: "acme", Keys: []store.Key{}}
	for _, key := range keys {
		name, state, _ := strings.Cut(key, ":")
		seed := sha256.Sum256([]byte(name))
		x := base64.RawURLEncoding.EncodeToString(ed25519.NewKeyFromSeed(seed[:]).Public().(ed25519.PublicKey))
		kid, err := store.Thumbprint([]byte(fmt.Sprintf(`{"kty":"OKP","crv":"Ed25519","x":%q}`, x)))
		if err != nil {
			t.Fatal(err)
		}
		k := store.Key{KID: kid, Alg: "EdDSA", State: state, CreatedAt: start, PublishedAt: start,
			PublicJWK: json.RawMessage(fmt.Sprintf(`{"kty":"OKP","crv":"Ed25519","x":%q,"kid":%q,"use":"sig","alg":"EdDSA"}`, x, kid))}
		if state == store.KeyRetiring {
			k.VerifyUntil = start + 3600e6
		}
		ks.Keys = append(ks.Keys, k)
	}
	return &store.Doc{Path: store.KeysetPath("acme"), Bytes: store.Encode(ks)}
}

// Merging archived keys into a keyset never drops an active key and never
// restores a revoked one.
func TestArchivedKeysAreMerged(t *testing.T) {
	for _, c := range []struct {
		fact          string
		archived, now *store.Doc // nil if there is no keyset
		replace       bool
		want          string // key states after the merge; "" if unchanged
	}{
		{"no keys are there", keyset(t, "a:active", "b:revoked"), nil, false, "active revoked"},
		{"the tenant is the same", keyset(t, "a:active", "b:next"), keyset(t, "c:active"), false, ""},
		{"the tenant was made anew", keyset(t, "a:active", "b:next", "c:revoked", "d:retiring"), keyset(t, "e:active"), true, "active retiring retiring"},
		{"one was revoked since", keyset(t, "a:active"), keyset(t, "a:revoked", "b:active"), true, ""},
	} {
		w := newWorld(t)
		w.apply(mine, acme)
		p := &planner{Options: Options{Replace: c.replace}, img: w.img, source: w.source, revoked: revocation.In(w.img, 0)}
		next, err := p.mergeArchivedKeys(c.archived, c.now)
		if err != nil {
			t.Errorf("%s: %v", c.fact, err)
			continue
		}

		got := ""
		if next != nil {
			for _, k := range next.value.(*store.Keyset).Keys {
				got += " " + k.State
				if k.State == store.KeyRetiring && k.VerifyUntil <= w.source.now {
					t.Errorf("%s: a key retires at once", c.fact)
				}
			}
		}
		if strings.TrimSpace(got) != c.want {
			t.Errorf("%s: %s, want %s", c.fact, got, c.want)
		}
	}
}

// A later restore of all keys, to repair another tenant, must not bring back keys that were left out on purpose.
func TestArchivedKeysFollowTheirTenantOnlyForAnHour(t *testing.T) {
	for age, wantAdded := range map[time.Duration]bool{59 * time.Minute: true, 61 * time.Minute: false} {
		w := newWorld(t)
		w.apply(mine, acme)
		first, err := store.Stored[store.Keyset](keyset(t, "b:active"))
		require.NoError(t, err)
		first.Meta = store.Meta{CreatedAt: start, UpdatedAt: start, UpdatedBy: "system"}
		w.source.now = first.CreatedAt.Add(store.Duration(age))

		p := &planner{img: w.img, source: w.source, revoked: revocation.In(w.img, 0)}
		merged, err := p.mergeArchivedKeys(keyset(t, "a:active"), &store.Doc{Path: store.KeysetPath("acme"), Bytes: store.Encode(first)})
		require.NoError(t, err)
		assert.Equal(t, wantAdded, merged != nil, "whether the archived key is added after %s", age)
	}
}

// A tenant that became protected after the archive was saved stays protected.
func TestRestoreKeepsTenantProtection(t *testing.T) {
	w := newWorld(t)
	w.apply(mine, acme)
	archive := w.img
	w.apply(mine, `tenant/acme {"display_name":"New","protected":true}`)

	w.applyWanted(mine, archived(t, archive, false, "tenant/acme"))
	if is := w.img.Get(store.TenantPath("acme")).Head.(*store.Tenant); !is.Protected || is.DisplayName != "Acme" {
		t.Errorf("after a restore it is %+v", is)
	}
}
