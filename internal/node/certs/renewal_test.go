package certs

import (
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/node/clusterinfo"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

func TestRenewRequiresAValidCertificate(t *testing.T) {
	t.Parallel()
	l := newLeader(t)
	csr, _, err := pki.NewCSR("ana")
	if err != nil {
		t.Fatal(err)
	}
	l.putCertificate(mutation.Certificate{
		Serial:   "c1",
		Role:     "operator",
		Name:     "ana",
		Tenant:   "acme",
		IssuedAt: store.TimeOf(l.Clock()),
		NotAfter: store.TimeOf(l.Clock().Add(time.Hour)),
	})
	ana := access.Actor{Role: access.Operator, Name: "ana", Tenant: "acme", Serial: "c1", Source: "127.0.0.1:9"}

	// 1. The holder gets a new certificate in the same renewal chain.
	e, err := l.issuer.Renew(t.Context(), csr, ana)
	if err != nil {
		t.Fatal(err)
	}
	id, err := pki.Credentials{CertPEM: e.CertPEM}.Identity()
	require.NoError(t, err)
	assert.Equal(t, access.Operator, id.Role)
	assert.Equal(t, "ana", id.Name)
	assert.Equal(t, "acme", id.Tenant)
	assert.Empty(t, e.ClusterKey, "a user must not get the cluster key")
	if record := clusterinfo.Certificate(l.Image(), id.Serial); record.LineOf() != "c1" || record.Tenant != "acme" {
		t.Errorf("the record is %+v", record)
	}

	// 2. Other callers are rejected.
	for _, tt := range []struct {
		fact   string
		change func(by *access.Actor)
		want   error
	}{
		{"another name", func(by *access.Actor) { by.Name = "eve" }, store.ErrDenied},
		{"no tenant", func(by *access.Actor) { by.Tenant = "" }, store.ErrDenied},
		{"an unknown certificate", func(by *access.Actor) { by.Serial = "c9" }, store.ErrDenied},
		{"a node", func(by *access.Actor) { by.Role, by.Name, by.Tenant = access.Node, "n1", "" }, store.ErrDenied},
		{"an administrator at the socket", func(by *access.Actor) { *by = access.Local("0") }, store.ErrInvalid},
	} {
		by := ana
		tt.change(&by)
		if _, err := l.issuer.Renew(t.Context(), csr, by); !errors.Is(err, tt.want) {
			t.Errorf("%s: %v, want %v", tt.fact, err, tt.want)
		}
	}

	// 3. The holder is rejected once the certificate has expired, or a certificate in
	// its renewal chain is revoked.
	l.ClockOffset.Store(int64(2 * time.Hour))
	if _, err := l.issuer.Renew(t.Context(), csr, ana); !errors.Is(err, store.ErrDenied) {
		t.Errorf("one that has expired: %v, want denied", err)
	}
	l.ClockOffset.Store(0)
	if _, _, err := l.issuer.Revoke(t.Context(), "c1", access.Local("0")); err != nil {
		t.Fatal(err)
	}
	ana.Serial = id.Serial
	if _, err := l.issuer.Renew(t.Context(), csr, ana); !errors.Is(err, store.ErrDenied) {
		t.Errorf("revoked renewal chain: %v, want denied", err)
	}
}

// Each renewal stays in every node's state until the certificate expires, so unlimited
// renewals would let a reader fill the state.
func TestRenewalsAreRateLimited(t *testing.T) {
	t.Parallel()
	l := newLeader(t)
	csr, _, err := pki.NewCSR("ci")
	if err != nil {
		t.Fatal(err)
	}
	for serial, name := range map[string]string{"c1": "ci", "c2": "ana"} {
		l.putCertificate(mutation.Certificate{
			Serial:   serial,
			Role:     "reader",
			Name:     name,
			IssuedAt: store.TimeOf(l.Clock().Add(-61 * day)),
			NotAfter: store.TimeOf(l.Clock().Add(29 * day)),
		})
	}
	renewals := func(name, serial string) (good int) {
		var all sync.WaitGroup
		var mu sync.Mutex
		for range 3 * renewalsAtOnce {
			all.Go(func() {
				_, err := l.issuer.Renew(t.Context(), csr, access.Actor{Role: access.Reader, Name: name, Serial: serial, Source: "127.0.0.1:9"})
				if err != nil && !errors.Is(err, store.ErrDenied) {
					t.Error(err)
				}
				mu.Lock()
				defer mu.Unlock()
				if err == nil {
					good++
				}
			})
		}
		all.Wait()
		return good
	}
	for what, count := range map[string]func() int{
		"of one reader": func() int { return renewals("ci", "c1") }, "of another": func() int { return renewals("ana", "c2") },
	} {
		if got := count(); got != renewalsAtOnce {
			t.Errorf("%d renewals %s at once, want %d", got, what, renewalsAtOnce)
		}
	}
	l.ClockOffset.Store(int64(10 * day)) // more than a tenth of 90 days
	if got := renewals("ci", "c1"); got != renewalsAtOnce {
		t.Errorf("%d renewals some days later, want %d", got, renewalsAtOnce)
	}
}
