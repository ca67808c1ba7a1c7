// Package jwks parses the key sets of other parties: the issuers of trusts, SSOs and clients.
package jwks

import (
	"crypto/fips140"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/go-jose/go-jose/v4"
)

// Set has all keys of a JWKS, including those that cannot verify a signature.
type Set []Key

// Key is one key of a JWKS.
type Key struct {
	jose.JSONWebKey

	// Skipped is the reason why the key cannot verify a signature, or nil.
	Skipped error
}

// ErrPrivate is the reason for skipping a key that should not have been published.
var ErrPrivate = errors.New("the JWKS contains a private or symmetric key")

// Parse parses a JWKS. A key that it does not understand is skipped, as RFC 7517 section 5 asks.
func Parse(text []byte) (Set, error) {
	var document struct {
		Keys []json.RawMessage `json:"keys"`
	}
	if json.Unmarshal(text, &document) != nil || document.Keys == nil {
		return nil, errors.New(`the JWKS is not a JSON object with a "keys" list`)
	}
	set := make(Set, len(document.Keys))
	for i, raw := range document.Keys {
		set[i] = parseKey(raw)
	}
	return set, nil
}

// toBase64URL converts the standard base64 that some issuers use for their keys.
var toBase64URL = strings.NewReplacer("=", "", "+", "-", "/", "_")

// coordinateSizes has the length of a coordinate on each curve, in bytes.
var coordinateSizes = map[string]int{"P-256": 32, "P-384": 48, "P-521": 66}

// restoreLeadingZeros pads the coordinates of an EC key, which Gitea encodes without their leading zeros.
func restoreLeadingZeros(fields map[string]any) {
	curve, _ := fields["crv"].(string)
	for _, name := range []string{"x", "y"} {
		encoded, _ := fields[name].(string)
		value, err := base64.RawURLEncoding.DecodeString(encoded)
		if missing := coordinateSizes[curve] - len(value); err == nil && len(value) > 0 && missing > 0 {
			fields[name] = base64.RawURLEncoding.EncodeToString(append(make([]byte, missing), value...))
		}
	}
}

func parseKey(raw json.RawMessage) (key Key) {
	var fields map[string]any
	if json.Unmarshal(raw, &fields) != nil {
		return Key{Skipped: errors.New("it is not a JSON object")}
	}
	for _, name := range []string{"n", "e", "x", "y"} {
		if value, ok := fields[name].(string); ok {
			fields[name] = toBase64URL.Replace(value)
		}
	}
	restoreLeadingZeros(fields)
	raw, err := json.Marshal(fields)
	if err == nil {
		// go-jose compares x5t with a SHA-1 hash, which would panic with GODEBUG=fips140=only.
		fips140.WithoutEnforcement(func() { err = key.UnmarshalJSON(raw) })
	}

	key.KeyID, _ = fields["kid"].(string)
	switch {
	case err != nil:
		key.Skipped = fmt.Errorf("it is invalid: %.150q", err)
	case !key.IsPublic():
		key.Skipped = ErrPrivate
	case key.Use != "" && !strings.EqualFold(key.Use, "sig") && key.Use != "jwt-svid": // SPIFFE's name for a key that signs JWTs
		key.Skipped = fmt.Errorf("its use is %.20q, not \"sig\"", key.Use)
	}
	return key
}

// Usable returns the keys that were not skipped, with only the fields that verification needs.
func (s Set) Usable() (keys []jose.JSONWebKey) {
	for _, key := range s {
		if key.Skipped == nil {
			keys = append(keys, jose.JSONWebKey{Key: key.Key, KeyID: key.KeyID, Algorithm: key.Algorithm})
		}
	}
	return keys
}
