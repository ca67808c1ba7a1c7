package pki

import (
	"bytes"
	"encoding/json"
	"testing"

	"github.com/go-jose/go-jose/v4"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/store"
)

func TestPrivateJWKExtendsThePublicJWK(t *testing.T) {
	for _, alg := range store.SigningAlgs {
		t.Run(alg, func(t *testing.T) {
			t.Parallel()
			kid, public, private, err := GenerateKey(alg)
			if err != nil {
				t.Fatal(err)
			}
			b := must[[]byte](t)(PrivateJWK(kid, alg, private))
			var whole, half map[string]string
			if err := json.Unmarshal(public, &half); err != nil {
				t.Fatal(err)
			}
			require.NoError(t, json.Unmarshal(b, &whole), "decode %q", b)
			require.Equal(t, "\n", string(b[len(b)-1:]), "the last byte of %q", b)
			for name, value := range half {
				if whole[name] != value {
					t.Errorf("%s is %q, in the public key %q", name, whole[name], value)
				}
			}
			if whole["d"] == "" || half["d"] != "" {
				t.Error("the private half is not where it belongs")
			}
			var jwk jose.JSONWebKey
			require.NoError(t, json.Unmarshal(b, &jwk), "decode the private JWK")
			assert.False(t, jwk.IsPublic(), "IsPublic")
			assert.True(t, jwk.Valid(), "Valid")
		})
	}
}

func TestPrivateJWKRejectsAMismatchedKey(t *testing.T) {
	kid, _, _, err := GenerateKey("EdDSA")
	if err != nil {
		t.Fatal(err)
	}
	_, _, other, err := GenerateKey("EdDSA")
	if err != nil {
		t.Fatal(err)
	}
	_, err = PrivateJWK(kid, "EdDSA", other)
	wantError(t, err, store.CodeIntegrity, "does not match its public key")
	_, err = PrivateJWK(kid, "EdDSA", bytes.Repeat([]byte{1}, 40))
	wantError(t, err, store.CodeIntegrity, "cannot parse")
}
