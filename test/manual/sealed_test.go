//go:build integration

package manual_test

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/reader"
)

// These helpers follow docs/servers/files.md as an authorization server in another language
// would, without calling cpctl's code.

// signingKey decrypts a tenant's active private key.
func signingKey(t *testing.T, dir, tenant string) (public map[string]string, private any) {
	t.Helper()
	file, err := os.ReadFile(filepath.Join(dir, "cluster.key"))
	if err != nil {
		t.Fatal(err)
	}
	secrets := map[string]string{} // by key ID; there are two during a rekey
	for line := range strings.Lines(string(file)) {
		part := strings.Split(strings.TrimSpace(line), ":")
		if len(part) != 3 || part[0] != "cpctl-cluster-key-1" {
			t.Fatalf("a line of cluster.key has %d parts", len(part))
		}
		secrets[part[2]] = part[1]
	}
	var keyset struct {
		Keys []struct {
			KID, Alg, State string
			PublicJWK       map[string]string `json:"public_jwk"`
			PrivateKey      struct {
				Enc, Nonce, Ciphertext string
				KeyID                  string `json:"key_id"`
			} `json:"private_key"`
		}
	}
	readJSON(t, filepath.Join(dir, "data", "keys", tenant, "keyset.json"), &keyset)
	key := keyset.Keys[0]
	require.Equal(t, "active", key.State)
	require.Equal(t, "A256GCM", key.PrivateKey.Enc)
	require.NotEmpty(t, secrets[key.PrivateKey.KeyID], "the cluster key with ID %s", key.PrivateKey.KeyID)
	const info = "cpctl cluster key seal 1"
	derived, err := hkdf.Key(sha256.New, decode(t, secrets[key.PrivateKey.KeyID]), nil, info, 32)
	if err != nil {
		t.Fatal(err)
	}
	block, err := aes.NewCipher(derived)
	if err != nil {
		t.Fatal(err)
	}
	gcm, err := cipher.NewGCM(block)
	if err != nil {
		t.Fatal(err)
	}
	var bound []byte
	for _, s := range []string{info, key.PrivateKey.KeyID, "cpctl signing key", tenant, key.KID, key.Alg} {
		bound = append(binary.BigEndian.AppendUint32(bound, uint32(len(s))), s...)
	}
	der, err := gcm.Open(nil, decode(t, key.PrivateKey.Nonce), decode(t, key.PrivateKey.Ciphertext), bound)
	if err != nil {
		t.Fatal(err)
	}
	if private, err = x509.ParsePKCS8PrivateKey(der); err != nil {
		t.Fatal(err)
	}
	return key.PublicJWK, private
}

// wantKeyPair checks that the decrypted private key matches the published public key.
func wantKeyPair(t *testing.T, dir, tenant string) {
	t.Helper()
	public, private := signingKey(t, dir, tenant)
	key, ok := private.(*rsa.PrivateKey)
	if !ok || public["alg"] != "RS256" {
		t.Fatalf("a %T for %s", private, public["alg"])
	}
	if n := base64.RawURLEncoding.EncodeToString(key.N.Bytes()); n != public["n"] {
		t.Error("the private key is another than the public one")
	}
}

// wantSecret checks a client secret as a token endpoint does.
func wantSecret(t *testing.T, client, secret string) {
	t.Helper()
	var c struct{ Secrets []struct{ Hash string } }
	readJSON(t, client, &c)
	if len(c.Secrets) != 1 {
		t.Fatalf("%d secrets", len(c.Secrets))
	}
	part := strings.Split(c.Secrets[0].Hash, "$")
	if len(part) != 3 || part[0] != "sha256" {
		t.Fatalf("the hash is %q", c.Secrets[0].Hash)
	}
	digest := sha256.Sum256(append(decode(t, part[1]), secret...))
	if base64.RawURLEncoding.EncodeToString(digest[:]) != part[2] {
		t.Error("the secret that was shown is not the one of the hash")
	}
}

// wantClient checks client authentication for a client of acme, with valid and invalid
// secrets.
func wantClient(t *testing.T, dir, id, secret string) {
	t.Helper()
	files, err := reader.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	// Some OAuth libraries encode "_", which every generated secret contains.
	encoded := strings.ReplaceAll(secret, "_", "%5F")
	for try, valid := range map[string]bool{secret: true, encoded: true, "another": false, "%zz": false} {
		r := httptest.NewRequest("POST", "/token", nil)
		r.SetBasicAuth(id, try)
		client, ttl, err := authenticate(reader.NewCache(files), "acme", r)
		if good := err == nil && client.ClientID == id && ttl > 0; good != valid {
			t.Errorf("with the secret %q: %+v, %v, %v", try, client, ttl, err)
		}
	}
}

// wantLogin checks authorization requests for the client that the README creates.
func wantLogin(t *testing.T, dir string) {
	t.Helper()
	files, err := reader.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	cache := reader.NewCache(files)
	for _, c := range []struct {
		change         string // parameter to override in a valid request
		good, redirect bool
	}{
		{"", true, true},
		{"client_id=nobody", false, false},
		{"redirect_uri=https://app.acme.example/cb/", false, false},
		{"response_type=token", false, true},
		{"code_challenge=", false, true},
		{"code_challenge_method=plain", false, true},
		{"scope=openid nothing", false, true},
	} {
		request := url.Values{"client_id": {"web"}, "redirect_uri": {"https://app.acme.example/cb"}, "response_type": {"code"},
			"code_challenge": {"E9Melhoa2OwvFrEMTJguCHaoeK1t8URWbuGJSstw-cM"}, "code_challenge_method": {"S256"}}
		if name, value, ok := strings.Cut(c.change, "="); ok {
			request.Set(name, value)
		}
		client, redirect, err := authorize(cache, "acme", request)
		if c.good {
			assert.NoError(t, err, "with %q", c.change)
			assert.NotNil(t, client, "the client, with %q", c.change)
		} else {
			assert.Error(t, err, "with %q", c.change)
			assert.Nil(t, client, "the client, with %q", c.change)
		}
		assert.Equal(t, c.redirect, redirect, "redirect, with %q", c.change)
	}
}

func decode(t *testing.T, s string) []byte {
	t.Helper()
	b, err := base64.RawURLEncoding.DecodeString(s)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func readJSON(t *testing.T, path string, v any) {
	t.Helper()
	b, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(b, v)
	}
	if err != nil {
		t.Fatalf("%s: %v", path, err)
	}
}

func TestDocumentedCodeDecryptsASettingsSecret(t *testing.T) {
	key, err := pki.NewClusterKey()
	if err != nil {
		t.Fatal(err)
	}
	sealed, err := key.Seal([]byte("hunter2"), "cpctl setting", "acme", "", "smtp", "password")
	if err != nil {
		t.Fatal(err)
	}
	value, err := json.Marshal(sealed)
	if err != nil {
		t.Fatal(err)
	}
	tenant := &reader.Tenant{Slug: "acme", Raw: json.RawMessage(`{"settings":{"smtp":{"user":"me","password":{"sealed":` + string(value) + `}}}}`)}
	got := map[string]string{}
	err = openSettings(tenant, key.Encode(), func(path []string, secret []byte) { got[strings.Join(path, ".")] = string(secret) })
	assert.NoError(t, err)
	assert.Equal(t, map[string]string{"smtp.password": "hunter2"}, got)
}

// TestDocumentedCodeReadsANodesFiles runs the manual's Go code, and follows its description of the file format.
func TestDocumentedCodeReadsANodesFiles(t *testing.T) {
	t.Parallel()
	w := open(t)
	w.serve()
	w.must(
		"cpctl tenant create acme --issuer https://id.acme.example",
		"cpctl key rotate -t acme",
		"cpctl scope create orders:read -t acme",
		"cpctl client create web -t acme --public --redirect-uri https://app.acme.example/cb",
		"cpctl client update web -t acme --add scopes=orders:read",
		"cpctl client create batch -t acme --grant-type client_credentials --scope orders:read --secret-out batch.secret",
	)
	saved, err := os.ReadFile(filepath.Join(w.home, "work", "batch.secret"))
	if err != nil {
		t.Fatal(err)
	}
	dir, secret := dataDir(w.home), strings.TrimSpace(string(saved))
	wantSecret(t, filepath.Join(dir, "data", "tenants", "acme", "clients", "batch.json"), secret)
	wantKeyPair(t, dir, "acme")
	wantClient(t, dir, "batch", secret)
	wantLogin(t, dir)
}
