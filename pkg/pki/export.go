package pki

import (
	"bytes"
	"crypto"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"

	"github.com/cpctl/cpctl/pkg/store"
	"github.com/go-jose/go-jose/v4"
)

// PrivateJWK converts a PKCS #8 private key to a JWK (RFC 7517) with kid, alg and use "sig". The
// result is the key's entry in jwks.json plus the private parameters, so a signer gets the key
// together with the values for its token headers. If the key's thumbprint is not kid, the error is
// a [*store.Error] with CodeIntegrity.
func PrivateJWK(kid, alg string, privatePKCS8 []byte) ([]byte, error) {
	return privateJWK(kid, kid, alg, privatePKCS8)
}

// ImportedPrivateJWK is like [PrivateJWK] for an imported key, whose kid need not be its
// thumbprint. The private key must match the public JWK.
func ImportedPrivateJWK(kid, alg string, public json.RawMessage, privatePKCS8 []byte) ([]byte, error) {
	thumbprint, err := store.Thumbprint(public)
	if err != nil {
		return nil, damaged("cannot parse public key %q", kid)
	}
	return privateJWK(kid, thumbprint, alg, privatePKCS8)
}

func privateJWK(kid, thumbprint, alg string, privatePKCS8 []byte) ([]byte, error) {
	key, err := x509.ParsePKCS8PrivateKey(privatePKCS8)
	if err != nil {
		return nil, damaged("cannot parse private key %q", kid)
	}

	jwk := jose.JSONWebKey{Key: key, KeyID: kid, Algorithm: alg, Use: "sig"}
	sum, err := jwk.Thumbprint(crypto.SHA256)
	if err != nil || base64.RawURLEncoding.EncodeToString(sum) != thumbprint {
		return nil, damaged("private key %q does not match its public key", kid)
	}

	flat, err := jwk.MarshalJSON()
	if err != nil {
		return nil, err
	}
	defer clear(flat)
	var b bytes.Buffer
	b.Grow(2*len(flat) + 1) // avoid reallocation, which would leave a copy of the key in memory
	if err := json.Indent(&b, flat, "", "  "); err != nil {
		return nil, err
	}

	b.WriteByte('\n')
	return b.Bytes(), nil
}
