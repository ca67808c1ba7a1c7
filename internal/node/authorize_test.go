package node

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// The node that accepted a connection may not know yet that the certificate was
// revoked, so the leader checks it for every operation.
func TestLeaderChecksTheCallersCertificate(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1")
		n := c.leader()
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		defer cancel()
		admin := func(serial, name, authority string) access.Actor {
			t.Helper()
			id := mutation.Certificate{
				Serial:    serial,
				Role:      "admin",
				Name:      name,
				Authority: authority,
				IssuedAt:  store.TimeOf(time.Now()),
				NotAfter:  store.TimeOf(time.Now().Add(time.Hour)),
			}
			if err := putCertificate(ctx, n, id); err != nil {
				t.Fatal(err)
			}
			return access.Actor{Role: access.Admin, Name: name, Serial: serial, Source: "10.0.0.9:1"}
		}
		ada, eve, old := admin("a1", "ada", ""), admin("e1", "eve", ""), admin("o1", "otto", "an authority of before")
		if _, _, err := n.Issuer.Revoke(ctx, "e1", ada); err != nil {
			t.Fatal(err)
		}
		unknown := access.Actor{Role: access.Admin, Name: "mallory", Serial: "none", Source: "10.0.0.9:1"}
		req := tenantNamed("acme")
		req.ID = "create-acme"
		for _, who := range []struct {
			by   access.Actor
			says string
		}{{eve, "was revoked by admin/ada"}, {old, "was retired"}, {unknown, "is unknown to this cluster"}} {
			for what, do := range map[string]func() error{
				"write":  func() error { _, err := n.Writer.Write(ctx, req, who.by); return err },
				"token":  func() error { _, err := n.Issuer.RevokeToken(ctx, "0123456789abcdef", who.by); return err },
				"remove": func() error { _, err := n.MemberSet.Remove(ctx, cluster.RemoveRequest{Name: "n1"}, who.by); return err },
				"enrol":  func() error { _, err := n.Issuer.Enrol(ctx, cluster.EnrolRequest{Name: "n9"}, who.by); return err },
				"export": func() error { _, _, err := n.Writer.RecordExport(ctx, "acme", "", "n1", who.by); return err },
				"revoke": func() error { _, _, err := n.Issuer.Revoke(ctx, "a1", who.by); return err },
				"rotate": func() error { _, err := n.Issuer.Rotate(ctx, cluster.RotateRequest{}, who.by); return err },
				"rekey":  func() error { _, err := n.Keys.Rekey(ctx, cluster.RekeyRequest{Roll: "r"}, who.by); return err },
				"restore": func() error {
					_, err := n.Restorer.Restore(ctx, strings.NewReader(""), cluster.RestoreRequest{RequestID: "r"}, who.by)
					return err
				},
			} {
				if err := do(); !errors.Is(err, store.ErrDenied) || !strings.Contains(err.Error(), who.says) {
					t.Errorf("%s, %s: %v, want denied with %q", who.by, what, err, who.says)
				}
			}
		}
		if _, err := n.Writer.Write(ctx, req, ada); err != nil {
			t.Errorf("a valid certificate: %v", err)
		}
	})
}
