package provider

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"encoding/base64"
	"strings"
	"testing"

	"github.com/go-jose/go-jose/v4"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/reader"
)

func TestSignaturesVerifyWithGoJoseForEveryAlgorithm(t *testing.T) {
	must := func(key crypto.Signer, err error) crypto.Signer {
		if err != nil {
			t.Fatal(err)
		}
		return key
	}
	rsaKey := must(rsa.GenerateKey(rand.Reader, 2048))
	otherKeys := map[jose.SignatureAlgorithm]crypto.Signer{
		jose.ES256: must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader)),
		jose.ES384: must(ecdsa.GenerateKey(elliptic.P384(), rand.Reader)),
		jose.ES512: must(ecdsa.GenerateKey(elliptic.P521(), rand.Reader)),
		jose.EdDSA: ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)),
	}
	for _, alg := range algorithms {
		key := &reader.SigningKey{KID: `an "imported" kid`, Alg: string(alg), Key: rsaKey}
		if other, ok := otherKeys[alg]; ok {
			key.Key = other
		}
		for size := range 8 { // sign several times, because only half of the numbers in ES512 signatures need padding
			claim := strings.Repeat("x", 200*size)
			token, err := sign(key, jwtHeader{Type: typeAccessToken}, map[string]string{"sub": claim})
			if err != nil {
				t.Fatalf("%s: %v", alg, err)
			}
			jws, err := jose.ParseSignedCompact(token, []jose.SignatureAlgorithm{alg})
			if err != nil {
				t.Fatalf("%s: %v", alg, err)
			}
			payload, err := jws.Verify(key.Key.Public())
			header := jws.Signatures[0].Protected
			require.NoError(t, err, alg)
			require.Equal(t, `{"sub":"`+claim+`"}`, string(payload), alg)
			require.Equal(t, key.KID, header.KeyID, alg)
			require.Equal(t, "at+jwt", header.ExtraHeaders["typ"], alg)

			// go-jose accepts any salt length, but other libraries require the hash's
			// length.
			if strings.HasPrefix(key.Alg, "PS") {
				dot, hashFunc := strings.LastIndex(token, "."), hashes[key.Alg[2:]]
				signature, _ := base64.RawURLEncoding.DecodeString(token[dot+1:])
				h := hashFunc.New()
				h.Write([]byte(token[:dot]))
				options := &rsa.PSSOptions{SaltLength: hashFunc.Size()}
				if err := rsa.VerifyPSS(rsaKey.Public().(*rsa.PublicKey), hashFunc, h.Sum(nil), signature, options); err != nil {
					t.Fatalf("%s: %v", alg, err)
				}
			}
		}
	}
}
