//go:build integration

package sequence

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"os"
	"slices"
	"strings"
	"time"
)

// A servedSet is a public key set that a relying party may have cached.
type servedSet struct {
	keys    []jwk
	expires time.Time
}

// revokedKeyIn identifies a revoked key and the tenant for which it is revoked. owner is empty
// if it is revoked for every tenant. A verification-only key is revoked only for its owner,
// because anybody can import another tenant's public key.
type revokedKeyIn struct {
	key   jwk
	owner string
}

func (w *world) isRevoked(k jwk, owner string) bool {
	return w.revokedKeys[revokedKeyIn{k, ""}] || w.revokedKeys[revokedKeyIn{k, owner}]
}

var keySteps = []step{
	{"key rotate", weights{keys: 4, undo: 1}, func(w *world) bool {
		owner, flag := w.pickKeyOwner()
		if !w.needKeys(owner, flag) || !w.write("key rotate %s", flag).ok() {
			return false
		}
		w.checkRotationDelay(owner)
		return true
	}},
	{"key rotate --emergency", weights{keys: 3}, func(w *world) bool {
		owner, flag := w.pickKeyOwner()
		return w.needKeys(owner, flag) && w.write("key rotate %s --emergency --reason test", flag).ok()
	}},
	{"key revoke", weights{keys: 5, undo: 1}, func(w *world) bool {
		owner, flag := w.pickKeyOwner()
		if !w.needKeys(owner, flag) {
			return false
		}
		k, kid := w.pickKey(owner, flag, pick(w, "active", "active", "next", "retiring"))
		if kid == "" || !w.write("key revoke %s --yes -- %s", flag, kid).ok() {
			return false
		}
		revocation := revokedKeyIn{key: k.JWK}
		// Revoking a key revokes all of its owner's copies, and one of them may be able to sign.
		canSign := slices.ContainsFunc(w.before.keysets[owner].Keys, func(other key) bool {
			return other.JWK == k.JWK && other.State != "revoked" && !w.verifyOnly[other.KID]
		})
		if !canSign {
			revocation.owner = owner
		}
		w.revokedKeys[revocation] = true
		if slices.Contains(w.now.keysets[owner].public, k.JWK) {
			w.violate(revokedKey, "%s still publishes the key that was revoked as %s", owner, kid)
		}
		return true
	}},
	{"key export", weights{keys: 2}, func(w *world) bool {
		owner, flag := w.pickKeyOwner()
		file := w.newFile("key") + ".jwk"
		if !w.needKeys(owner, flag) || !w.read("key export %s --out %s", flag, file).ok() {
			return false
		}
		w.keyFiles = append(w.keyFiles, file)
		return true
	}},
	{"key import", weights{keys: 5}, func(w *world) bool {
		owner, flag := w.pickKeyOwner()
		return w.needKeys(owner, flag) && w.importKey(nil, flag).ok()
	}},
	{"key import as an operator", weights{keys: 2}, func(w *world) bool {
		u := w.needUser("operator")
		if u == nil {
			return false
		}
		r := w.importKey(u, "-t "+w.tenant)
		if r.ok() && !w.importsAllowed {
			w.violate(keyImportPolicy, "an operator has imported a key, although only admins may")
		}
		return r.ok()
	}},
	{"cluster policy", weights{keys: 1}, func(w *world) bool {
		who := pick(w, "admins", "operators", "operators")
		if !w.write("cluster policy --key-import %s", who).ok() {
			return false
		}
		w.importsAllowed = who == "operators"
		return true
	}},
	{"change jwks_max_age", weights{keys: 3}, func(w *world) bool {
		maxAge := "5m"
		if w.now.tenants[w.tenant].KeyPolicy.JWKSMaxAge == maxAge {
			maxAge = "15m"
		}
		return w.needTenant() && w.write("tenant update %s --set key_policy.jwks_max_age=%s", w.tenant, maxAge).ok()
	}},
}

// pickKeyOwner returns the current tenant or, rarely, the platform, with the flag that selects it.
func (w *world) pickKeyOwner() (owner, flag string) {
	if w.move.tenant > 0 && pick(w, true, false) {
		return "global", "--global"
	}
	return w.tenant, "-t " + w.tenant
}

// needKeys creates the first keys of an owner that has none.
func (w *world) needKeys(owner, flag string) bool {
	if _, exists := w.now.keysets[owner]; exists {
		return true
	}
	if owner == "global" {
		return w.write("key rotate --global --alg ES256").ok()
	}
	return w.needTenant() && w.write("key rotate %s", flag).ok()
}

// pickKey returns the newest key in a state and a variable with its kid, or "" if there is none.
func (w *world) pickKey(owner, flag, state string) (k key, kid string) {
	for _, k := range slices.Backward(w.now.keysets[owner].Keys) {
		if k.State == state {
			return k, w.bind("KID", k.KID, `n1 key list %s -o json | jq -r '[.items[] | select(.state == "%s")][-1].kid'`, flag, state)
		}
	}
	return key{}, ""
}

// importKey imports a new key, or one that was imported or exported before, under a new kid.
func (w *world) importKey(u *user, flag string) result {
	if len(w.keyFiles) == 0 || pick(w, true, false, false) {
		w.generateKey()
	}
	mode := pick(w, "--active", "--active", "", "--verify-until 1d")
	kid := w.unique("imported")
	w.verifyOnly[kid] = strings.HasPrefix(mode, "--verify-until")
	return w.writeAs(u, "key import %s %s --kid %s %s", pickRecent(w, w.keyFiles), flag, kid, mode)
}

func (w *world) generateKey() {
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	w.must(err)
	der, err := x509.MarshalPKCS8PrivateKey(private)
	w.must(err)

	file := w.newFile("key") + ".pem"
	w.must(os.WriteFile(w.expand(file), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), 0o600))
	w.record("openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out "+file, result{})
	w.keyFiles = append(w.keyFiles, file)
}

// active returns the key that currently signs tokens.
func (ks keyset) active() (key, bool) {
	i := slices.IndexFunc(ks.Keys, func(k key) bool { return k.State == "active" })
	if i < 0 {
		return key{}, false
	}
	return ks.Keys[i], true
}

// checkKeys checks that the last write has published no revoked key, and notes which key sets
// relying parties may cache from now on.
func (w *world) checkKeys() {
	for owner, ks := range w.now.keysets {
		for _, k := range slices.Concat(ks.Keys, ks.More) {
			live := k.State != "revoked" || slices.Contains(ks.public, k.JWK)
			if live && w.isRevoked(k.JWK, owner) && !slices.Contains(w.before.keysets[owner].public, k.JWK) {
				w.violate(revokedKey, "%s has the revoked key %s again, as %s", owner, k.KID, k.State)
			}
		}
	}

	for slug, t := range w.now.tenants {
		ks, hasKeys := w.now.keysets[slug]
		if !hasKeys || t.UID != w.before.tenants[slug].UID {
			delete(w.servedKeySets, slug)
		}
		if hasKeys {
			maxAge, err := time.ParseDuration(t.KeyPolicy.JWKSMaxAge)
			w.must(err)
			w.servedKeySets[slug] = append(w.servedKeySets[slug], servedSet{ks.public, w.now.at.Add(maxAge)})
		}
	}
}

// checkRotationDelay checks that, after an ordinary rotation, the new key signs only once
// every cached key set that lacks it has expired.
func (w *world) checkRotationDelay(owner string) {
	ks := w.now.keysets[owner]
	signer, _ := ks.active()
	from := w.now.at
	if i := slices.IndexFunc(ks.Keys, func(k key) bool { return k.KID == ks.Rotation.KID }); i >= 0 {
		signer, from = ks.Keys[i], ks.Rotation.EffectiveAt
	}
	for _, served := range w.servedKeySets[owner] {
		if !slices.Contains(served.keys, signer.JWK) && from.Before(served.expires) {
			w.violate(keySetCache, "key %s signs %s before a cached key set without it expires",
				signer.KID, served.expires.Sub(from).Round(time.Millisecond))
		}
	}
}
