//go:build integration

package compat

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/plan"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/issuer"
	"github.com/cpctl/cpctl/test/support/long"
	"github.com/cpctl/cpctl/test/support/trustlogin"
)

// loginAsShop creates a trust for the owner shop, and logs in with it, both at node i.
func (p *pair) loginAsShop(name string, i int) pki.Credentials {
	admin := rpc.NewClient(rpc.Options{Servers: []string{p.Nodes[i].Server()}})
	defer admin.Close()
	trust := trustlogin.Team(name, "shop")
	trust.TTL = store.Duration(time.Hour)
	return trustlogin.New(p.t, admin, p.Address(p.Nodes[i]), issuer.New(p.t), trust)
}

// rights is what a team's login may do in its own tenant, besides reading.
type rights struct{ write, verify bool }

// tryTeam returns the rights of a login at node i in the tenant acme. It checks that the login only reads elsewhere.
func (p *pair) tryTeam(login pki.Credentials, i int) rights {
	p.t.Helper()
	ctx, c := p.t.Context(), rpc.NewClient(rpc.Options{Servers: []string{p.Address(p.Nodes[i])}, Credentials: &login})
	defer c.Close()
	passes := func(_ any, err error) bool {
		if !errors.Is(err, store.ErrDenied) {
			require.NoError(p.t, err)
		}
		return err == nil
	}
	label := fmt.Appendf(nil, `{"labels":{"at":"%d"}}`, time.Now().UnixNano())
	update := func(slug string) bool {
		return passes(c.Write(ctx, &mutation.Request{Op: mutation.OpClientUpdate, Tenant: slug, Name: "job", Patch: label}))
	}
	apply := func(slug, owner string) bool {
		args := cluster.ApplyRequest{Options: plan.Options{Owner: owner, TakeOver: true}}
		return passes(c.Apply(ctx, []plan.Wanted{{Kind: "tenant", Tenant: slug, Manifest: label}}, args))
	}
	verify := func(slug string) bool {
		return passes(c.CheckSecret(ctx, cluster.SecretRequest{Tenant: slug, ClientID: "job", Secret: "a guess"}))
	}

	where := "at " + p.Nodes[i].Name
	assert.True(p.t, passes(c.Get(ctx, cluster.GetRequest{Kind: "client", Tenant: "bank", Name: "job"})), "it reads another tenant %s", where)
	assert.False(p.t, update("bank"), "it changes another tenant %s", where)
	assert.False(p.t, verify("bank"), "it checks another tenant's secret %s", where)
	assert.False(p.t, apply("bank", "shop"), "it takes a tenant %s", where)
	assert.False(p.t, apply("acme", "pay"), "it gives a tenant away %s", where)
	assert.False(p.t, passes(c.Write(ctx, &mutation.Request{Op: mutation.OpTenantCreate, Name: "stray"})), "it creates a tenant by hand %s", where)
	assert.False(p.t, passes(c.Write(ctx, &mutation.Request{Op: mutation.OpKeyRotate, Tenant: store.GlobalOwner, Alg: "EdDSA", Emergency: true})),
		"it rotates the platform's keys %s", where)

	got := rights{write: update("acme"), verify: verify("acme")}
	assert.Equal(p.t, got.write, apply("acme", "shop"), "whether it applies its own tenant %s", where)
	return got
}

// A team's login is a reader wherever a node of 1.14.0 takes part, and such a node stores all that the team needs.
func TestTeamGetsNoMoreBesideThePreviousRelease(t *testing.T) {
	long.Test(t)
	t.Parallel()
	const oldNode, newNode = 0, 1
	old := previous(t)
	p := foundPair(t, []version{old, today})
	for slug, owner := range map[string]string{"acme": "shop", "bank": "pay"} {
		require.NoError(t, os.WriteFile(filepath.Join(p.Dir, slug), []byte("{kind: tenant, slug: "+slug+"}"), 0o600))
		p.exits(0, today, newNode, "apply -f $D/"+slug)
		p.exits(0, today, newNode, fmt.Sprintf("apply -f $D/%s --take-over --owner %s", slug, owner))
		p.exits(0, today, newNode, "client create --grant-type client_credentials "+slug+"/job")
	}
	p.lead(newNode)
	team := p.loginAsShop("shop", newNode)
	p.exits(0, today, newNode, "trust create pay --issuer github --claim repository_id=1 --role operator --owner pay")

	for leader := range p.Nodes {
		p.lead(leader)
		for node := range p.Nodes {
			want := rights{write: node == newNode && leader == newNode, verify: node == newNode}
			assert.Equal(t, want, p.tryTeam(team, node), "at node %d, with leader %d", node, leader)
			if want.write {
				continue
			}

			// A trust that an old node has helped to create only reads, and the command says so.
			name := fmt.Sprintf("lost-%d-%d", leader, node)
			r := p.exits(8, today, node, "trust create --issuer github --claim repository_id=1 --role operator --owner shop "+name)
			assert.Contains(t, r.Stderr, "only lets its callers read")
			assert.Zero(t, p.tryTeam(p.loginAsShop(name+"-login", node), newNode), "a trust from node %d, with leader %d", node, leader)
		}
		p.Identical()
		p.exits(0, today, leader, "cluster check")
	}

	// The previous release reads what this one has stored.
	old.restart(p.Cluster, p.Nodes[newNode])
	for node := range p.Nodes {
		assert.Zero(t, p.tryTeam(team, node), "at node %d, after the downgrade", node)
		assert.Contains(t, string(p.exits(0, old, node, "history tenant/acme").Stdout), "operator/shop (job)")
	}
	assert.Contains(t, string(p.exits(0, old, newNode, "audit --type apply -o json").Stdout), "with --take-over")
	for _, line := range []string{
		"audit --verify", "cluster check", "snapshot save $D/a.tgz", "snapshot verify $D/a.tgz", "cluster policy --key-import admins",
		"trust delete pay --yes", "trust create pay --issuer github --claim repository_id=1 --role reader",
	} {
		p.exits(0, old, newNode, line)
	}

	// After another upgrade, the team has its tenants again. A trust that took another's name meanwhile has no owner.
	for _, n := range p.Nodes {
		today.restart(p.Cluster, n)
	}
	for node := range p.Nodes {
		assert.Equal(t, rights{write: true, verify: true}, p.tryTeam(team, node), "at node %d, after the upgrade", node)
	}
	trusts := string(p.exits(0, today, newNode, "trust list").Stdout)
	assert.Regexp(t, `(?m)^shop +operator of shop `, trusts)
	assert.Regexp(t, `(?m)^pay +reader `, trusts)
	p.Identical()
}
