package certs

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/internal/node/clusterinfo"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// wantFiles checks that the credentials in use are those in tls/.
func (l *leader) wantFiles() {
	l.t.Helper()
	files, err := l.holder.Dir.LoadTLS(l.Identity)
	if err != nil {
		l.t.Fatal(err)
	}
	inUse := l.holder.Credentials()
	assert.Equal(l.t, string(inUse.CertPEM), string(files.CertPEM), "the certificate in tls/")
	assert.Equal(l.t, string(inUse.KeyPEM), string(files.KeyPEM), "the key in tls/")
	assert.Equal(l.t, string(inUse.CAPEM), string(files.CAPEM), "the CA in tls/")
}

func TestNodeCertIsRenewedAtTwoThirdsOfItsLifetime(t *testing.T) {
	l := newLeader(t)
	first := l.holder.Credentials()

	l.ClockOffset.Store(int64(59 * day))
	if l.holder.IsDue() {
		t.Error("a certificate of 90 days is due after 59")
	}
	l.ClockOffset.Store(int64(61 * day))
	if err := l.holder.renewIfDue(l.issuer.RenewOwn); err != nil {
		t.Fatal(err)
	}

	next := l.holder.Credentials()
	record := clusterinfo.Certificate(l.Image(), next.ID.Serial)
	if next.ID.Serial == first.ID.Serial || record.LineOf() != first.ID.Serial {
		t.Errorf("the certificate in use is %s, with the record %+v", next.ID.Serial, record)
	}
	if l.holder.IsDue() {
		t.Error("the next certificate is due at once")
	}
	l.wantFiles()
}

func TestNodeSelfSignsAfterItsCertificateExpires(t *testing.T) {
	l := newLeader(t)
	l.ClockOffset.Store(int64(400 * day))
	if got := l.holder.Standing(); got != "certificate_expired" {
		t.Errorf("standing %q, want certificate_expired", got)
	}

	l.holder.Prepare()
	c := l.holder.Credentials()
	assert.True(t, l.holder.IsSelfSigned(), "IsSelfSigned")
	assert.True(t, l.holder.IsDue(), "IsDue")
	assert.LessOrEqual(t, c.Ends.Sub(l.Clock()), time.Hour, "remaining lifetime")
	if got := l.holder.Standing(); got != "" {
		t.Errorf("standing %q, want none", got)
	}
	l.wantFiles()

	if err := l.holder.renewIfDue(l.issuer.RenewOwn); err != nil {
		t.Fatal(err)
	}
	if l.holder.IsSelfSigned() || l.holder.IsDue() {
		t.Error("the leader did not replace the self-signed certificate")
	}
}

func TestCARolloverOnASingleNode(t *testing.T) {
	l := newLeader(t)
	admin := access.Local("0")
	rotate := func(req cluster.RotateRequest, phase string) *cluster.Authorities {
		t.Helper()
		a, err := l.issuer.Rotate(t.Context(), req, admin)
		if err != nil {
			t.Fatal(err)
		}
		if a.Phase != phase {
			t.Fatalf("phase %s, want %s", a.Phase, phase)
		}
		return a
	}
	first := rotate(cluster.RotateRequest{Look: true}, cluster.CAOne).Signs

	// 1. The new CA does not sign until the node trusts it.
	next := rotate(cluster.RotateRequest{}, cluster.CAAnnounced).Other
	l.issuer.AdvanceRollover(t.Context())
	if a := rotate(cluster.RotateRequest{Look: true}, cluster.CAAnnounced); a.Signs != first || len(a.Waiting) != 1 {
		t.Errorf("%s signs, and the rollover waits for %q", a.Signs, a.Waiting)
	}

	// 2. The new CA signs, and the node gets a certificate from it.
	if err := l.holder.renewIfDue(l.issuer.RenewOwn); err != nil {
		t.Fatal(err)
	}
	l.issuer.AdvanceRollover(t.Context())
	if a := rotate(cluster.RotateRequest{Look: true}, cluster.CASwitched); a.Signs != next || a.Other != first {
		t.Errorf("%s signs after %s, want %s after %s", a.Signs, a.Other, next, first)
	}
	if _, err := l.issuer.Rotate(t.Context(), cluster.RotateRequest{Retire: true}, admin); err == nil {
		t.Error("the old CA was retired while one of its certificates was in use")
	} else if e := (*store.Error)(nil); !errors.As(err, &e) || !strings.Contains(e.Hint, "try again in a few seconds") {
		t.Errorf("only a node uses the previous CA, but the error does not suggest a retry: %#v", err)
	}
	if err := l.holder.renewIfDue(l.issuer.RenewOwn); err != nil {
		t.Fatal(err)
	}

	// 3. Once the old CA is retired, the node no longer trusts it.
	rotate(cluster.RotateRequest{Retire: true}, cluster.CAOne)
	if err := l.holder.renewIfDue(l.issuer.RenewOwn); err != nil {
		t.Fatal(err)
	}
	if trusts := pki.AuthorityID(l.holder.Credentials().CAPEM); trusts != next {
		t.Errorf("the node trusts %s, want %s", trusts, next)
	}
	l.wantFiles()
}

func TestSingleNodeReplacesAnExpiredCA(t *testing.T) {
	l := newLeader(t)
	l.ClockOffset.Store(int64(pki.AuthorityLife - day))
	for range renewalsAtOnce { // as a running node does while its certificates get shorter
		if err := l.holder.Renew(l.issuer.RenewOwn); err != nil {
			t.Fatal(err)
		}
	}
	l.ClockOffset.Store(int64(pki.AuthorityLife + day))
	if got := l.holder.Standing(); got != "authority_expired" {
		t.Errorf("standing %q, want authority_expired", got)
	}

	const steps = 5 // the new CA is announced, trusted and switched to; then certificates are renewed and the old CA is retired
	for range steps {
		l.issuer.AdvanceRollover(t.Context())
		if err := l.holder.renewIfDue(l.issuer.RenewOwn); err != nil {
			t.Log(err)
		}
	}
	f := clusterinfo.ClusterInfo(l.Image())
	assert.Empty(t, l.holder.Standing(), "Standing")
	assert.Empty(t, f.OldCA, "OldCA after the rollover")
	assert.Empty(t, f.NextCA, "NextCA after the rollover")
	assert.False(t, l.holder.IsSelfSigned(), "IsSelfSigned")
}
