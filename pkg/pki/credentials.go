package pki

import (
	"bytes"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"time"
)

// Check verifies that the key matches the certificate and that one of the CAs signed the
// certificate. It ignores expiry. It returns the certificate's identity, or an error together with
// the conventional name of the invalid file: node.key, node.crt or ca.crt.
func (c Credentials) Check() (id Identity, file string, err error) {
	cas, err := parseBundle(c.CAPEM)
	if err != nil {
		return id, "ca.crt", err
	}

	for _, ca := range cas {
		if err := ca.CheckSignatureFrom(ca); err != nil {
			return id, "ca.crt", err
		}
	}

	own, rest, err := cutCertificate(c.CertPEM)
	if err == nil && len(rest) > 0 {
		err = errNotAsWritten
	}
	if err != nil {
		return id, "node.crt", err
	}
	if !slices.ContainsFunc(cas, func(ca *x509.Certificate) bool { return own.CheckSignatureFrom(ca) == nil }) {
		return id, "node.crt", errors.New("the certificate was not signed by a CA in ca.crt")
	}

	id, err = IdentityOf(own)
	if err != nil {
		return id, "node.crt", err
	}

	pair, err := tls.X509KeyPair(c.CertPEM, c.KeyPEM)
	if err != nil {
		return id, "node.key", fmt.Errorf("the key does not match the certificate in node.crt: %w", err)
	}

	// The key file also embeds the public key. The parser ignores it, so re-encode to detect damage.
	if signer, ok := pair.PrivateKey.(crypto.Signer); ok {
		if b, err := EncodeKeyPEM(signer); err != nil || !bytes.Equal(b, c.KeyPEM) {
			return id, "node.key", errNotAsWritten
		}
	}
	return id, "", nil
}

// Identity returns the identity in the certificate without verifying it.
func (c Credentials) Identity() (Identity, error) {
	cert, err := parseCertPEM(c.CertPEM)
	if err != nil {
		return Identity{}, denied("local certificate: %v", err)
	}
	return IdentityOf(cert)
}

// Term returns when the certificate was issued and when it expires. The issue time excludes the
// backdating that [Authority.Sign] applies.
func (c Credentials) Term() (issued, ends time.Time, err error) {
	cert, err := parseCertPEM(c.CertPEM)
	if err != nil {
		return issued, ends, denied("local certificate: %v", err)
	}
	return cert.NotBefore.Add(clockSkew), cert.NotAfter, nil
}

// Leaf returns the parsed certificate without verifying it.
func (c Credentials) Leaf() (*x509.Certificate, error) { return parseCertPEM(c.CertPEM) }

// SignedBy reports whether a CA in caPEM signed the certificate.
func (c Credentials) SignedBy(caPEM []byte) bool {
	own, err := parseCertPEM(c.CertPEM)
	return err == nil && Trusts(caPEM, own)
}

var errNotAsWritten = errors.New("the PEM data was modified or damaged")

// cutCertificate parses the first PEM certificate in b and returns the remaining bytes. It accepts
// only the canonical PEM encoding.
func cutCertificate(b []byte) (cert *x509.Certificate, rest []byte, err error) {
	block, rest := pem.Decode(b)
	if block == nil || block.Type != "CERTIFICATE" {
		return nil, nil, errors.New("no PEM certificate found")
	}
	if !bytes.Equal(b[:len(b)-len(rest)], pem.EncodeToMemory(block)) {
		return nil, nil, errNotAsWritten
	}
	cert, err = x509.ParseCertificate(block.Bytes)
	return cert, rest, err
}
