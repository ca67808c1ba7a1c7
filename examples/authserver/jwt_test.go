//go:build integration

package main

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"testing"

	"github.com/go-jose/go-jose/v4"

	"github.com/cpctl/cpctl/pkg/reader"
)

// An imported key may use an algorithm for which cpctl does not generate keys.
func TestTokensVerifyWithEveryAlgorithm(t *testing.T) {
	_, ed, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	rs, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	keys := map[string]crypto.Signer{"EdDSA": ed, "RS256": rs, "RS384": rs, "RS512": rs, "PS256": rs, "PS384": rs, "PS512": rs}
	for alg, curve := range map[string]elliptic.Curve{"ES256": elliptic.P256(), "ES384": elliptic.P384(), "ES512": elliptic.P521()} {
		key, err := ecdsa.GenerateKey(curve, rand.Reader)
		if err != nil {
			t.Fatal(err)
		}
		keys[alg] = key
	}

	for alg, key := range keys {
		text, err := sign(&reader.SigningKey{KID: "k", Alg: alg, Key: key}, map[string]any{"sub": "batch"})
		if err != nil {
			t.Errorf("sign with %s: %v", alg, err)
			continue
		}
		token, err := jose.ParseSignedCompact(text, []jose.SignatureAlgorithm{jose.SignatureAlgorithm(alg)})
		if err == nil {
			_, err = token.Verify(key.Public())
		}
		if err != nil {
			t.Errorf("verify with %s: %v", alg, err)
		}
	}
}
