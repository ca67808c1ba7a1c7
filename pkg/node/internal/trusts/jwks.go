package trusts

import (
	"crypto"
	"crypto/fips140"
	"crypto/rsa"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/go-jose/go-jose/v4"
)

const (
	// maxKeys limits the keys of an issuer, because a JWT without a kid is tried with each of them.
	maxKeys = 100

	// The upper limit on RSA keys bounds the cost of verifying a signature.
	minRSABits = 2048
	maxRSABits = 8192
)

// keySet holds an issuer's public signing keys.
type keySet []jose.JSONWebKey

// parseKeys parses a JWKS. It skips the keys that cannot verify a JWT, as RFC 7517 section 5 asks,
// but rejects a set that has a private key or no usable key.
func parseKeys(jwks []byte) (keySet, error) {
	var set struct {
		Keys []json.RawMessage `json:"keys"`
	}
	if json.Unmarshal(jwks, &set) != nil || set.Keys == nil {
		return nil, errors.New(`the JWKS is not a JSON object with a "keys" list`)
	}
	if len(set.Keys) > maxKeys {
		return nil, fmt.Errorf("the JWKS has %d keys; the limit is %d", len(set.Keys), maxKeys)
	}

	var keys keySet
	for _, raw := range set.Keys {
		var key jose.JSONWebKey
		var err error
		// go-jose compares x5t with a SHA-1 hash, which would panic with GODEBUG=fips140=only.
		fips140.WithoutEnforcement(func() { err = key.UnmarshalJSON(raw) })
		if err != nil {
			continue
		}
		if !key.IsPublic() {
			return nil, errors.New("the JWKS contains a private or symmetric key")
		}
		public, isRSA := key.Key.(*rsa.PublicKey)
		badSize := isRSA && (public.N.BitLen() < minRSABits || public.N.BitLen() > maxRSABits)
		if !badSize && (key.Use == "" || key.Use == "sig") {
			keys = append(keys, jose.JSONWebKey{Key: key.Key, KeyID: key.KeyID, Algorithm: key.Algorithm})
		}
	}
	if len(keys) == 0 {
		return nil, fmt.Errorf("the JWKS has no signing key of type EC, Ed25519, or RSA with %d to %d bits", minRSABits, maxRSABits)
	}
	return keys, nil
}

// matching returns the keys that may have signed a JWT with the given header fields.
func (s keySet) matching(kid, alg string) (keys []crypto.PublicKey) {
	for _, key := range s {
		sameID := kid == "" || key.KeyID == kid
		if sameID && (key.Algorithm == "" || key.Algorithm == alg) {
			keys = append(keys, key.Key)
		}
	}
	return keys
}
