package reader

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rsa"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"strings"
)

// SigningKey is a private key exported by "cpctl key export", together with the kid and alg header
// values for tokens that it signs.
type SigningKey struct {
	KID string
	Alg string        // such as RS256, ES256 or EdDSA
	Key crypto.Signer // *rsa.PrivateKey, *ecdsa.PrivateKey or ed25519.PrivateKey
}

// ParseSigningKey parses a private JWK (RFC 7517), the output of "cpctl key export".
func ParseSigningKey(jwk []byte) (*SigningKey, error) {
	var k struct {
		Kty, Crv, Kid, Alg, Use string
		N, E, D, P, Q, X, Y     base64URL
	}
	if err := json.Unmarshal(jwk, &k); err != nil {
		return nil, errors.New("signing key is not a valid JWK") // err is omitted because it may quote part of the key
	}

	out := &SigningKey{KID: k.Kid, Alg: k.Alg}
	var err error
	switch k.Kty + " " + k.Alg {
	case "RSA RS256", "RSA RS384", "RSA RS512", "RSA PS256", "RSA PS384", "RSA PS512":
		out.Key, err = newRSAKey(k.N, k.E, k.D, k.P, k.Q)
	case "EC ES256", "EC ES384", "EC ES512":
		curve, name := elliptic.P256(), "P-256"
		switch k.Alg {
		case "ES384":
			curve, name = elliptic.P384(), "P-384"
		case "ES512":
			curve, name = elliptic.P521(), "P-521"
		}
		var private *ecdsa.PrivateKey
		private, err = ecdsa.ParseRawPrivateKey(curve, k.D)
		if err == nil {
			out.Key = private
			public, e := private.PublicKey.Bytes()
			samePoint := e == nil && string(public[1:]) == string(k.X)+string(k.Y)
			if k.Crv != name || !samePoint {
				err = errors.New("private key does not match public key")
			}
		}
	case "OKP EdDSA":
		if k.Crv != "Ed25519" || len(k.D) != ed25519.SeedSize {
			err = errors.New("not an Ed25519 key")
			break
		}
		private := ed25519.NewKeyFromSeed(k.D)
		out.Key = private
		if string(private[ed25519.SeedSize:]) != string(k.X) {
			err = errors.New("private key does not match public key")
		}
	default:
		err = fmt.Errorf("unsupported combination of kty %q and alg %q", k.Kty, k.Alg)
	}
	hasKidAndUse := k.Kid != "" && k.Use == "sig"
	if err == nil && !hasKidAndUse {
		err = errors.New(`kid must be set and use must be "sig"`)
	}
	if err != nil {
		return nil, fmt.Errorf("signing key %q: %w", k.Kid, err)
	}
	return out, nil
}

// newRSAKey builds and validates an RSA private key from its JWK parameters.
func newRSAKey(n, e, d, p, q base64URL) (*rsa.PrivateKey, error) {
	number := func(b []byte) *big.Int { return new(big.Int).SetBytes(b) }
	if len(e) == 0 || len(e) > 4 {
		return nil, errors.New("invalid RSA public exponent")
	}

	k := &rsa.PrivateKey{
		PublicKey: rsa.PublicKey{N: number(n), E: int(number(e).Int64())},
		D:         number(d), Primes: []*big.Int{number(p), number(q)},
	}
	if err := k.Validate(); err != nil {
		return nil, errors.New("invalid RSA key parameters")
	}

	k.Precompute()
	return k, nil
}

// base64URL is a value in base64url without padding, as in a JWK.
type base64URL []byte

func (b *base64URL) UnmarshalJSON(in []byte) error {
	var s string
	if err := json.Unmarshal(in, &s); err != nil {
		return err
	}
	out, err := decodeBase64(base64.RawURLEncoding, s)
	*b = out
	return err
}

// decodeBase64 decodes s, accepting only the canonical encoding.
func decodeBase64(form *base64.Encoding, s string) ([]byte, error) {
	if strings.ContainsAny(s, "\r\n") { // package base64 would ignore them
		return nil, base64.CorruptInputError(0)
	}
	return form.Strict().DecodeString(s)
}
