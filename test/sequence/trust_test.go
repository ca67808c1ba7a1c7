//go:build integration

package sequence

import (
	"errors"
	"fmt"

	messages "github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/issuer"
)

// A trust is bound to a tenant, and has issued one certificate.
type trust struct {
	name, tenant, tenantUID string
	credentials             pki.Credentials
	deleted                 bool
}

var trustSteps = []step{
	{"trust create", weights{access: 1}, func(w *world) bool { return w.createTrust() != nil }},
	{"trust delete", weights{access: 1}, func(w *world) bool {
		if len(w.trusts) == 0 && w.createTrust() == nil {
			return false
		}
		t := pickRecent(w, w.trusts)
		ok := w.write("trust delete %s --yes", t.name).ok()
		t.deleted = t.deleted || ok
		return ok
	}},
}

func (w *world) createTrust() *trust {
	if !w.needTenant() {
		return nil
	}
	t := &trust{name: fmt.Sprint("ci", len(w.trusts)), tenant: w.tenant, tenantUID: w.now.tenants[w.tenant].UID}
	const url = "https://issuer.example" // never contacted, because the trust stores the keys
	signer := issuer.New(w.t)
	jwks := w.writeFile("jwks", ".json", string(signer.JWKS()))
	flags := fmt.Sprintf("--issuer %s --jwks-file %s --audience cpctl --claim sub=test --role reader -t %s", url, jwks, t.tenant)
	r := w.write("trust create %s %s -o json", t.name, flags)
	if !r.ok() {
		return nil
	}
	w.tryTrustInUpperCase(t, flags)

	ca, err := pki.ParseFingerprint(decode[struct {
		Fingerprints []string `json:"ca_fingerprints"`
	}](w, r).Fingerprints[0])
	w.must(err)
	csr, key, err := pki.NewCSR(t.name)
	w.must(err)
	login := rpc.TrustLogin{Servers: []string{w.addresses[w.node]}, Fingerprints: [][32]byte{ca}, Trust: t.name}
	issued, err := login.Exchange(w.t.Context(), signer.Sign(map[string]any{"iss": url, "aud": "cpctl"}), csr)
	w.must(err)
	t.credentials = pki.Credentials{CertPEM: issued.CertPEM, CAPEM: issued.CAPEM}
	t.credentials.KeyPEM, err = pki.EncodeKeyPEM(key)
	w.must(err)
	w.trusts = append(w.trusts, t)
	return t
}

// checkTrusts checks that a certificate from a trust never works again once the trust or its tenant
// was deleted.
func (w *world) checkTrusts() {
	const newest = 2
	for _, t := range w.trusts[max(len(w.trusts)-newest, 0):] {
		t.deleted = t.deleted || w.now.tenants[t.tenant].UID != t.tenantUID
		if !t.deleted {
			continue
		}
		c := rpc.NewClient(rpc.Options{Servers: []string{w.addresses[w.node]}, Credentials: &t.credentials})
		_, err := c.Get(w.t.Context(), messages.GetRequest{Kind: "tenant", Tenant: t.tenant, Name: t.tenant})
		c.Close()
		if !errors.Is(err, store.ErrDenied) {
			w.violate(tenantBinding, "trust %s or its tenant was deleted, but a read with its certificate gives: %v", t.name, err)
		}
	}
}
