package status

import (
	"slices"
	"testing"
	"time"

	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

func TestStatusWarnsOfMissingBackupsAndExpiringCerts(t *testing.T) {
	at := func(days int) store.Time {
		return store.TimeOf(time.Date(2026, time.June, 1, 0, 0, 0, 0, time.UTC).AddDate(0, 0, days))
	}
	cert := func(issued int, state string) []cluster.CertInfo {
		return []cluster.CertInfo{{Name: "ci", State: state, Issued: at(issued), NotAfter: at(issued + 90)}}
	}
	alive := cluster.NodeStatus{State: "alive"}
	saves := cluster.NodeStatus{State: "alive", LastBackup: at(-9)}
	fails := cluster.NodeStatus{State: "alive", Reason: "backup"}
	lost := cluster.NodeStatus{State: "lost"}

	for _, c := range []struct {
		fact     string
		nodes    []cluster.NodeStatus
		certs    []cluster.CertInfo
		role     access.Role
		noBackup bool
		ending   int
	}{
		{"a new cluster", []cluster.NodeStatus{alive}, cert(0, cluster.CertGood), access.Admin, false, 0},
		{"a cluster of two days", []cluster.NodeStatus{alive, alive}, cert(-2, cluster.CertGood), access.Admin, true, 0},
		{"one that is saved", []cluster.NodeStatus{alive, saves}, cert(-2, cluster.CertGood), access.Admin, false, 0},
		{"one that has nothing to save yet", []cluster.NodeStatus{{State: "alive", MakesBackups: true}}, cert(-2, cluster.CertGood), access.Admin, false, 0},
		{"one whose backups fail", []cluster.NodeStatus{alive, fails}, cert(-2, cluster.CertGood), access.Admin, false, 0},
		{"one whose backups may be at a lost node", []cluster.NodeStatus{alive, lost}, cert(-2, cluster.CertGood), access.Admin, false, 0},
		{"a certificate that is renewed with the next command", []cluster.NodeStatus{saves}, cert(-70, cluster.CertGood), access.Admin, false, 0},
		{"a certificate that ends soon", []cluster.NodeStatus{saves}, cert(-80, cluster.CertGood), access.Admin, false, 1},
		{"one that was renewed", []cluster.NodeStatus{saves}, cert(-80, cluster.CertRenewed), access.Admin, false, 0},
		{"one that was revoked", []cluster.NodeStatus{saves}, cert(-80, cluster.CertRevoked), access.Admin, false, 0},
		{"what only administrators see", []cluster.NodeStatus{saves}, cert(-80, cluster.CertGood), access.Reader, false, 0},
	} {
		st := &cluster.Status{Nodes: c.nodes}
		addWarnings(st, c.certs, access.Actor{Role: c.role}, at(0))
		if st.NoBackup != c.noBackup || len(st.Ending) != c.ending {
			t.Errorf("%s: no backup %t, %d certificates end; want %t and %d", c.fact, st.NoBackup, len(st.Ending), c.noBackup, c.ending)
		}
	}
}

func TestStatusWarnsAboutAHolderThatRenewsRepeatedly(t *testing.T) {
	for _, c := range []struct {
		name     string
		renewals []int // days after the first certificate, which expires on day 90
		today    int
		change   func(*cluster.CertInfo)
		want     bool
	}{
		{"weekly job", []int{63, 70}, 76, nil, true},
		{"too early to warn", []int{63, 70}, 74, nil, false},
		{"one renewal", []int{70}, 76, nil, false},
		{"a lost renewal and its retry", []int{60, 60}, 76, nil, false},
		{"node", []int{63, 70}, 76, func(c *cluster.CertInfo) { c.NodeID = "id1" }, false},
		{"revoked", []int{63, 70}, 76, func(c *cluster.CertInfo) { c.State = cluster.CertRevoked }, false},
		{"lifetimes shortened by an expiring CA", []int{61, 81}, 82, func(c *cluster.CertInfo) { c.NotAfter = onDay(90) }, false},
	} {
		var certs []cluster.CertInfo
		for i, day := range append([]int{0}, c.renewals...) {
			cert := cluster.CertInfo{Name: "ci", Line: "01", State: cluster.CertRenewed, Issued: onDay(day), NotAfter: onDay(day + 90)}
			if i == len(c.renewals) {
				cert.State = cluster.CertGood
			}
			if c.change != nil {
				c.change(&cert)
			}
			certs = append(certs, cert)
		}
		var want []cluster.CertInfo
		if c.want {
			want = certs[:1]
		}
		var st cluster.Status
		addWarnings(&st, certs, access.Actor{Role: access.Admin}, onDay(c.today))
		if !slices.Equal(st.Ending, want) {
			t.Errorf("%s: Ending = %v, want %v", c.name, st.Ending, want)
		}
	}
}
