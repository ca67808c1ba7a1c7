package reader

import (
	"bytes"
	"crypto"
	"encoding/json"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

func TestParseSigningKeyReadsAnExportedKey(t *testing.T) {
	for _, alg := range store.SigningAlgs {
		t.Run(alg, func(t *testing.T) {
			t.Parallel()
			kid, public, private, err := pki.GenerateKey(alg)
			if err != nil {
				t.Fatal(err)
			}
			jwk, err := pki.PrivateJWK(kid, alg, private)
			if err != nil {
				t.Fatal(err)
			}
			k, err := ParseSigningKey(jwk)
			if err != nil {
				t.Fatal(err)
			}
			if k.KID != kid || k.Alg != alg {
				t.Errorf("kid %q, alg %q; want %q, %q", k.KID, k.Alg, kid, alg)
			}
			digest := crypto.SHA256
			if alg == "EdDSA" {
				digest = 0
			}
			if _, err := k.Key.Sign(nil, make([]byte, 32), digest); err != nil && alg != "PS256" {
				t.Error(err)
			}
			var members map[string]any
			if err := json.Unmarshal(jwk, &members); err != nil {
				t.Fatal(err)
			}
			for name, value := range map[string]any{"d": nil, "kid": "", "use": "enc", "alg": "HS256", "kty": "oct", "x": "AAAA", "n": "AAAA"} {
				if _, there := members[name]; !there {
					continue
				}
				changed := map[string]any{}
				maps.Copy(changed, members)
				changed[name] = value
				b, err := json.Marshal(changed)
				if err != nil {
					t.Fatal(err)
				}
				if _, err := ParseSigningKey(b); err == nil {
					t.Errorf("it is a key with %s %v", name, value)
				} else if d, _ := members["d"].(string); strings.Contains(err.Error(), d) {
					t.Error("the error shows the private part")
				}
			}
			if _, err := ParseSigningKey(public); err == nil {
				t.Error("the public key signs")
			}
			if _, err := ParseSigningKey(bytes.TrimRight(jwk, "}\n")); err == nil {
				t.Error("half a key signs")
			}
		})
	}
}

func TestMissingSigningKeyFileIsNotReady(t *testing.T) {
	files, err := Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	_, err = NewCache(files).SigningKey("acme", filepath.Join(t.TempDir(), "acme.jwk"))
	assert.ErrorIs(t, err, ErrNotReady)
	assert.ErrorIs(t, err, fs.ErrNotExist)
}

func TestParseSigningKeyNamesTheProblem(t *testing.T) {
	for _, tt := range []struct{ name, alg, fields, want string }{
		{"valid", "ES512", `"use": "sig"`, "<nil>"},
		{"other EC curve", "ES256", `"crv": "P-384"`, "does not match"},
		{"other OKP curve", "EdDSA", `"crv": "X25519"`, "not an Ed25519 key"},
		{"number", "EdDSA", `"x": 1`, "not a valid JWK"},
		{"line break", "EdDSA", `"x": "AA\nAA"`, "not a valid JWK"},
		{"no exponent", "EdDSA", `"kty": "RSA", "alg": "RS256"`, "public exponent"},
		{"huge exponent", "EdDSA", `"kty": "RSA", "alg": "RS256", "e": "AQABAQAB"`, "public exponent"},
	} {
		kid, _, private, err := pki.GenerateKey(tt.alg)
		if err != nil {
			t.Fatal(err)
		}
		jwk, err := pki.PrivateJWK(kid, tt.alg, private)
		if err != nil {
			t.Fatal(err)
		}
		jwk = fmt.Appendf(bytes.TrimRight(jwk, "}\n"), ", %s}", tt.fields) // the last field with a name takes precedence
		if _, err := ParseSigningKey(jwk); !strings.Contains(fmt.Sprint(err), tt.want) {
			t.Errorf("%s: ParseSigningKey = %v, want %s", tt.name, err, tt.want)
		}
	}
}
