package node

import (
	"errors"
	"os"
	"testing"
	"time"

	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/simnet"
)

func TestTenantUIDsAreRecordedOnceAtTheUpgrade(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1")
		c.must(tenantNamed("acme"))
		atUpgrade := c.leader().Image().TenantUID("acme")
		file := c.leader().dir.File(baselineFile)
		restart := func(edit func() error) map[string]string {
			t.Helper()
			c.close("n1")
			if err := edit(); err != nil {
				t.Fatal(err)
			}
			return c.open("n1", false).TenantBaseline().Tenants
		}

		// Simulate an upgrade: earlier versions did not write the file that records the
		// tenants' UIDs.
		if got := restart(func() error { return os.Remove(file) }); got["acme"] != atUpgrade {
			t.Errorf("after the upgrade: %v, want acme with uid %s", got, atUpgrade)
		}
		c.must(&mutation.Request{Op: mutation.OpTenantDelete, Name: "acme"})
		c.must(tenantNamed("acme"))
		if got := restart(func() error { return nil }); got["acme"] != atUpgrade {
			t.Errorf("after the next start: %v, want acme with uid %s", got, atUpgrade)
		}
		if got := restart(func() error { return os.WriteFile(file, []byte("damaged"), 0o600) }); len(got) != 0 {
			t.Errorf("with a damaged file: %v, want no tenant", got)
		}
	})
}

func TestNewLeaderRevokesCertificatesOfMissingTenants(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1")
		c.must(tenantNamed("acme"))
		now := time.Now()
		operator := func(tenant string) access.Actor {
			return access.Actor{Role: access.Operator, Name: "of-" + tenant, Tenant: tenant, Serial: "serial-" + tenant}
		}
		for _, by := range []access.Actor{operator("acme"), operator("removed")} {
			record := mutation.Certificate{Serial: by.Serial, Role: string(by.Role), Name: by.Name, Tenant: by.Tenant,
				IssuedAt: store.TimeOf(now), NotAfter: store.TimeOf(now.Add(time.Hour))}
			if err := putCertificate(c.soon(), c.leader(), record); err != nil {
				t.Fatal(err)
			}
		}

		c.close("n1")
		c.open("n1", false)
		c.must(tenantNamed("removed"))
		if err := c.leader().CheckCertificate(operator("removed")); !errors.Is(err, store.ErrDenied) {
			t.Errorf("operator of a removed tenant: %v, want denied", err)
		}
		if err := c.leader().CheckCertificate(operator("acme")); err != nil {
			t.Errorf("operator of an existing tenant: %v", err)
		}
	})
}
