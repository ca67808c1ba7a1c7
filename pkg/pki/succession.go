package pki

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"fmt"
	"slices"
	"time"
)

// A CA is rotated in three steps:
//
//  1. Members start trusting both CAs.
//  2. The new CA starts signing, and members renew their certificates.
//  3. The old CA is removed.
//
// A bundle is the concatenated PEM certificates of all trusted CAs, oldest first. It changes in
// steps 1 and 3.

// Bundle concatenates CA certificates into a bundle. Empty arguments are ignored.
func Bundle(certsPEM ...[]byte) []byte { return bytes.Join(certsPEM, nil) }

// Share reports whether two bundles have a CA in common.
func Share(a, b []byte) bool {
	one, _ := parseBundle(a) // an invalid bundle is treated as empty
	other, _ := parseBundle(b)
	return slices.ContainsFunc(one, func(ca *x509.Certificate) bool { return slices.ContainsFunc(other, ca.Equal) })
}

// Trusts reports whether a CA in bundle signed cert.
func Trusts(bundle []byte, cert *x509.Certificate) bool {
	cas, _ := parseBundle(bundle) // an invalid bundle is treated as empty
	return slices.ContainsFunc(cas, func(ca *x509.Certificate) bool { return cert.CheckSignatureFrom(ca) == nil })
}

// AuthorityID returns the ID of a CA, which is the SHA-256 of its certificate as 64 hex digits. It
// returns "" if certPEM is not a certificate.
func AuthorityID(certPEM []byte) string {
	cert, err := parseCertPEM(certPEM)
	if err != nil {
		return ""
	}
	return fmt.Sprintf("%x", sha256.Sum256(cert.Raw))
}

// BundleID returns the id of a bundle: the SHA-256 of its bytes as 64 hex digits.
func BundleID(bundle []byte) string { return fmt.Sprintf("%x", sha256.Sum256(bundle)) }

// ID returns the [AuthorityID] of the CA.
func (a *Authority) ID() string { return AuthorityID(a.CertPEM()) }

// Introduce cross-signs the cluster's next CA and returns the certificate in PEM. With that
// certificate, a client that trusts only this CA can verify certificates issued by the next CA.
func (a *Authority) Introduce(next *Authority, now time.Time) ([]byte, error) {
	if next.id != a.id {
		return nil, fmt.Errorf("the CA of cluster %s cannot cross-sign a CA of cluster %s", a.id, next.id)
	}

	end := next.cert.NotAfter
	if a.cert.NotAfter.Before(end) {
		end = a.cert.NotAfter
	}
	template := &x509.Certificate{
		SerialNumber:          newSerial(),
		Subject:               next.cert.Subject,
		URIs:                  next.cert.URIs,
		NotBefore:             now.Add(-clockSkew),
		NotAfter:              end,
		KeyUsage:              x509.KeyUsageCertSign,
		BasicConstraintsValid: true,
		IsCA:                  true,
		MaxPathLenZero:        true,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, a.cert, next.key.Public(), a.key)
	if err != nil {
		return nil, fmt.Errorf("cross-sign the next CA: %w", err)
	}
	return certPEM(der), nil
}

// maxBundle is the maximum number of certificates in a bundle: the current CA, plus the next or the
// previous CA during a rotation.
const maxBundle = 2

// parseBundle parses a bundle. It accepts only the output of Bundle.
func parseBundle(b []byte) (cas []*x509.Certificate, err error) {
	for len(cas) == 0 || len(b) > 0 {
		ca, rest, err := cutCertificate(b)
		if err != nil {
			return nil, err
		}

		cas, b = append(cas, ca), rest
		if len(cas) > maxBundle {
			return nil, fmt.Errorf("the CA bundle contains more than %d certificates", maxBundle)
		}
	}
	return cas, nil
}
