//go:build integration

package manifests

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"math/big"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/test/live"
)

// After a key import, a token signed by the previous server verifies against every
// node's JWKS. The test signs and verifies with the standard library only.
func TestImportedKeyVerifiesOldTokens(t *testing.T) {
	t.Parallel()

	// 1. Sign a token with the previous server's key.
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	encode := base64.RawURLEncoding.EncodeToString
	signed := encode([]byte(`{"alg":"ES256","kid":"before"}`)) + "." + encode([]byte(`{"sub":"ana"}`))
	sum := sha256.Sum256([]byte(signed))
	r, s, err := ecdsa.Sign(rand.Reader, key, sum[:])
	if err != nil {
		t.Fatal(err)
	}
	token := signed + "." + encode(append(r.FillBytes(make([]byte, 32)), s.FillBytes(make([]byte, 32))...))
	der, err := x509.MarshalPKIXPublicKey(&key.PublicKey)
	if err != nil {
		t.Fatal(err)
	}

	// 2. Import the public key.
	c := live.Found(t, 3)
	file := filepath.Join(c.Dir, "old.pem")
	if err := os.WriteFile(file, pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der}), 0o600); err != nil {
		t.Fatal(err)
	}
	c.Must(c.Servers(0), "tenant", "create", "acme")
	c.Must(c.Servers(1), "key", "import", file, "-t", "acme", "--kid", "before", "--verify-until", "1d")
	c.Settled()

	// 3. Verify the token with each node's JWKS.
	for _, n := range c.Nodes {
		set, err := os.ReadFile(filepath.Join(n.Data(), "keys", "acme", "jwks.json"))
		if err != nil {
			t.Fatal(err)
		}
		if !verifies(t, token, set) {
			t.Errorf("node %s publishes\n%s\nwhich does not verify the token", n.Name, set)
		}
	}
}

// verifies reports whether an ES256 token verifies with the key that its kid selects
// from set.
func verifies(t *testing.T, token string, set []byte) bool {
	t.Helper()
	var keys struct {
		Keys []struct{ Kid, Crv, X, Y string }
	}
	if err := json.Unmarshal(set, &keys); err != nil {
		t.Fatal(err)
	}
	part := strings.Split(token, ".")
	decode := func(s string) []byte {
		b, err := base64.RawURLEncoding.DecodeString(s)
		if err != nil {
			t.Fatal(err)
		}
		return b
	}
	var head struct{ Kid string }
	if err := json.Unmarshal(decode(part[0]), &head); err != nil {
		t.Fatal(err)
	}

	for _, k := range keys.Keys {
		if k.Kid != head.Kid {
			continue
		}
		number := func(b []byte) *big.Int { return new(big.Int).SetBytes(b) }
		public, err := ecdsa.ParseUncompressedPublicKey(elliptic.P256(), slices.Concat([]byte{4}, decode(k.X), decode(k.Y)))
		if err != nil {
			t.Fatal(err)
		}
		sum := sha256.Sum256([]byte(part[0] + "." + part[1]))
		signature := decode(part[2])
		return ecdsa.Verify(public, sum[:], number(signature[:32]), number(signature[32:]))
	}
	return false
}
