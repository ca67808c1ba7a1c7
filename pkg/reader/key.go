package reader

import (
	"encoding/json"
	"errors"
	"io/fs"
	"time"
)

// Key holds the public part of a signing key.
type Key struct {
	KID         string          `json:"kid"`
	Alg         string          `json:"alg"`
	State       string          `json:"state"`      // next, active, retiring, revoked
	PublicJWK   json.RawMessage `json:"public_jwk"` // null if the key was revoked
	CreatedAt   time.Time       `json:"created_at"`
	ActivatedAt time.Time       `json:"activated_at"`
	RetiringAt  time.Time       `json:"retiring_at"`
	VerifyUntil time.Time       `json:"verify_until"` // when a retiring key stops being published
	RevokedAt   time.Time       `json:"revoked_at"`
}

// SignsUntil reports whether, and until when, the key may sign tokens. For the active key, it
// returns the zero time and true, meaning that there is no deadline. A retiring key may keep signing
// for p.JWKSMaxAge after the rotation, so that a server that receives the new key late can still
// issue tokens. For any other key, ok is false.
func (k *Key) SignsUntil(p KeyPolicy) (until time.Time, ok bool) {
	switch k.State {
	case "active":
		return time.Time{}, true
	case "retiring":
		return k.RetiringAt.Add(p.JWKSMaxAge.Std()), true
	}
	return time.Time{}, false
}

// Keys returns the public parts of a tenant's signing keys, or of the platform's if tenant is
// "global". The order is active, next, retiring, revoked, followed by the keys of any additional
// algorithms.
func (v *View) Keys(tenant string) ([]Key, error) {
	if !isSlug(tenant) {
		return nil, notFound("keyset", tenant)
	}

	type keyset struct {
		head
		Tenant string `json:"tenant"`
		Keys   []Key  `json:"keys"`
		More   []Key  `json:"more"`
	}
	ks, _, err := readDocument(v, "keys/"+tenant+"/keyset.json", "keyset", tenant, func(ks *keyset) bool {
		return ks.Tenant == tenant
	})
	if err != nil {
		return nil, err
	}
	return append(ks.Keys, ks.More...), nil
}

// JWKS returns a tenant's JSON Web Key Set, or the platform's if tenant is "global", ready to be
// served. It contains the active key, the next key, and retiring keys whose tokens may still be valid.
func (v *View) JWKS(tenant string) ([]byte, error) {
	if !isSlug(tenant) {
		return nil, notFound("keyset", tenant)
	}

	path := "keys/" + tenant + "/jwks.json"
	b, err := v.dir.read(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, notFound("keyset", tenant)
	}
	if err != nil {
		return nil, err
	}

	var set struct {
		Keys []json.RawMessage `json:"keys"`
	}
	if err := json.Unmarshal(b, &set); err != nil || set.Keys == nil {
		return nil, damaged(path, "is not a valid JWKS")
	}
	return b, nil
}
