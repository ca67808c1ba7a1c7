package credentials

import (
	"testing"
	"time"

	"github.com/cpctl/cpctl/cmd/internal/clitest"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

func certWorld() *clitest.World {
	w := clitest.NewWorld()
	w.CertInfos = []cluster.CertInfo{
		{Serial: "0a", Role: "node", Name: "n1", NodeID: "id1", State: cluster.CertRenewed, Issued: store.TimeOf(clitest.Now.Add(-time.Hour)), NotAfter: store.TimeOf(clitest.Now.Add(50 * time.Hour)), Line: "0a", Authority: "aaaaaaaaaaaaaaaa"},
		{Serial: "0b", Role: "operator", Name: "ana", Tenant: "acme", State: cluster.CertRevoked, Issued: store.TimeOf(clitest.Now), NotAfter: store.TimeOf(clitest.Now.Add(-time.Hour)), Revoked: true, Why: "revoked by unix/0", Line: "0b"},
	}
	return w
}

func TestCertListShowsExpiry(t *testing.T) {
	certWorld().Run("cert", "list").Want(t, 0, ""+
		"SERIAL   ROLE       NAME   TENANT   EXPIRES   STATE\n"+
		"0a       node       n1     -        in 2d     renewed\n"+
		"0b       operator   ana    acme     1h        revoked\n", "")
	certWorld().Run("cert", "list", "-o", "name").Want(t, 0, "cert/0a\ncert/0b\n", "")
	certWorld().Run("cert", "list", "-o", "wide").Want(t, 0, ""+
		"SERIAL   ROLE       NAME   TENANT   EXPIRES                STATE     ISSUED                 AUTHORITY      LINE   WHY\n"+
		"0a       node       n1     -        2026-02-13T02:00:00Z   renewed   2026-02-10T23:00:00Z   aaaaaaaaaaaa   0a     -\n"+
		"0b       operator   ana    acme     2026-02-10T23:00:00Z   revoked   2026-02-11T00:00:00Z   -              0b     revoked by unix/0\n", "")
	certWorld().Run("cert", "list", "-o", "json").Want(t, 0, `{
  "format_version": "1.0",
  "kind": "certificate_list",
  "index": 12,
  "items": [
    {
      "serial": "0a",
      "role": "node",
      "name": "n1",
      "tenant": "",
      "node_id": "id1",
      "state": "renewed",
      "issued": "2026-02-10T23:00:00Z",
      "not_after": "2026-02-13T02:00:00Z",
      "revoked": false,
      "why": "",
      "line": "0a",
      "authority": "aaaaaaaaaaaaaaaa"
    },
    {
      "serial": "0b",
      "role": "operator",
      "name": "ana",
      "tenant": "acme",
      "node_id": "",
      "state": "revoked",
      "issued": "2026-02-11T00:00:00Z",
      "not_after": "2026-02-10T23:00:00Z",
      "revoked": true,
      "why": "revoked by unix/0",
      "line": "0b",
      "authority": ""
    }
  ]
}
`, "")
}

func TestCertRevokeRequiresConfirmation(t *testing.T) {
	w := certWorld()
	w.Run("cert", "revoke", "0b").Want(t, 2, "", "cpctl: refusing to revoke certificate \"0b\" without confirmation; pass --yes\n")
	if w.CertRevoked != "" {
		t.Error("it was sent")
	}
	w.Run("cert", "revoke", "0b", "--yes").Want(t, 0, "cert/0b revoked (issued to operator/ana)\n", "")
	if w.CertRevoked != "0b" {
		t.Errorf("revoked %q", w.CertRevoked)
	}
	w.CertRevoked = ""
	w.Run("cert", "revoke", "cert/0b", "-y") // this is the form that "cert list -o name" prints
	if w.CertRevoked != "0b" {
		t.Errorf("by its full name: revoked %q", w.CertRevoked)
	}
	w.Fail = store.Errorf(store.CodeRefused, "certificate 0a is that of node \"n1\", which votes")
	if r := w.Run("cert", "revoke", "0a", "--yes"); r.Code != 8 {
		t.Errorf("exit %d, want 8", r.Code)
	}
}
