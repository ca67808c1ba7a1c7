package feed

import (
	"crypto/x509"
	"encoding/pem"
	"strings"

	"github.com/cpctl/cpctl/internal/rpc/mirrorwire"
	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// A stream must not outlive the CA that issued its certificate. Whoever has stolen a CA's key can
// issue a certificate for any token, with any lifetime, and it has no record to revoke. Its stream
// would receive the signing keys that replace the stolen ones.

// findIssuer returns the PEM of the trusted CA in img that signed cert, or "" if there is none.
func findIssuer(img *store.Image, cert *x509.Certificate) string {
	var found mutation.Found
	img.System(applier.ClusterPath, &found)
	for bundle := []byte(found.Bundle()); ; {
		block, rest := pem.Decode(bundle)
		if block == nil {
			return ""
		}
		if ca, err := x509.ParseCertificate(block.Bytes); err == nil && cert.CheckSignatureFrom(ca) == nil {
			return strings.TrimSpace(string(bundle[:len(bundle)-len(rest)]))
		}
		bundle = rest
	}
}

// checkIssuer returns a goodbye unless the CA that signed the session's certificate is in bundle.
func (s *session) checkIssuer(bundle string) *mirrorwire.Goodbye {
	if s.issuer == "" || !strings.Contains(bundle, s.issuer) {
		return goodbyef(mirrorwire.Renew, "the CA that issued the client certificate was retired")
	}
	return nil
}

// checkIssuers ends the sessions whose CA is not in bundle. f.mu must be held.
func (f *Feed) checkIssuers(bundle string) {
	for _, g := range f.groups {
		for s := range g.sessions {
			if goodbye := s.checkIssuer(bundle); goodbye != nil {
				s.end(goodbye)
			}
		}
	}
}
