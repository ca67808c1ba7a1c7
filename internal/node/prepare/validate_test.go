package prepare

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// authority is a test CA.
type authority struct {
	key  *ecdsa.PrivateKey
	cert *x509.Certificate // nil: the certificates are self-signed
}

// certify returns a certificate of about size bytes.
func (a authority) certify(t *testing.T, name string, key *ecdsa.PrivateKey, size int) *x509.Certificate {
	t.Helper()
	template := &x509.Certificate{SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: name}, DNSNames: []string{strings.Repeat("x", size)}}
	parent := a.cert
	if parent == nil {
		parent = template
	}
	der, err := x509.CreateCertificate(rand.Reader, template, parent, key.Public(), a.key)
	if err != nil {
		t.Fatal(err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	return cert
}

func newKey(t *testing.T) *ecdsa.PrivateKey {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return key
}

// newChain returns a chain of CAs, starting with the root.
func newChain(t *testing.T, length, size int) (chain []authority) {
	t.Helper()
	last := authority{key: newKey(t)}
	for i := range length {
		next := authority{key: newKey(t)}
		if i == 0 {
			next.key = last.key
		}
		next.cert = last.certify(t, fmt.Sprint("ca ", i), next.key, size)
		last = next
		chain = append(chain, next)
	}
	return chain
}

// imported parses a PEM file that contains the certificates followed by the key.
func imported(t *testing.T, key *ecdsa.PrivateKey, certificates ...*x509.Certificate) *mutation.ImportedKey {
	t.Helper()
	var file bytes.Buffer
	for _, c := range certificates {
		if err := pem.Encode(&file, &pem.Block{Type: "CERTIFICATE", Bytes: c.Raw}); err != nil {
			t.Fatal(err)
		}
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	if err := pem.Encode(&file, &pem.Block{Type: "PRIVATE KEY", Bytes: der}); err != nil {
		t.Fatal(err)
	}
	keys, err := pki.ReadSigningKeys(file.Bytes(), "")
	if err != nil {
		t.Fatal(err)
	}
	keys[0].State = store.KeyActive
	return &keys[0]
}

func (w *world) keyset(slug string) *store.Keyset {
	w.t.Helper()
	ks, err := store.Stored[store.Keyset](w.img.Get(store.KeysetPath(slug)))
	if err != nil {
		w.t.Fatal(err)
	}
	return ks
}

func TestKeyImportOrdersTheChainLeafFirst(t *testing.T) {
	chain := newChain(t, 3, 10)
	key := newKey(t)
	own := chain[2].certify(t, "own", key, 10)
	unrelated := newChain(t, 1, 10)[0].cert
	for name, c := range map[string]struct {
		file []*x509.Certificate
		want []*x509.Certificate
		note string
	}{
		"in order":                   {[]*x509.Certificate{own, chain[2].cert, chain[1].cert, chain[0].cert}, []*x509.Certificate{own, chain[2].cert, chain[1].cert, chain[0].cert}, ""},
		"root first":                 {[]*x509.Certificate{chain[0].cert, chain[1].cert, chain[2].cert, own}, []*x509.Certificate{own, chain[2].cert, chain[1].cert, chain[0].cert}, ""},
		"one is missing":             {[]*x509.Certificate{chain[0].cert, chain[2].cert, own}, []*x509.Certificate{own, chain[2].cert}, "1 of 3 certificates"},
		"an unrelated certificate":   {[]*x509.Certificate{unrelated, own}, []*x509.Certificate{own}, "1 of 2 certificates"},
		"no certificate for the key": {[]*x509.Certificate{unrelated, chain[0].cert}, nil, "2 of 2 certificates"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.do(&mutation.Request{Op: mutation.OpTenantCreate, Tenant: "acme", Name: "acme", Patch: []byte(`{"key_policy": {"alg": "ES256"}}`)})
			answer := w.do(&mutation.Request{Op: mutation.OpKeyImport, Tenant: "acme", Key: imported(t, key, c.file...)})
			var want []string
			for _, cert := range c.want {
				want = append(want, base64.StdEncoding.EncodeToString(cert.Raw))
			}
			if got := w.keyset("acme").Keys[0].X5C; !slices.Equal(got, want) {
				t.Errorf("%d certificates, want %d: %s", len(got), len(want), got)
			}
			if c.note == "" {
				assert.Empty(t, answer.Note)
			} else {
				assert.Contains(t, answer.Note, c.note)
			}
			path := store.JWKSPath("acme")
			if _, err := store.DecodeDoc(path, w.img.Get(path).Bytes); err != nil {
				t.Errorf("relying parties cannot read the keys: %v", err)
			}
		})
	}
}

// An earlier version stored every certificate in the imported file, even unrelated
// ones.
func TestKeyRotationDropsUnrelatedCertificates(t *testing.T) {
	w := newWorld(t)
	w.do(&mutation.Request{Op: mutation.OpTenantCreate, Tenant: "acme", Name: "acme"})
	w.do(&mutation.Request{Op: mutation.OpKeyRotate, Tenant: "acme"})
	ks := w.keyset("acme")
	ks.Keys[0].X5C = []string{base64.StdEncoding.EncodeToString(newChain(t, 1, 10)[0].cert.Raw)}
	tx := w.img.Begin()
	doc, err := store.NewDoc(store.KeysetPath("acme"), store.Encode(ks))
	if err == nil {
		err = tx.Keys("acme").Upsert(doc)
	}
	if err != nil {
		t.Fatal(err)
	}
	w.img, _ = tx.Freeze(w.img.Index+1, 1)

	w.do(&mutation.Request{Op: mutation.OpKeyRotate, Tenant: "acme", Name: "again"})
	for _, k := range w.keyset("acme").Keys {
		if len(k.X5C) > 0 {
			t.Errorf("key %s still has a certificate of another key", k.KID)
		}
	}
}

// Imports must not fill a keyset so far that the tenant can no longer rotate keys.
func TestKeyImportLeavesRoomForRotations(t *testing.T) {
	w := newWorld(t)
	w.do(&mutation.Request{Op: mutation.OpTenantCreate, Tenant: "acme", Name: "acme"})
	chain := newChain(t, 7, 1000)
	file := []*x509.Certificate{nil}
	for _, a := range chain {
		file = append(file, a.cert)
	}

	var err error
	for i := 0; err == nil; i++ {
		if i == 32 {
			t.Fatal("no import was refused")
		}
		key := newKey(t)
		file[0] = chain[len(chain)-1].certify(t, fmt.Sprint("key ", i), key, 1000)
		var c *Completion
		c, err = w.begin(&mutation.Request{Op: mutation.OpKeyImport, Tenant: "acme", Name: fmt.Sprint(i), Key: imported(t, key, file...)}).Complete(w.img, w.now)
		if err == nil {
			w.apply(c)
		}
	}
	var refusal *store.Error
	require.ErrorAs(t, err, &refusal)
	require.Equal(t, store.CodeInvalid, refusal.Code)
	require.Contains(t, refusal.Fields[0].Message, "without their certificates")

	for i := range 12 {
		w.do(&mutation.Request{Op: mutation.OpKeyRotate, Tenant: "acme", Name: fmt.Sprint(i)})
	}
	path := store.KeysetPath("acme")
	if _, err := store.DecodeDoc(path, w.img.Get(path).Bytes); err != nil {
		t.Errorf("other versions cannot read the keyset: %v", err)
	}
}

func TestKeyImportRejectsAnOversizedChain(t *testing.T) {
	w := newWorld(t)
	w.do(&mutation.Request{Op: mutation.OpTenantCreate, Tenant: "acme", Name: "acme"})
	key := newKey(t)
	chain := newChain(t, 1, 14<<10)
	_, err := w.begin(&mutation.Request{Op: mutation.OpKeyImport, Tenant: "acme", Key: imported(t, key, chain[0].cert, chain[0].certify(t, "own", key, 10))}).Complete(w.img, w.now)
	if !errors.Is(err, store.ErrInvalid) {
		t.Errorf("%v, want a refusal", err)
	}
}

func TestNumberOfDocumentsIsLimited(t *testing.T) {
	w := newWorld(t)
	w.do(&mutation.Request{Op: mutation.OpTenantCreate, Tenant: "acme", Name: "acme"})
	n := w.img.Counts()
	full := 3*n.Tenants + n.Scopes
	docs := []mutation.StageDoc{{Path: store.TenantPath("acme"), Bytes: []byte("{}")}}
	if err := checkCount(w.img, docs, full-1); err != nil {
		t.Errorf("a change: %v", err)
	}
	docs = append(docs, mutation.StageDoc{Path: store.ClientPath("acme", "web"), Bytes: []byte("{}")})
	if err := checkCount(w.img, docs, full+1); err != nil {
		t.Errorf("the last one that has room: %v", err)
	}
	if err := checkCount(w.img, docs, full); !errors.Is(err, store.ErrRefused) {
		t.Errorf("one too many: %v, want a refusal", err)
	}
}

// The revisions that the applier adds can take a stored document beyond the size that ValidateStaged allows.
func TestAcceptRefusesALookalikeInAFullDocument(t *testing.T) {
	path := store.ClientPath("acme", "web")
	document := func(field string) []byte {
		const format = `{"tenant": "acme", "client_id": "web", "jwks": {%q: {"ciphertext": "x", "enc": "x", "key_id": %q, "nonce": "x"}}}`
		padding := store.MaxDocument - len(fmt.Sprintf(format, field, ""))
		return fmt.Appendf(nil, format, field, strings.Repeat("k", padding))
	}
	tx := store.NewImage().Begin()
	tx.LoadDoc(&store.Doc{Path: path, Bytes: document("extra"), Head: &store.ClientHead{}})
	img, _ := tx.Freeze(1, 1)

	for field, want := range map[string]error{"other": nil, "private_key": store.ErrInvalid} {
		if err := ValidateStaged(img, []mutation.StageDoc{{Path: path, Bytes: document(field)}}); !errors.Is(err, want) {
			t.Errorf("Accept(%s) = %v, want %v", field, err, want)
		}
	}
}
