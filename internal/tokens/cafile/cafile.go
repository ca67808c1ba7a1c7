// Package cafile checks the file of CAs that SSL_CERT_FILE names. Package x509 ignores an unusable file
// without an error, so a server would otherwise report only that it does not trust its peers.
package cafile

import (
	"crypto/x509"
	"fmt"
	"os"
)

// Check returns an error if SSL_CERT_FILE is set, but package x509 would ignore the file.
func Check() error {
	if err := checkFile(os.Getenv("SSL_CERT_FILE")); err != nil {
		return fmt.Errorf("SSL_CERT_FILE is ignored, because it is not a readable PEM file with certificates: %w", err)
	}
	return nil
}

func checkFile(path string) error {
	if path == "" {
		return nil
	}
	if info, err := os.Stat(path); err == nil && info.Mode()&os.ModeNamedPipe != 0 {
		return nil // a pipe can be read only once
	}
	content, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	if !x509.NewCertPool().AppendCertsFromPEM(content) {
		return fmt.Errorf("found no certificate in %s", path)
	}
	return nil
}
