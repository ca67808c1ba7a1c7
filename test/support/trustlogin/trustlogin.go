// Package trustlogin gives a test the certificate of a login with a trust, or that of a team's login with a token.
package trustlogin

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/pkg/store"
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

	return certify(t, func(csr []byte) (*cluster.Enrolment, error) {
		login := rpc.TrustLogin{Servers: []string{address}, Fingerprints: [][32]byte{ca}, Trust: trust.Name}
		return login.Exchange(t.Context(), signer.Sign(map[string]any{"iss": trust.Issuer, "aud": "cpctl", "sub": "job"}), csr)
	})
}

// WithToken creates a token as "cpctl token create --role operator --owner" does, and logs in with it at a node's address.
func WithToken(t testing.TB, admin *rpc.Client, address, name, owner string) pki.Credentials {
	t.Helper()
	return certify(t, func(csr []byte) (*cluster.Enrolment, error) {
		token := pki.NewToken()
		created, err := admin.CreateToken(t.Context(), cluster.TokenRequest{
			ID: token.ID, Hash: token.Hash(), Role: string(access.Operator), Name: name + access.OwnerSeparator + owner, TTL: store.Duration(time.Hour),
		})
		if err != nil {
			return nil, err
		}
		if token.CA, err = pki.Fingerprint([]byte(created.CA)); err != nil {
			return nil, err
		}
		return rpc.Enrol(t.Context(), nil, []string{address}, token, cluster.EnrolRequest{CSR: csr})
	})
}

// Renew returns the next certificate of a login with a token, from the node at an address.
func Renew(t testing.TB, login pki.Credentials, address string) pki.Credentials {
	t.Helper()
	c := rpc.NewClient(rpc.Options{Servers: []string{address}, Credentials: &login})
	defer c.Close()
	return certify(t, func(csr []byte) (*cluster.Enrolment, error) { return c.Renew(t.Context(), csr) })
}

// certify generates a key, and lets request obtain its certificate.
func certify(t testing.TB, request func(csr []byte) (*cluster.Enrolment, error)) pki.Credentials {
	t.Helper()
	csr, key, err := pki.NewCSR("test")
	if err != nil {
		t.Fatal(err)
	}
	issued, err := request(csr)
	if err != nil {
		t.Fatalf("requesting a certificate: %v", err)
	}
	keyPEM, err := pki.EncodeKeyPEM(key)
	if err != nil {
		t.Fatal(err)
	}
	return pki.Credentials{CertPEM: issued.CertPEM, CAPEM: issued.CAPEM, KeyPEM: keyPEM}
}
