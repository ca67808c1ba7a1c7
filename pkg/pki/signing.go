package pki

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/go-jose/go-jose/v4"

	"github.com/cpctl/cpctl/pkg/store"
)

// rsaBits is the size of generated RSA keys. A signing key is used for months (90 days by default),
// and NIST SP 800-57 accepts 2048 bits until 2030. Every relying party supports this size, whereas
// 3072 bits would triple the signing time and add 170 bytes to each token. ES256 and EdDSA are the
// stronger alternatives.
const rsaBits = 2048

// GenerateKey generates a signing key for alg: RSA 2048 for the RS and PS algorithms, the matching
// NIST curve for ES256, ES384 and ES512, and Ed25519 for EdDSA.
//
// kid is the RFC 7638 SHA-256 thumbprint in base64url. The public key is compact JSON with its
// fields in this order: kty; crv, x, y or n, e; kid; use ("sig"); alg. The private key is PKCS #8
// DER, and the caller must encrypt it. An unknown alg results in a [*store.Error] with CodeInvalid.
//
// A key whose kid begins with "-" is discarded, because the kid would be parsed as a command-line
// flag. This affects one key in 64.
func GenerateKey(alg string) (kid string, publicJWK json.RawMessage, privatePKCS8 []byte, err error) {
	var private crypto.Signer
	for kid == "" || kid[0] == '-' {
		private, err = generateSigner(alg)
		if err != nil {
			return "", nil, nil, err
		}
		kid, publicJWK, err = encodePublic(private.Public(), alg)
		if err != nil {
			return "", nil, nil, err
		}
	}

	privatePKCS8, err = x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		return "", nil, nil, fmt.Errorf("encode %s key: %w", alg, err)
	}
	return kid, publicJWK, privatePKCS8, nil
}

// generateSigner generates a private key.
func generateSigner(alg string) (crypto.Signer, error) {
	switch jose.SignatureAlgorithm(alg) {
	case jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512:
		return rsa.GenerateKey(rand.Reader, rsaBits)
	case jose.ES256:
		return ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	case jose.ES384:
		return ecdsa.GenerateKey(elliptic.P384(), rand.Reader)
	case jose.ES512:
		return ecdsa.GenerateKey(elliptic.P521(), rand.Reader)
	case jose.EdDSA:
		_, private, err := ed25519.GenerateKey(rand.Reader)
		return private, err
	}

	return nil, store.Errorf(store.CodeInvalid, "unknown algorithm %q", alg).
		WithHint("supported algorithms: %s", strings.Join(store.KeyAlgs(), ", "))
}

// encodePublic returns the kid and the public JWK of a key.
func encodePublic(public crypto.PublicKey, alg string) (kid string, jwk json.RawMessage, err error) {
	key := jose.JSONWebKey{Key: public}
	sum, err := key.Thumbprint(crypto.SHA256)
	if err != nil {
		return "", nil, fmt.Errorf("thumbprint of %s key: %w", alg, err)
	}

	raw, err := key.MarshalJSON()
	if err != nil {
		return "", nil, fmt.Errorf("encode %s key: %w", alg, err)
	}

	var members struct {
		Kty string `json:"kty"`
		Crv string `json:"crv,omitempty"`
		X   string `json:"x,omitempty"`
		Y   string `json:"y,omitempty"`
		N   string `json:"n,omitempty"`
		E   string `json:"e,omitempty"`
		KID string `json:"kid"`
		Use string `json:"use"`
		Alg string `json:"alg"`
	}
	if err := json.Unmarshal(raw, &members); err != nil {
		return "", nil, fmt.Errorf("encode %s key: %w", alg, err)
	}

	members.KID = base64.RawURLEncoding.EncodeToString(sum)
	members.Use = "sig"
	members.Alg = alg
	jwk, err = json.Marshal(members)
	return members.KID, jwk, err
}
