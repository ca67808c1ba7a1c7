package keys

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/cmd/internal/clitest"
	"github.com/cpctl/cpctl/pkg/pki"
)

func pemBlock(kind string, der []byte) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
}

// newPEMKey returns the PEM blocks of a new key.
func newPEMKey(t *testing.T) (private, public, certificate string) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	privateDER, err := x509.MarshalECPrivateKey(key)
	require.NoError(t, err)
	publicDER, err := x509.MarshalPKIXPublicKey(key.Public())
	require.NoError(t, err)
	certificateDER, err := x509.CreateCertificate(rand.Reader, new(x509.Certificate), new(x509.Certificate), key.Public(), key)
	require.NoError(t, err)
	return pemBlock("EC PRIVATE KEY", privateDER), pemBlock("PUBLIC KEY", publicDER), pemBlock("CERTIFICATE", certificateDER)
}

func TestImportReadsCommonPEMFiles(t *testing.T) {
	private, public, certificate := newPEMKey(t)
	_, otherPublic, otherCertificate := newPEMKey(t)
	parameters := pemBlock("EC PARAMETERS", []byte("\x06\x08\x2a\x86\x48\xce\x3d\x03\x01\x07")) // the OID of P-256
	want, err := pki.ReadSigningKeys([]byte(public), "")
	require.NoError(t, err)

	for name, c := range map[string]struct {
		file         string
		private      bool
		certificates int
		refusal      string
	}{
		"lone certificate":                 {file: certificate, certificates: 1},
		"key after its parameters":         {file: parameters + private, private: true},
		"key before its public part":       {file: private + public, private: true},
		"key after its public part":        {file: public + private, private: true},
		"key after its certificate":        {file: certificate + private, private: true, certificates: 1},
		"key, public part and certificate": {file: public + certificate + private, private: true, certificates: 1},

		"two keys":            {file: private + otherPublic + public, refusal: "contains 2 keys"},
		"two certificates":    {file: certificate + otherCertificate, refusal: "only certificates"},
		"damaged certificate": {file: pemBlock("CERTIFICATE", []byte("x")), refusal: "damaged PEM block"},
		"empty certificate":   {file: pemBlock("CERTIFICATE", []byte("\x30\x00")), refusal: "cannot parse the certificate"},
		"two joined keys":     {file: "\ufeff" + public + "\ufeff" + otherPublic, refusal: "contains 2 keys"},
		"only parameters":     {file: parameters, refusal: "no key found"},

		"key without its end, and a CA":   {file: private[:80] + "\n" + otherCertificate, refusal: "damaged PEM block"},
		"key without its start, and a CA": {file: private[80:] + otherCertificate, refusal: "damaged PEM block"},
		"cut certificate, and a CA":       {file: certificate[:80] + "\n" + otherCertificate, refusal: "damaged PEM block"},
	} {
		t.Run(name, func(t *testing.T) {
			w := clitest.NewWorld()
			w.Stdin = c.file
			r := w.Run("key", "import", "-", "-t", "acme", "--kid", "old")
			if c.refusal != "" {
				assert.Equal(t, 2, r.Code)
				assert.Contains(t, r.Err, c.refusal)
				assert.Empty(t, w.Requests)
				return
			}
			require.Len(t, w.Requests, 1, r.Err)
			got := w.Requests[0].Key
			assert.Equal(t, string(want[0].Public), string(got.Public))
			assert.Equal(t, c.private, got.Private != nil, "the key is private")
			assert.Len(t, got.X5C, c.certificates)
		})
	}
}
