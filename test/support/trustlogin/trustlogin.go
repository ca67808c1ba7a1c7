// Package trustlogin gives a test the certificate of a login with a trust, such as a team's.
package trustlogin

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/test/support/issuer"
)

// IssuerURL is the issuer of the trusts. It is never contacted, because they store its keys.
const IssuerURL = "https://ci.example"

// Team returns a trust that is bound to an owner, as "cpctl trust create --role operator --owner" sends it.
func Team(name, owner string) mutation.Trust {
	return mutation.Trust{Name: name, Role: string(access.Reader), Owner: owner}
}

// New creates a trust that has a name and a role, and logs in with it at a node's address.
func New(t testing.TB, admin *rpc.Client, address string, signer *issuer.Issuer, trust mutation.Trust) pki.Credentials {
	t.Helper()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatalf("logging in with trust %s: %v", trust.Name, err)
		}
	}

	trust.ID = fmt.Sprintf("%016x", rand.Uint64())
	if trust.Issuer == "" {
		trust.Issuer = IssuerURL
	}
	trust.Audience, trust.JWKS, trust.Claims = "cpctl", string(signer.JWKS()), []mutation.Claim{{Name: "sub", Value: "job"}}
	created, err := admin.CreateTrust(t.Context(), trust)
	check(err)
	ca, err := pki.ParseFingerprint(created.Fingerprints[0])
	check(err)

	csr, key, err := pki.NewCSR(trust.Name)
	check(err)
	login := rpc.TrustLogin{Servers: []string{address}, Fingerprints: [][32]byte{ca}, Trust: trust.Name}
	issued, err := login.Exchange(t.Context(), signer.Sign(map[string]any{"iss": trust.Issuer, "aud": "cpctl", "sub": "job"}), csr)
	check(err)
	keyPEM, err := pki.EncodeKeyPEM(key)
	check(err)
	return pki.Credentials{CertPEM: issued.CertPEM, CAPEM: issued.CAPEM, KeyPEM: keyPEM}
}
