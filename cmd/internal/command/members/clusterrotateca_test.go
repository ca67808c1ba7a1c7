package members

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/clitest"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

func TestRotateCAReportsProgressAndWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old, next := "aaaaaaaaaaaaaaaa", "bbbbbbbbbbbbbbbb"
		announced := cluster.Authorities{Phase: "announced", Signs: old, Other: next, Waiting: []string{"n2"}}
		switched := cluster.Authorities{Phase: "switched", Signs: next, Other: old, Waiting: []string{}}
		w := clitest.NewWorld()
		w.Authorities = []cluster.Authorities{announced}
		w.Run("cluster", "rotate-ca").Want(t, 0, "added the new CA bbbbbbbbbbbb; CA aaaaaaaaaaaa still issues certificates; waiting for n2 to trust both CAs\n", "")
		w.Authorities = []cluster.Authorities{announced, announced, switched}
		w.Rotated = nil
		w.Run("cluster", "rotate-ca", "--wait").Want(t, 0, "CA bbbbbbbbbbbb now issues certificates; the previous CA aaaaaaaaaaaa is still trusted\n", "")
		require.Len(t, w.Rotated, 3)
		assert.False(t, w.Rotated[0].Look, "the first request starts the rotation")
		assert.True(t, w.Rotated[1].Look, "only the first request may start a rotation")
		w.Authorities = []cluster.Authorities{announced}
		w.Run("cluster", "rotate-ca", "--wait", "--timeout", "300ms").Want(t, 10, "",
			"cpctl: the new CA is not issuing certificates yet: waiting for n2 to trust both CAs\n  the rotation continues automatically; check it with: cpctl cluster rotate-ca\n  to allow more than 300ms, increase --timeout\n")
		w.Authorities = []cluster.Authorities{{Phase: "one", Signs: next, Waiting: []string{}}}
		w.Run("cluster", "rotate-ca", "--retire", "-o", "json").Want(t, 0, `{
  "format_version": "1.0",
  "kind": "authority",
  "phase": "one",
  "signs": "bbbbbbbbbbbbbbbb",
  "other": "",
  "waiting": []
}
`, "")
		w.Run("cluster", "rotate-ca", "--force").Want(t, 2, "", "cpctl: --force requires --retire\n")
	})
}

func TestRetireCAListsUsersWhoLoseAccess(t *testing.T) {
	old, next := "aaaaaaaaaaaaaaaa", "bbbbbbbbbbbbbbbb"
	one := cluster.Authorities{Phase: "one", Signs: next, Waiting: []string{}}
	switched := cluster.Authorities{Phase: "switched", Signs: next, Other: old, Waiting: []string{}}
	w := clitest.NewWorld()
	w.CertInfos = []cluster.CertInfo{
		{Serial: "01", Role: "admin", Name: "ana", State: cluster.CertGood, Authority: old},
		{Serial: "02", Role: "operator", Name: "ten", Tenant: "acme", State: cluster.CertGood, Authority: old},
		{Serial: "03", Role: "reader", Name: "bob", State: cluster.CertRenewed, Authority: old},
		{Serial: "04", Role: "reader", Name: "bob", State: cluster.CertGood, Authority: next},
		{Serial: "05", Role: "reader", Name: "eve", State: cluster.CertRevoked, Authority: old},
	}
	sent := func(want ...cluster.RotateRequest) {
		t.Helper()
		if !slices.Equal(w.Rotated, want) {
			t.Errorf("sent %+v", w.Rotated)
		}
		w.Rotated = nil
	}
	look, force := cluster.RotateRequest{Look: true}, cluster.RotateRequest{Retire: true, Force: true}
	out := "these users will lose access until they log in again with a new token: admin/ana, operator/ten@acme\n"
	w.Authorities = []cluster.Authorities{switched}
	w.Run("cluster", "rotate-ca", "--retire", "--force").Want(t, 2, "", "cpctl: refusing to retire the previous CA without confirmation; pass --yes\n")
	sent(look)
	w.Terminal, w.Stdin, w.Env["NO_COLOR"] = true, "n\n", "1"
	w.Run("cluster", "rotate-ca", "--retire", "--force").Want(t, 2, "", out+"on the local node (cluster of 2 nodes): retire the previous CA? [y/N] cpctl: not confirmed; nothing was changed\n")
	sent(look)
	w.Authorities = []cluster.Authorities{switched, one}
	w.Run("cluster", "rotate-ca", "--retire", "--force", "--yes").Want(t, 0, "CA bbbbbbbbbbbb issues certificates and is the only trusted CA\n", out)
	sent(look, cluster.RotateRequest{Retire: true, Force: true, Newest: switched.Signs}) // the CA that was shown
	w.Authorities = []cluster.Authorities{one}
	w.Run("cluster", "rotate-ca", "--retire", "--force").Want(t, 0, "CA bbbbbbbbbbbb issues certificates and is the only trusted CA\n",
		"there is no previous CA to retire\n")
	sent(look, force)
}

func TestRetireCAWarnsTheCallerOfLosingAccess(t *testing.T) {
	w, c := clitest.DueWorld(t, 0)
	w.CertInfos = []cluster.CertInfo{{Serial: cli.ContextHolder(&c).Serial, Role: "operator", Name: "ana", State: cluster.CertGood, Authority: "aaaaaaaaaaaaaaaa"}}
	w.Authorities = []cluster.Authorities{
		{Phase: "switched", Signs: "bbbbbbbbbbbbbbbb", Other: "aaaaaaaaaaaaaaaa", Waiting: []string{}},
		{Phase: "one", Signs: "bbbbbbbbbbbbbbbb", Waiting: []string{}},
	}
	w.Run("cluster", "rotate-ca", "--retire", "--force", "--yes").Want(t, 0, "CA bbbbbbbbbbbb issues certificates and is the only trusted CA\n",
		"these users will lose access until they log in again with a new token: operator/ana (you)\n")
}

func TestRotateCAWarnsAboutAHolderThatRenewsRepeatedly(t *testing.T) {
	cert := func(name string, issued int, state string) cluster.CertInfo {
		day := func(n int) store.Time { return store.TimeOf(clitest.Now.AddDate(0, 0, n)) }
		return cluster.CertInfo{Role: "operator", Name: name, Line: name, State: state, Authority: "a", Issued: day(issued), NotAfter: day(issued + 90)}
	}
	for _, c := range []struct {
		name  string
		flags string
		cas   cluster.Authorities
		want  bool
	}{
		{"first step", "", cluster.Authorities{Phase: cluster.CAOne, Signs: "a"}, true},
		{"retirement", "--retire", cluster.Authorities{Phase: cluster.CASwitched, Signs: "b", Other: "a"}, true},
		{"retirement with JSON", "--retire -o json", cluster.Authorities{Phase: cluster.CASwitched, Signs: "b", Other: "a"}, true},
		{"retirement of another CA", "--retire", cluster.Authorities{Phase: cluster.CASwitched, Signs: "a", Other: "b"}, false},
		{"nothing to retire", "--retire", cluster.Authorities{Phase: cluster.CAOne, Signs: "a"}, false},
	} {
		w := clitest.NewWorld()
		w.Authorities = []cluster.Authorities{c.cas}
		w.CertInfos = []cluster.CertInfo{
			cert("ci", -70, cluster.CertRenewed), cert("ci", -8, cluster.CertRenewed), cert("ci", -1, cluster.CertGood),
			cert("laptop", -70, cluster.CertRenewed), cert("laptop", -8, cluster.CertGood),
		}
		r := w.Run(strings.Fields("cluster rotate-ca " + c.flags)...)
		if r.Code != 0 || strings.Contains(r.Err, "the old CA is retired: operator/ci;") != c.want {
			t.Errorf("%s: exit %d with %q, want exit 0 and a warning: %t", c.name, r.Code, r.Err, c.want)
		}
	}
}
