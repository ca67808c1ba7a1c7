package applier

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// renewal returns a certificate that renews an earlier one. line identifies the
// chain of renewals.
func renewal(serial, line, name, node string, after store.Time) mutation.Certificate {
	c := cert(serial, name, node)
	c.FirstSerial, c.IssuedAt, c.NotAfter = line, c.IssuedAt+after, c.NotAfter+after
	return c
}

func person(serial, name string) mutation.Certificate {
	c := cert(serial, name, "")
	c.Role, c.Tenant = "operator", "acme"
	return c
}

func TestCertificateIsRenewableUntilRevoked(t *testing.T) {
	first, second := cert("a1", "n1", "id1"), renewal("a2", "a1", "n1", "id1", 5)
	line := mutation.Revoke{FirstSerial: "a1", Name: "n1", Why: "revoked by unix/0"}
	removed := mutation.Revoke{NodeID: "id1", Name: "n1", Why: "removed by unix/0"}
	ana := person("c1", "ana")
	ana2 := ana
	ana2.Serial, ana2.FirstSerial = "c2", "c1"
	ana3 := ana2
	ana3.Serial = "c3"
	lost := mutation.Revoke{FirstSerial: "c1", Why: "lost"}
	check(t, []rule{
		{fact: "accepts a renewal", command: sys(mutation.SysCert, second, first), changes: CertPath("a2")},
		{
			fact:    "accepts a second renewal",
			command: sys(mutation.SysCert, renewal("a3", "a1", "n1", "id1", 9), first, second),
			changes: CertPath("a3"),
		},
		{
			fact:    "refuses a renewal of an unknown certificate",
			command: sys(mutation.SysCert, second),
			code:    store.CodeDenied,
			says:    "original certificate a1 not found",
		},
		{
			fact:    "refuses a renewal of a revoked node certificate",
			command: sys(mutation.SysCert, second, first, line),
			code:    store.CodeDenied,
			says:    "certificate a1 was revoked by unix/0",
		},
		{
			fact:    "refuses a renewal of a revoked user certificate",
			command: sys(mutation.SysCert, ana3, ana, ana2, lost),
			code:    store.CodeDenied,
			says:    "was revoked: lost",
		},
		{
			fact:    "revokes one whole renewal chain",
			command: sys(mutation.SysRevoke, lost, ana, ana2, first, second),
			changes: CertPath("c1") + " " + CertPath("c2"),
		},
		{
			fact:    "ignores a renewal's serial as a chain ID",
			command: sys(mutation.SysRevoke, mutation.Revoke{FirstSerial: "c2", Why: "lost"}, ana, ana2),
		},
		{fact: "revokes only once", command: sys(mutation.SysRevoke, line, first, line)},
		{
			fact:    "records a removal after a revocation",
			command: sys(mutation.SysRevoke, removed, first, line),
			changes: CertPath("a1"),
		},
		{fact: "keeps a removal after a later revocation", command: sys(mutation.SysRevoke, line, first, removed)},
	})
}

// Certificates and tokens that outlived their tenant would grant access to a
// later tenant with the same slug.
func TestTenantDeletionRevokesItsCertsAndTokens(t *testing.T) {
	w := populated(t)
	other, free := person("c2", "bob"), person("c3", "eve")
	other.Tenant, free.Tenant = "globex", ""
	for _, c := range []mutation.Certificate{person("c1", "ana"), other, free} {
		w.must(w.system(mutation.SysCert, c))
	}
	for _, token := range []mutation.Token{
		bound(oneUse("t1", "reader", "ci"), "acme"),
		bound(oneUse("t2", "reader", "cd"), "globex"),
		oneUse("t3", "reader", "ce"),
	} {
		w.must(w.system(mutation.SysToken, token))
	}
	w.must(w.delete(mutation.TenantDelete, "acme", "", 0))
	for serial, want := range map[string]bool{"c1": true, "c2": false, "c3": false} {
		var c mutation.Certificate
		if !assert.True(t, w.tx.System(CertPath(serial), &c), "certificate %s must have a record", serial) {
			continue
		}
		assert.Equal(t, want, c.Revoked, "Revoked of %s", c.Name)
		if want {
			assert.Equal(t, "tenant acme was deleted by "+actor, c.Why, "reason for revoking %s", c.Name)
		}
	}
	for id, want := range map[string]string{
		"t1": mutation.TokenRevoked,
		"t2": mutation.TokenOpen,
		"t3": mutation.TokenOpen,
	} {
		var r mutation.TokenRecord
		if !w.tx.System(TokenPath(id), &r) {
			t.Fatalf("%s has no record", id)
		}
		if state, _ := r.State(w.now); state != want {
			t.Errorf("token %s is %s, want %s", id, state, want)
		}
	}
	if !mutation.TenantDelete.Trust() {
		t.Error("deleting a tenant does not trigger a check of open connections")
	}
}

func TestCertRecordShowsWhetherItsNodeWasRemoved(t *testing.T) {
	w := populated(t)
	w.must(w.system(mutation.SysCert, cert("a1", "n1", "id1")))
	w.must(w.system(mutation.SysCert, person("c1", "ana")))
	state := func(serial string) (revoked, removed bool) {
		var c mutation.Certificate
		if !w.tx.System(CertPath(serial), &c) {
			t.Fatalf("%s has no record", serial)
		}
		return c.Revoked, c.Removed()
	}
	w.must(w.system(mutation.SysRevoke, mutation.Revoke{FirstSerial: "a1", Why: "x"}))
	w.must(w.system(mutation.SysRevoke, mutation.Revoke{FirstSerial: "c1", Why: "x"}))
	if revoked, removed := state("a1"); !revoked || removed {
		t.Errorf("a revoked node: revoked %v, removed %v", revoked, removed)
	}
	if revoked, removed := state("c1"); !revoked || removed {
		t.Errorf("a revoked user: revoked %v, removed %v", revoked, removed)
	}
	w.must(w.system(mutation.SysRevoke, mutation.Revoke{NodeID: "id1", Why: "y"}))
	if revoked, removed := state("a1"); !revoked || !removed {
		t.Errorf("a node that was removed: revoked %v, removed %v", revoked, removed)
	}
}

func TestCertificateRecordsArePrunedADayAfterExpiry(t *testing.T) {
	w := populated(t)
	old := cert("a1", "n1", "id1") // this node stays offline
	w.must(w.system(mutation.SysCert, old))
	w.must(w.system(mutation.SysCert, person("c1", "ana")))
	w.must(w.system(mutation.SysCert, cert("b1", "n2", "id2")))
	w.must(w.system(mutation.SysCert, cert("d1", "n3", "id3")))
	w.must(w.system(mutation.SysCert, renewal("d2", "d1", "n3", "id3", 1)))
	w.must(w.system(mutation.SysRevoke, mutation.Revoke{NodeID: "id3", Why: "removed"}))
	on := func() (serials []string) {
		for d := range w.tx.Scan(CertsPrefix) {
			var c mutation.Certificate
			if w.tx.System(d.Path, &c) {
				serials = append(serials, c.Serial)
			}
		}
		return serials
	}
	issue := func(c mutation.Certificate, at, commandTime store.Time) {
		t.Helper()
		c.IssuedAt = at
		command := w.command(w.system(mutation.SysCert, c))
		command.Time = commandTime
		if res := w.apply(command); res.Refusal != nil {
			t.Fatalf("certificate %s was refused: %v", c.Serial, res.Refusal)
		}
	}
	day := old.NotAfter + expiredCertificateRetention
	// By its issue time, this renewal comes too early to prune the expired records.
	issue(renewal("b2", "b1", "n2", "id2", 40*hour), day, day+hour)
	if got, want := on(), []string{"a1", "b1", "b2", "c1", "d1", "d2"}; !slices.Equal(got, want) {
		t.Errorf("the records are %v, want %v", got, want)
	}
	issue(cert("e1", "n5", "id5"), day+hour, day+hour+1)
	// Each node's last record is kept, even if it has expired.
	if got, want := on(), []string{"a1", "b2", "d2", "e1"}; !slices.Equal(got, want) {
		t.Errorf("the records are %v, want %v", got, want)
	}
}

func TestNewerComparesIssueTimesAndThenSerials(t *testing.T) {
	ordered := []mutation.Certificate{
		{IssuedAt: 1, Serial: "c"},
		{IssuedAt: 2, Serial: "a"},
		{IssuedAt: 2, Serial: "b"},
	}
	for i, a := range ordered {
		for j, b := range ordered {
			if got := Newer(a, b); got != (i > j) {
				t.Errorf("Newer(%s, %s) = %t, want %t", a.Serial, b.Serial, got, i > j)
			}
		}
	}
}
