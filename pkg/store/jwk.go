package store

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/fips140"
	"crypto/rsa"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/cpctl/cpctl/internal/base/jsontree"
	"github.com/go-jose/go-jose/v4"
)

// Limits for a public key.
const (
	minRSABits = 2048
	maxRSABits = 8192     // larger keys slow down verification with no practical gain in security
	maxJWK     = 16 << 10 // bytes

	maxImportedKID = 255 // bytes
)

// privateMembers are the JWK parameters that only private and symmetric keys have (RFC 7518 section
// 6).
var privateMembers = []string{"d", "p", "q", "dp", "dq", "qi", "oth", "k"}

// keyMembers are the JWK parameters that define a public key (RFC 7518 section 6, RFC 8037).
var keyMembers = []string{"kty", "crv", "x", "y", "n", "e"}

// readJWK parses a public key and rejects private and weak keys. It also requires the canonical
// number encoding of RFC 7518 (fixed-width EC coordinates, no leading zero octets for RSA), because
// otherwise one key could have two thumbprints.
func readJWK(raw []byte) (*jsontree.Node, *jose.JSONWebKey, error) {
	var errs fieldErrors
	n := parse(raw, maxJWK, &errs)
	if len(errs) > 0 {
		return nil, nil, errors.New(errs[0].Message)
	}
	if n.Kind != jsontree.Object {
		return nil, nil, errors.New("must be a JWK object")
	}

	for _, name := range privateMembers {
		if n.Get(name) != nil {
			return nil, nil, fmt.Errorf("must be a public key, but contains the private parameter %q", name)
		}
	}

	if kty := n.Get("kty"); kty == nil || !contains([]string{"RSA", "EC", "OKP"}, kty.Text) {
		return nil, nil, errors.New("must have kty RSA, EC or OKP")
	}

	var k jose.JSONWebKey
	var err error
	fips140.WithoutEnforcement(func() { err = k.UnmarshalJSON(raw) }) // checking x5t needs SHA-1, which would panic
	if err != nil {
		return nil, nil, fmt.Errorf("is not a valid JWK: %w", err)
	}

	switch key := k.Key.(type) {
	case *rsa.PublicKey:
		if bits := key.N.BitLen(); bits < minRSABits || bits > maxRSABits {
			return nil, nil, fmt.Errorf("has %d bits; RSA keys must have %d to %d bits", bits, minRSABits, maxRSABits)
		}
		if key.E < 3 || key.E%2 == 0 {
			return nil, nil, errors.New("must have an odd RSA exponent of at least 3")
		}
	case *ecdsa.PublicKey, ed25519.PublicKey:
	default:
		return nil, nil, errors.New("must be an RSA, EC or Ed25519 key")
	}

	canonical, err := (&jose.JSONWebKey{Key: k.Key}).MarshalJSON()
	if err != nil {
		return nil, nil, fmt.Errorf("is not a valid JWK: %w", err)
	}

	want := parse(canonical, len(canonical), &errs)
	for _, name := range keyMembers {
		got, want := n.Get(name), want.Get(name)
		bothAbsent := got == nil && want == nil
		equal := got != nil && want != nil && got.Text == want.Text
		if !bothAbsent && !equal {
			return nil, nil, fmt.Errorf("parameter %q is not in the canonical form of RFC 7518", name)
		}
	}

	return n, &k, nil
}

// CheckPublicJWK checks that jwk is a public key in JSON (RFC 7517, RFC 8037): RSA of
// at least 2048 bits, EC or Ed25519.
func CheckPublicJWK(jwk []byte) error {
	_, _, err := readJWK(jwk)
	return err
}

// Thumbprint returns the RFC 7638 SHA-256 thumbprint of a public key, base64url without
// padding. It is the kid of a signing key.
func Thumbprint(jwk []byte) (string, error) {
	_, k, err := readJWK(jwk)
	if err != nil {
		return "", err
	}

	sum, err := k.Thumbprint(crypto.SHA256)
	if err != nil {
		return "", err
	}
	return base64.RawURLEncoding.EncodeToString(sum), nil
}

// keySupportsAlg reports whether alg is a supported algorithm that works with the key (RFC 7518
// section 3.1, RFC 8037 section 3.1).
func keySupportsAlg(k *jose.JSONWebKey, alg string) bool {
	switch key := k.Key.(type) {
	case *rsa.PublicKey:
		return contains([]string{"RS256", "RS384", "RS512", "PS256", "PS384", "PS512"}, alg)
	case *ecdsa.PublicKey:
		curve := key.Curve.Params().Name
		return (alg == "ES256" && curve == "P-256") ||
			(alg == "ES384" && curve == "P-384") ||
			(alg == "ES512" && curve == "P-521")
	case ed25519.PublicKey:
		return alg == "EdDSA"
	}

	return false
}

// JWKS is the document keys/<slug>/jwks.json: an RFC 7517 key set, ready to be served.
type JWKS struct {
	Keys []json.RawMessage `json:"keys"`
}

// checkIdentity has nothing to compare, because a JWKS does not name its tenant.
func (s *JWKS) checkIdentity(Ref, *fieldErrors) {}

// checkStored checks every key of the set.
func (s *JWKS) checkStored(errs *fieldErrors) {
	if len(s.Keys) > maxLiveKeys {
		errs.add("keys", "has %d keys; at most %d are allowed", len(s.Keys), maxLiveKeys)
		return
	}

	seen := map[string]bool{}
	for i, raw := range s.Keys {
		at := fmt.Sprintf("keys[%d]", i)
		kid := checkSigningJWK(at, raw, "", true, errs)
		if kid != "" && seen[kid] {
			errs.add(at, "duplicates an earlier key")
		}
		seen[kid] = true
	}
}

// checkSigningJWK validates a published signing key and returns its kid. The key may contain only
// the parameters in jwkOrder, and its use must be "sig". Its algorithm must equal the parameter
// alg. For keys in a JWKS, alg is empty, which allows any supported algorithm and an x5c parameter.
// Unless the key was imported, its kid must be its thumbprint.
func checkSigningJWK(path string, raw []byte, alg string, imported bool, errs *fieldErrors) string {
	n, k, err := readJWK(raw)
	if err != nil {
		errs.addErr(path, err)
		return ""
	}

	for _, m := range n.Members {
		chainInJWKS := m.Name == "x5c" && alg == ""
		if !contains(jwkOrder, m.Name) && !chainInJWKS {
			errs.add(path, "must not contain the parameter %s", quote(m.Name))
		}
	}

	if k.Use != "sig" {
		errs.add(path, `must have use "sig"`)
	}
	switch {
	case alg != "" && k.Algorithm != alg:
		errs.add(path, "has alg %s, not %s", quote(k.Algorithm), quote(alg))
	case !keySupportsAlg(k, k.Algorithm):
		errs.add(path, "cannot be used with alg %s", quote(k.Algorithm))
	}

	if imported {
		if k.KeyID == "" || len(k.KeyID) > maxImportedKID {
			errs.add(path, "must have a kid of 1 to %d bytes", maxImportedKID)
		}
		return k.KeyID
	}

	sum, err := k.Thumbprint(crypto.SHA256)
	if err != nil {
		errs.addErr(path, err)
		return ""
	}

	kid := base64.RawURLEncoding.EncodeToString(sum)
	if k.KeyID != kid {
		errs.add(path, "has kid %s, but its RFC 7638 thumbprint is %s", quote(k.KeyID), kid)
	}
	return kid
}

// octetKeys maps the RFC 8037 curves that only client keys may use to their key sizes in bytes. The
// authorization server encrypts to X25519 and X448 keys, and clients sign with Ed448 keys. These
// curves require cluster level 3.
var octetKeys = map[string]int{"X25519": 32, "X448": 56, "Ed448": 57}

// isOctetKey reports whether a key is on one of the curves of octetKeys.
func isOctetKey(key *jsontree.Node) bool {
	crv := key.Get("crv")
	return crv != nil && octetKeys[crv.Text] != 0
}

// hasUnknownKeyType reports whether a key has an unknown kty. Such keys are ignored (RFC 7517
// section 5), and storing one requires cluster level 3.
func hasUnknownKeyType(key *jsontree.Node) bool {
	kty := key.Get("kty")
	return hasKind(kty, jsontree.String) && !contains([]string{"RSA", "EC", "OKP", "oct"}, kty.Text)
}

// hasLevel3Key reports whether jwks, a valid key set or null, contains a key that requires cluster
// level 3.
func hasLevel3Key(jwks []byte) bool {
	if len(jwks) == 0 {
		return false
	}
	set, _ := jsontree.Parse(jwks) // already validated
	if set == nil {
		return false
	}
	keys := set.Get("keys")
	return keys != nil && slices.ContainsFunc(keys.Items, func(key *jsontree.Node) bool {
		return isOctetKey(key) || hasUnknownKeyType(key)
	})
}

func checkOctetKey(key *jsontree.Node) error {
	if err := checkIsPublic(key); err != nil {
		return err
	}

	crv, kty, x, use := key.Get("crv").Text, key.Get("kty"), key.Get("x"), key.Get("use")
	if kty == nil || kty.Text != "OKP" {
		return fmt.Errorf("must have kty OKP for crv %s", crv)
	}
	if x == nil || x.Kind != jsontree.String {
		return errors.New(`must have the parameter "x"`)
	}
	if b, ok := decodeBase64URL(x.Text); !ok || len(b) != octetKeys[crv] {
		return fmt.Errorf(`must have an "x" of %d bytes in base64url without padding for crv %s`, octetKeys[crv], crv)
	}
	if signs := crv == "Ed448"; use != nil && (use.Text == "sig") != signs {
		return fmt.Errorf("cannot have use %s with crv %s: the X curves are for encryption, the Ed curves for signatures",
			quote(use.Text), crv)
	}
	return nil
}

func checkIsPublic(key *jsontree.Node) error {
	for _, name := range append([]string{"priv"}, privateMembers...) { // "priv" is the private parameter of kty AKP
		if key.Get(name) != nil {
			return fmt.Errorf("must be a public key, but contains the private parameter %q", name)
		}
	}
	return nil
}

// checkClientJWKS checks the key set of a client: 1 to maxClientKeys public keys.
func checkClientJWKS(raw []byte, errs *fieldErrors) {
	var inner fieldErrors
	n := parse(raw, MaxDocument, &inner)
	if len(inner) > 0 {
		errs.add("jwks", "%s", inner[0].Message)
		return
	}

	for _, m := range n.Members {
		if m.Name != "keys" {
			errs.add("jwks", "unknown field %s; a key set may contain only keys", quote(m.Name))
		}
	}

	keys := n.Get("keys")
	if !hasKind(keys, jsontree.List) || len(keys.Items) == 0 || len(keys.Items) > maxClientKeys {
		errs.add("jwks.keys", "must be a list of 1 to %d public keys", maxClientKeys)
		return
	}

	if !slices.ContainsFunc(keys.Items, func(key *jsontree.Node) bool { return !hasUnknownKeyType(key) }) {
		errs.add("jwks.keys", "must include a key with kty RSA, EC or OKP; other key types are ignored")
	}
	seen := map[string]bool{}
	for i, key := range keys.Items {
		at := fmt.Sprintf("jwks.keys[%d]", i)
		switch {
		case hasUnknownKeyType(key):
			errs.addErr(at, checkIsPublic(key))
		case isOctetKey(key):
			errs.addErr(at, checkOctetKey(key))
		default:
			errs.addErr(at, CheckPublicJWK(canonicalJSON(key)))
		}
		if kid := key.Get("kid"); kid != nil {
			if seen[kid.Text] {
				errs.add(at, "has the same kid as an earlier key")
			}
			seen[kid.Text] = true
		}
	}
}
