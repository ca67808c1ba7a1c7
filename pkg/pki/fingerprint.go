package pki

import (
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/pkg/store"
)

const fingerprintPrefix = "sha256:"

// FormatFingerprint returns a CA's [Fingerprint] as "sha256:" and 64 hex digits.
func FormatFingerprint(f [32]byte) string { return fingerprintPrefix + hex.EncodeToString(f[:]) }

// FormatFingerprints returns the formatted fingerprints of CA certificates in PEM. It skips empty
// strings.
func FormatFingerprints(certsPEM ...string) (formatted []string) {
	for _, certPEM := range certsPEM {
		if f, err := Fingerprint([]byte(certPEM)); err == nil {
			formatted = append(formatted, FormatFingerprint(f))
		}
	}
	return formatted
}

// ParseFingerprint is the inverse of [FormatFingerprint]. It also accepts uppercase digits, colons
// between them, and a missing prefix. The error is a [*store.Error] with CodeInvalid.
func ParseFingerprint(s string) ([32]byte, error) {
	digits := strings.TrimPrefix(strings.ToLower(strings.TrimSpace(s)), fingerprintPrefix)
	b, err := hex.DecodeString(strings.ReplaceAll(digits, ":", ""))
	if err != nil || len(b) != sha256.Size {
		return [32]byte{}, store.Errorf(store.CodeInvalid, "invalid CA fingerprint %.100q: must be sha256: followed by 64 hex digits", s).
			WithHint("an admin can print it with: cpctl trust get NAME")
	}
	return [32]byte(b), nil
}

// FingerprintTLS is like [NewcomerTLS], but accepts a node of any of several CAs. The handshake
// stores the fingerprint of the CA that authenticated the node in matched.
func FingerprintTLS(fingerprints [][32]byte, alpn string, matched *[32]byte) *tls.Config {
	config := NewcomerTLS([32]byte{}, alpn)
	config.VerifyConnection = func(state tls.ConnectionState) error {
		var err error = denied("the server did not present a CA with the given fingerprint").
			WithHint("check the server address and --ca-fingerprint; no JWT was sent\nif the CA has been rotated, an admin can print the new fingerprint with: cpctl trust get NAME")
		for _, fingerprint := range fingerprints {
			isCA := func(cert *x509.Certificate) bool { return sha256.Sum256(cert.Raw) == fingerprint }
			if !slices.ContainsFunc(state.PeerCertificates, isCA) {
				continue
			}
			if err = NewcomerTLS(fingerprint, alpn).VerifyConnection(state); err == nil {
				*matched = fingerprint
				return nil
			}
		}
		return err
	}
	return config
}
