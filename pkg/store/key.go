package store

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/cpctl/cpctl/internal/base/jsontree"
)

// Keyset is the document keys/<slug>/keyset.json: all signing keys of a tenant, or of
// the platform itself under the slug "global".
type Keyset struct {
	FormatVersion string `json:"format_version"`
	Kind          string `json:"kind"`
	Tenant        string `json:"tenant"`
	Keys          []Key  `json:"keys"`

	More     []Key      `json:"more,omitempty"`     // keys for additional algorithms, each with its own active key
	Rotation *Rotation  `json:"rotation,omitempty"` // scheduled rotation that waits for relying parties to fetch the new key
	Applied  *Ownership `json:"applied,omitempty"`
	Meta
}

// Rotation is a scheduled change of the active key.
type Rotation struct {
	KID         string `json:"kid"` // the key that will become active
	EffectiveAt Time   `json:"effective_at"`
	Alg         string `json:"alg,omitempty"` // algorithm of the key generated at that time; defaults to the tenant's policy
}

// Key is one signing key. PrivateKey is nil once it has been erased.
type Key struct {
	KID          string          `json:"kid"`
	Alg          string          `json:"alg"`
	State        string          `json:"state"` // next, active, retiring, revoked
	PublicJWK    json.RawMessage `json:"public_jwk"`
	PrivateKey   *Sealed         `json:"private_key"`
	CreatedAt    Time            `json:"created_at"`
	PublishedAt  Time            `json:"published_at"`
	ActivatedAt  Time            `json:"activated_at"`
	RetiringAt   Time            `json:"retiring_at"`
	VerifyUntil  Time            `json:"verify_until"`
	RevokedAt    Time            `json:"revoked_at"`
	RevokeReason string          `json:"revoke_reason"`

	Imported bool     `json:"imported,omitempty"` // the key keeps its original kid instead of using its thumbprint
	X5C      []string `json:"x5c,omitempty"`      // certificate chain, leaf first, in base64 DER (RFC 7517 section 4.7)
}

// Sealed is a secret encrypted with the cluster key using AES-256-GCM. KeyID identifies the cluster
// key. Nonce and Ciphertext are in base64url without padding.
type Sealed struct {
	Enc        string `json:"enc"`
	KeyID      string `json:"key_id"`
	Nonce      string `json:"nonce"`
	Ciphertext string `json:"ciphertext"`
}

// States of a signing key.
const (
	KeyNext     = "next"
	KeyActive   = "active"
	KeyRetiring = "retiring"
	KeyRevoked  = "revoked"
)

// KeyAlgs returns the algorithms that a signing key may have.
func KeyAlgs() []string { return slices.Concat(SigningAlgs, level2Algs) }

var keyStates = []string{KeyNext, KeyActive, KeyRetiring, KeyRevoked}

// Limits for a keyset.
const (
	maxLiveKeys = 64  // total keys in the states "next", "active" and "retiring"
	maxReason   = 200 // characters of the reason for revoking a key or a secret
	maxChain    = 10  // certificates per key
)

// SigningAlgs are the signing algorithms that every version of cpctl supports. The first is the
// default, because every relying party must support RS256 (OpenID Connect Core section 15.1).
var SigningAlgs = []string{"RS256", "PS256", "ES256", "ES384", "EdDSA"}

// level2Algs are the signing algorithms that require cluster level 2.
var level2Algs = []string{"RS384", "RS512", "PS384", "PS512", "ES512"}

// All returns the keys in Keys, followed by the keys in More.
func (ks *Keyset) All() []*Key {
	keys := make([]*Key, 0, len(ks.Keys)+len(ks.More))
	for i := range ks.Keys {
		keys = append(keys, &ks.Keys[i])
	}
	for i := range ks.More {
		keys = append(keys, &ks.More[i])
	}
	return keys
}

// checkIdentity records an error for each field that does not match the document's path.
func (ks *Keyset) checkIdentity(ref Ref, errs *fieldErrors) {
	checkHeader(ks.FormatVersion, ks.Kind, ref, errs)
	checkEqual("tenant", ks.Tenant, ref.Tenant, errs)
}

// checkStored validates the whole document, including server-set fields.
func (ks *Keyset) checkStored(errs *fieldErrors) {
	ks.checkFields(errs)
	ks.Meta.check(errs)
}

// HasFirstAutomaticKeys reports whether the cluster has generated the keyset by itself, and nothing has changed it since.
func (ks *Keyset) HasFirstAutomaticKeys() bool {
	return ks.UpdatedBy == "system" && ks.UpdatedAt == ks.CreatedAt
}

// CheckKeyset validates a keyset without looking at other documents.
//
// A keyset must have exactly one active key, at most one next key, at most 64 live keys and 32
// revoked keys, and no duplicate kid. Next and active keys must have an encrypted private key, and
// other keys must not. Every key must have the timestamps that its state requires. Every key that
// is not revoked must have a public JWK whose RFC 7638 thumbprint is the kid.
//
// The error is an [*Error]. If the only problem is too many live keys, its code is CodeRefused,
// because that is a safety limit. Otherwise the code is CodeInvalid and the error lists every
// invalid field.
func CheckKeyset(ks *Keyset) error {
	var errs fieldErrors
	ks.checkFields(&errs)
	if len(errs) == 1 && ks.liveKeys() > maxLiveKeys {
		return Errorf(CodeRefused, "the keyset of tenant %q would have %d unrevoked keys; at most %d are allowed",
			ks.Tenant, ks.liveKeys(), maxLiveKeys).
			WithHint("wait until retiring keys have expired, or revoke one: cpctl key list")
	}
	return errs.asError("keyset/" + ks.Tenant)
}

// liveKeys returns the number of keys that are not revoked.
func (ks *Keyset) liveKeys() int {
	n := 0
	for _, k := range ks.All() {
		if k.State != KeyRevoked {
			n++
		}
	}
	return n
}

// checkFields checks every key, and the number of keys in each state.
func (ks *Keyset) checkFields(errs *fieldErrors) {
	errs.addErr("tenant", CheckKeysetOwner(ks.Tenant))

	count := map[string]int{}
	seen := map[string]bool{}
	for i := range ks.Keys {
		k := &ks.Keys[i]
		at := fmt.Sprintf("keys[%d]", i)
		count[k.State]++
		if seen[k.KID] {
			errs.add(at+".kid", "is already used by an earlier key; a kid cannot be reused")
		}
		seen[k.KID] = true
		k.check(at, errs)
	}

	if n := count[KeyActive]; n != 1 {
		errs.add("keys", "has %d active keys; exactly one is required", n)
	}
	if n := count[KeyNext]; n > 1 {
		errs.add("keys", `has %d keys in state "next"; at most one is allowed`, n)
	}
	if n := count[KeyRevoked]; n > MaxRevokedKeys {
		errs.add("keys", "has %d revoked keys; at most %d are allowed", n, MaxRevokedKeys)
	}
	if n := ks.liveKeys(); n > maxLiveKeys {
		errs.add("keys", "has %d unrevoked keys; at most %d are allowed", n, maxLiveKeys)
	}
	ks.checkMore(seen, errs)
	ks.checkRotation(errs)
	ks.Applied.check(errs)
}

// checkMore validates the keys for additional algorithms. Each algorithm may have at most one
// active key and one key in state "next". seen holds the kids in ks.Keys.
func (ks *Keyset) checkMore(seen map[string]bool, errs *fieldErrors) {
	count := map[string]int{}
	for i := range ks.More {
		k, at := &ks.More[i], fmt.Sprintf("more[%d]", i)
		k.check(at, errs)
		if seen[k.KID] {
			errs.add(at+".kid", "is already used by an earlier key; a kid cannot be reused")
		}
		seen[k.KID] = true

		count[k.Alg+" "+k.State]++
		mustBeUnique := k.State == KeyActive || k.State == KeyNext
		if mustBeUnique && count[k.Alg+" "+k.State] > 1 {
			errs.add(at+".state", "only one key in state %s is allowed for algorithm %s", k.State, k.Alg)
		}
	}
}

// checkRotation checks that a scheduled rotation has a time and refers to a key in state "next".
func (ks *Keyset) checkRotation(errs *fieldErrors) {
	r := ks.Rotation
	if r == nil {
		return
	}

	next := slices.ContainsFunc(ks.All(), func(k *Key) bool { return k.KID == r.KID && k.State == KeyNext })
	if !next {
		errs.add("rotation.kid", `must be the kid of a key in state "next"`)
	}
	if r.EffectiveAt == 0 {
		errs.add("rotation.effective_at", "is required")
	}
	if r.Alg != "" {
		checkOneOf("rotation.alg", r.Alg, KeyAlgs(), errs)
	}
}

// check validates one key. at is the key's path in the document.
func (k *Key) check(at string, errs *fieldErrors) {
	checkOneOf(at+".state", k.State, keyStates, errs)
	checkOneOf(at+".alg", k.Alg, KeyAlgs(), errs)
	k.checkChain(at+".x5c", errs)
	k.checkPublicKey(at, errs)
	k.checkPrivateKey(at, errs)

	need := func(name string, t Time, states ...string) {
		if t == 0 && contains(states, k.State) {
			errs.add(at+"."+name, "is required for a key in state %s", k.State)
		}
	}
	never := func(name string, t Time, states ...string) {
		if t != 0 && contains(states, k.State) {
			errs.add(at+"."+name, "must be null for a key in state %s", k.State)
		}
	}

	need("created_at", k.CreatedAt, KeyNext, KeyActive, KeyRetiring)
	need("activated_at", k.ActivatedAt, KeyActive)
	never("activated_at", k.ActivatedAt, KeyNext)
	need("retiring_at", k.RetiringAt, KeyRetiring)
	never("retiring_at", k.RetiringAt, KeyNext, KeyActive)
	need("verify_until", k.VerifyUntil, KeyRetiring)
	never("verify_until", k.VerifyUntil, KeyNext, KeyActive)
	need("revoked_at", k.RevokedAt, KeyRevoked)
	never("revoked_at", k.RevokedAt, KeyNext, KeyActive, KeyRetiring)

	if k.RevokeReason != "" && k.State != KeyRevoked {
		errs.add(at+".revoke_reason", "is allowed only for revoked keys")
	}
	checkText(at+".revoke_reason", k.RevokeReason, maxReason, errs)
}

// checkPublicKey checks that the public key is present and matches the kid. Only a revoked key may
// lack its public key.
func (k *Key) checkPublicKey(at string, errs *fieldErrors) {
	if len(k.PublicJWK) == 0 || string(k.PublicJWK) == "null" {
		if k.State != KeyRevoked {
			errs.add(at+".public_jwk", "is required for a key in state %s", k.State)
		} else if !kidChars.matches(k.KID, 64) {
			errs.add(at+".kid", "must be base64url, at most 64 characters")
		}
		return
	}

	kid := checkSigningJWK(at+".public_jwk", k.PublicJWK, k.Alg, k.Imported, errs)
	switch {
	case kid == "" || kid == k.KID:
	case k.Imported:
		errs.add(at+".kid", "is %s, but the kid in public_jwk is %s", quote(k.KID), quote(kid))
	default:
		errs.add(at+".kid", "is %s, but the thumbprint of public_jwk is %s", quote(k.KID), kid)
	}
}

// checkChain checks the encoding and size of each x5c entry. Only the leader parses certificates,
// because Go releases disagree about which are valid, and every member must reach the same verdict.
func (k *Key) checkChain(at string, errs *fieldErrors) {
	checkList(at, k.X5C, maxChain, errs, func(s string) error {
		der, err := base64.StdEncoding.Strict().DecodeString(s)
		if err != nil || len(der) > maxJWK {
			return errors.New("must be a base64-encoded DER certificate")
		}
		return nil
	})
}

// checkPrivateKey checks that keys in state "next" or "active" have an encrypted private key, and
// that keys in other states have none.
func (k *Key) checkPrivateKey(at string, errs *fieldErrors) {
	switch k.State {
	case KeyNext, KeyActive:
		if k.PrivateKey == nil {
			errs.add(at+".private_key", "is required for a key in state %s", k.State)
			return
		}
		k.PrivateKey.check(at+".private_key", errs)
	case KeyRetiring, KeyRevoked:
		if k.PrivateKey != nil {
			errs.add(at+".private_key", "must be erased in state %s", k.State)
		}
	}
}

// maxCiphertext is the maximum size of an encrypted value in bytes. An 8192-bit RSA key in PKCS #8
// takes less than 5 KiB.
const maxCiphertext = 16 << 10

// sealedEnc is the encryption algorithm of encrypted values.
const sealedEnc = "A256GCM"

// check validates the format of an encrypted value: AES-256-GCM with a 96-bit nonce and a
// ciphertext that ends in a 128-bit tag.
func (s *Sealed) check(at string, errs *fieldErrors) {
	checkEqual(at+".enc", s.Enc, sealedEnc, errs)
	if !kidChars.matches(s.KeyID, 64) {
		errs.add(at+".key_id", "must be base64url, at most 64 characters")
	}
	if b, ok := decodeBase64URL(s.Nonce); !ok || len(b) != 12 {
		errs.add(at+".nonce", "must be 12 bytes in base64url without padding")
	}
	if b, ok := decodeBase64URL(s.Ciphertext); !ok || len(b) < 16 || len(b) > maxCiphertext {
		errs.add(at+".ciphertext", "must be 16 to %d bytes in base64url without padding", maxCiphertext)
	}
}

// decodeBase64URL decodes base64url strictly. It rejects padding, newlines and nonzero trailing
// bits.
func decodeBase64URL(s string) ([]byte, bool) {
	b, err := base64.RawURLEncoding.Strict().DecodeString(s)
	return b, err == nil && base64.RawURLEncoding.EncodedLen(len(b)) == len(s)
}

// JWKSOf returns the canonical jwks.json for a valid keyset. It lists the public parts of the
// active key, the next key, the retiring keys (newest first) and the keys for additional
// algorithms, in that order. Revoked keys are omitted.
func JWKSOf(ks *Keyset) []byte {
	set := JWKS{Keys: []json.RawMessage{}}
	var retiring, more []*Key
	byState := map[string]*Key{}
	for i := range ks.Keys {
		if k := &ks.Keys[i]; k.State == KeyRetiring {
			retiring = append(retiring, k)
		} else {
			byState[k.State] = k
		}
	}
	for i := range ks.More {
		if k := &ks.More[i]; k.State != KeyRevoked {
			more = append(more, k)
		}
	}

	slices.SortFunc(retiring, func(a, b *Key) int {
		return cmp.Or(cmp.Compare(b.RetiringAt, a.RetiringAt), cmp.Compare(a.KID, b.KID))
	})
	for _, k := range slices.Concat([]*Key{byState[KeyActive], byState[KeyNext]}, retiring, more) {
		if k == nil {
			continue
		}
		var errs fieldErrors
		if n := parse(k.PublicJWK, maxJWK, &errs); n != nil {
			n.Members = slices.DeleteFunc(n.Members, func(m jsontree.Member) bool {
				return !contains(jwkOrder, m.Name)
			})
			if len(k.X5C) > 0 {
				n.Add("x5c", textList(k.X5C))
			}
			set.Keys = append(set.Keys, canonicalJSON(n))
		}
	}

	return Encode(&set)
}

// textList returns a list of strings as a JSON value.
func textList(items []string) *jsontree.Node {
	n := &jsontree.Node{Kind: jsontree.List}
	for _, s := range items {
		n.Items = append(n.Items, jsontree.NewString(s))
	}
	return n
}
