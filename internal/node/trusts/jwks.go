package trusts

import (
	"crypto"
	"crypto/rsa"
	"errors"
	"fmt"

	"github.com/cpctl/cpctl/internal/base/jwks"
)

const (
	// maxKeys limits the keys of an issuer, because a JWT without a kid is tried with each of them.
	maxKeys = 100

	// The upper limit on RSA keys bounds the cost of verifying a signature.
	minRSABits = 2048
	maxRSABits = 8192
)

// parseKeys parses the JWKS of a trust, which can grant control of the cluster. It therefore also skips weak
// keys, and rejects a set that has a private key or no usable key.
func parseKeys(text []byte) (jwks.Set, error) {
	keys, err := jwks.Parse(text)
	if err != nil {
		return nil, err
	}
	if len(keys) > maxKeys {
		return nil, fmt.Errorf("the JWKS has %d keys; the limit is %d", len(keys), maxKeys)
	}
	for i, key := range keys {
		if errors.Is(key.Skipped, jwks.ErrPrivate) {
			return nil, key.Skipped
		}
		if public, ok := key.Key.(*rsa.PublicKey); ok && (public.N.BitLen() < minRSABits || public.N.BitLen() > maxRSABits) {
			keys[i].Skipped = fmt.Errorf("it has %d bits, not %d to %d", public.N.BitLen(), minRSABits, maxRSABits)
		}
	}
	if len(keys.Usable()) > 0 {
		return keys, nil
	}
	err = fmt.Errorf("the JWKS has no signing key of type EC, Ed25519, or RSA with %d to %d bits", minRSABits, maxRSABits)
	if len(keys) > 0 {
		err = fmt.Errorf("%w; the first key was skipped: %w", err, keys[0].Skipped)
	}
	return nil, err
}

// whySkipped returns the reason why the key with an ID was skipped, or "".
func whySkipped(keys jwks.Set, kid string) string {
	for _, key := range keys {
		if key.KeyID == kid && key.Skipped != nil {
			return key.Skipped.Error()
		}
	}
	return ""
}

// matchingKeys returns the keys that may have signed a JWT with the given header fields.
func matchingKeys(keys jwks.Set, kid, alg string) (matching []crypto.PublicKey) {
	for _, key := range keys.Usable() {
		sameID := kid == "" || key.KeyID == kid
		if sameID && (key.Algorithm == "" || key.Algorithm == alg) {
			matching = append(matching, key.Key)
		}
	}
	return matching
}
