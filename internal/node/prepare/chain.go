package prepare

import (
	"bytes"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"

	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// chainOf orders a key's certificates as RFC 7517 section 4.7 requires: the key's own first, and each
// signed by the next. It drops unrelated ones. public is a JWK, and certificates are base64 DER.
func chainOf(public json.RawMessage, certificates []string) (chain []string) {
	if len(certificates) == 0 {
		return nil
	}
	thumbprint, err := store.Thumbprint(public)
	if err != nil {
		return nil
	}

	parsed := make([]*x509.Certificate, len(certificates)) // nil if invalid or already in the chain
	for i, c := range certificates {
		der, err := base64.StdEncoding.DecodeString(c)
		if err == nil {
			parsed[i], _ = x509.ParseCertificate(der) // nil after an error
		}
	}

	var last *x509.Certificate
	follows := func(c *x509.Certificate) bool {
		if last == nil {
			return certifiesKey(c, thumbprint)
		}
		return certifies(c, last)
	}
	for i := 0; i < len(parsed); i++ {
		if parsed[i] == nil || !follows(parsed[i]) {
			continue
		}
		chain = append(chain, certificates[i])
		last, parsed[i] = parsed[i], nil
		i = -1 // restart, because the issuer may come earlier in the list
	}
	return chain
}

// certifiesKey reports whether c contains the public key with the given thumbprint.
func certifiesKey(c *x509.Certificate, thumbprint string) bool {
	public := pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: c.RawSubjectPublicKeyInfo})
	keys, err := pki.ReadSigningKeys(public, "")
	return err == nil && keys[0].KID == thumbprint
}

// certifies reports whether issuer signed c. It accepts signatures with old algorithms that Go no
// longer verifies.
func certifies(issuer, c *x509.Certificate) bool {
	if !bytes.Equal(issuer.RawSubject, c.RawIssuer) {
		return false
	}
	err := issuer.CheckSignature(c.SignatureAlgorithm, c.RawTBSCertificate, c.Signature)
	_, old := err.(x509.InsecureAlgorithmError)
	return err == nil || old
}
