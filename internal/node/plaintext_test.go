package node

import (
	"bytes"
	"crypto/x509"
	"encoding/base64"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/node/prepare"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// Client secrets, generated or imported, are stored only as hashes, and private keys
// are sealed.
func TestLogAndStateContainNoPlaintextSecrets(t *testing.T) {
	t.Parallel()
	c := newTrio(t, "n1")
	c.must(tenantNamed("acme"))
	generated := c.must(clientNamed("acme", "web")).Secret
	imported := "chosen-by-people-elsewhere"
	withSecret := clientNamed("acme", "api")
	withSecret.Secret = &imported
	c.must(withSecret)
	c.must(&mutation.Request{Op: mutation.OpKeyRotate, Tenant: "acme", Alg: "EdDSA"})

	n := c.leader()
	var places [][]byte
	for d := range n.Image().Scan("") {
		places = append(places, d.Bytes)
	}
	last, err := n.logs.LastIndex()
	if err != nil {
		t.Fatal(err)
	}
	for i := uint64(1); i <= last; i++ {
		var e raft.Log
		if err := n.logs.GetLog(i, &e); err != nil {
			t.Fatal(err)
		}
		places = append(places, e.Data)
	}
	if len(generated) < 40 {
		t.Fatalf("the generated secret is %q", generated)
	}
	for _, secret := range []string{generated, imported} {
		for _, b := range places {
			if bytes.Contains(b, []byte(secret)) {
				t.Errorf("the secret %q is in clear in %.80q", secret, b)
			}
		}
	}
	for client, secret := range map[string]string{"web": generated, "api": imported} {
		doc, err := store.Stored[store.Client](n.Image().Get(store.ClientPath("acme", client)))
		require.NoError(t, err, "client %s", client)
		require.Len(t, doc.Secrets, 1, "client %s", client)
		assert.True(t, pki.VerifySecret(doc.Secrets[0].Hash, secret), "the secret of %s matches its hash", client)
	}
	ks, err := store.Stored[store.Keyset](n.Image().Get(store.KeysetPath("acme")))
	if err != nil {
		t.Fatal(err)
	}
	for _, k := range ks.Keys {
		stored, err := base64.RawURLEncoding.DecodeString(k.PrivateKey.Ciphertext)
		if err != nil {
			t.Fatal(err)
		}
		private, err := n.Keys.Ring().Open(*k.PrivateKey, prepare.SigningKeyLabel("acme", k.KID, k.Alg)...)
		if err != nil {
			t.Errorf("key %s does not open: %v", k.KID, err)
		}
		if _, err := x509.ParsePKCS8PrivateKey(private); err != nil {
			t.Errorf("what key %s opens to: %v", k.KID, err)
		}
		if _, err := x509.ParsePKCS8PrivateKey(stored); err == nil || bytes.Contains(stored, private) {
			t.Errorf("the private part of key %s is not sealed", k.KID)
		}
	}
}
