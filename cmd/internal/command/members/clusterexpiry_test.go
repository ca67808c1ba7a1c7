package members

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/cmd/internal/clitest"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

func TestStatusNamesTheNextStepForWhatExpires(t *testing.T) {
	in := func(days int) store.Time { return store.TimeOf(clitest.Now.AddDate(0, 0, days)) }
	token := func(role, tenant string, scope *cluster.MirrorScope) cluster.Status {
		return cluster.Status{ExpiringTokens: []cluster.Token{{ID: "1f", Role: role, Name: "a", Tenant: tenant, Mirror: scope, CreatedAt: in(-88) + 5, ExpiresAt: in(2)}}}
	}
	anonymous := []cluster.Token{{Role: "gate", ExpiresAt: in(-3)}}
	lost := []cluster.NodeStatus{{State: "degraded"}, {State: "lost"}, {State: "lost"}}

	for _, c := range []struct {
		status cluster.Status
		want   string
	}{
		{cluster.Status{ExpiringCA: in(70), CAPhase: cluster.CAOne}, "expires in 70d; replace it: cpctl cluster rotate-ca"},
		{cluster.Status{ExpiringCA: in(70), CAPhase: cluster.CAAnnounced}, "its rotation waits for: cpctl cluster rotate-ca"},
		{cluster.Status{ExpiringCA: in(70), CAPhase: cluster.CASwitched}, "the previous CA expires in 70d; finish the rotation: cpctl cluster rotate-ca --retire"},
		{cluster.Status{ExpiringCA: in(-2), CAPhase: cluster.CAOne, Nodes: lost}, "expired 2d ago; " + expiredCAHint},
		{token("registrar", "acme", nil), "registrar/a (1f) expires in 2d; give its holders a new one: cpctl token create --role registrar --name a -t acme --ttl 90d --out FILE"},
		{token("mirror", "", &cluster.MirrorScope{AllTenants: true, SigningKeys: true}), "--name a --all-tenants --signing-keys --ttl 90d --out FILE"},
		{token("mirror", "", &cluster.MirrorScope{AllTenants: true, SigningKeys: true, GlobalKeys: true}), "--name a --all-tenants --signing-keys --global --ttl 90d --out FILE"},
		{token("gate", "", &cluster.MirrorScope{Tenants: []string{"x", "y", "z"}, Deleted: []string{"y"}}), "--name a -t x -t z --ttl 90d --out FILE"},
		{token("gate", "", &cluster.MirrorScope{}), "--name a -t SLUG --ttl 90d --out FILE"},
		{cluster.Status{ExpiringTokens: anonymous}, "a gate token expired 3d ago; ask an admin to replace it"},
		{cluster.Status{ExpiringTokens: slices.Repeat(anonymous, maxTokenLines+1)}, "more will expire soon; see: cpctl cluster status -o json"},
	} {
		w := clitest.NewWorld()
		w.StatusAnswer = &c.status
		r := w.Run("cluster", "status")
		assert.Equal(t, 0, r.Code, c.want)
		assert.Empty(t, r.Err, c.want)
		assert.Contains(t, r.Out, c.want+"\n")
	}
}
