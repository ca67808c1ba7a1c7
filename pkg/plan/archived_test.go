package plan

import (
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/internal/revocation"
	"github.com/cpctl/cpctl/pkg/store"
)

// archived returns documents of a state as they come from an archive.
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

// bringBack carries out the restore of documents, which must be possible.
func (w *world) bringBack(o Options, all []Wanted) *Plan {
	w.t.Helper()
	p, err := New(w.img, all, o, w.source)
	if err != nil {
		w.t.Fatal(err)
	}
	w.carryOut(p)
	return p
}

func TestAnArchivedClientIsThereAgain(t *testing.T) {
	w := newWorld(t)
	secret := "as-it-was"
	all := wanted(t, acme, `client/acme/api {"grant_types":["client_credentials"],"scopes":["orders"]}`, `scope/acme/orders {}`)
	all[1].Secret = &secret
	w.bringBack(mine, all)
	archive := w.img
	was := w.client("acme", "api")

	// 1. It is gone, with its scope.
	w.apply(Options{Owner: "default", Prune: true}, acme)
	back := append(archived(t, archive, false, "client/acme/api"), archived(t, archive, true, "scope/acme/orders", "scope/acme/openid")...)
	if got := says(w.bringBack(mine, back)); got != "+client/acme/api +scope/acme/orders" {
		t.Errorf("brought back: %s", got)
	}
	is := w.client("acme", "api")
	if is.UID != was.UID || is.Secrets[0].Hash != was.Secrets[0].Hash || is.CreatedAt != was.CreatedAt || is.Applied == nil {
		t.Errorf("the client was\n%+v\nand is\n%+v", was, is)
	}
	if p := w.bringBack(mine, back); len(p.Objects) != 0 {
		t.Errorf("a second time: %s", says(p))
	}

	// 2. It is there, with another name and another secret: that one stays.
	next := "the-next-one"
	all = wanted(t, `client/acme/api {"grant_types":["client_credentials"],"scopes":["orders"],"client_name":"New"}`)
	all[0].Secret = &next
	w.bringBack(mine, all)
	if got := says(w.bringBack(mine, back)); got != "~client/acme/api(client_name)" {
		t.Errorf("changed back: %s", got)
	}
	if is := w.client("acme", "api"); is.Secrets[0].Hash != "$plain$"+next {
		t.Errorf("the secrets are %+v", is.Secrets)
	}
}

func TestWhatWasMadeAnewIsAnotherObject(t *testing.T) {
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
	if got := says(w.bringBack(Options{Owner: "default", Replace: true}, back)); got != "~client/acme/web()" {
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

// keyset returns a document with keys in some states, named by their seeds: "a:active".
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

// No key that signs is dropped, and none that was revoked comes back.
func TestArchivedKeysAreMerged(t *testing.T) {
	for _, c := range []struct {
		fact          string
		archived, now *store.Doc // nil: there is none
		replace       bool
		want          string // states in the next keyset; "": it stays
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

// A tenant that was protected since the archive was made stays protected.
func TestAnArchivedTenantKeepsItsProtection(t *testing.T) {
	w := newWorld(t)
	w.apply(mine, acme)
	archive := w.img
	w.apply(mine, `tenant/acme {"display_name":"New","protected":true}`)

	w.bringBack(mine, archived(t, archive, false, "tenant/acme"))
	if is := w.img.Get(store.TenantPath("acme")).Head.(*store.Tenant); !is.Protected || is.DisplayName != "Acme" {
		t.Errorf("after a restore it is %+v", is)
	}
}
