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

// 1.15.0 knows the teams of trusts. It takes a login whose name has an owner for a reader, unless a newer node has
// forwarded the request. It keeps that name, and so the owner, when it renews the certificate.
func TestTokenForAnOwnerGetsNoMoreBesideThePreviousRelease(t *testing.T) {
	long.Test(t)
	t.Parallel()
	const oldNode, newNode = 0, 1
	old, operator := previous(t), rights{write: true, verify: true}
	p := foundPair(t, []version{old, today})
	for slug, owner := range map[string]string{"acme": "shop", "bank": "pay"} {
		require.NoError(t, os.WriteFile(filepath.Join(p.Dir, slug), []byte("{kind: tenant, slug: "+slug+"}"), 0o600))
		p.exits(0, today, newNode, fmt.Sprintf("apply -f $D/%s --owner %s", slug, owner))
		p.exits(0, today, newNode, "client create --grant-type client_credentials "+slug+"/job")
	}
	admin := rpc.NewClient(rpc.Options{Servers: []string{p.Nodes[newNode].Server()}})
	defer admin.Close()

	// An old leader creates a team's trust, but no such token.
	p.lead(oldNode)
	trust := trustlogin.Team("shop-ci", "shop")
	trust.TTL = store.Duration(time.Hour)
	withTrust := trustlogin.New(t, admin, p.Address(p.Nodes[oldNode]), issuer.New(t), trust)
	for node := range p.Nodes {
		p.exits(2, today, node, "token create --role operator --name backend --owner shop")
	}
	p.exits(2, old, oldNode, "token create --role reader --name backend:shop")

	p.lead(newNode)
	withToken := trustlogin.WithToken(t, admin, p.Address(p.Nodes[oldNode]), "backend", "shop")
	for leader := range p.Nodes {
		p.lead(leader)
		withToken = trustlogin.Renew(t, withToken, p.Address(p.Nodes[oldNode]))
		p.Settled()
		assert.Zero(t, p.tryTeam(withToken, oldNode), "the token at the old node, with leader %d", leader)
		assert.Equal(t, operator, p.tryTeam(withToken, newNode), "the token at the new node, with leader %d", leader)
		for node := range p.Nodes {
			assert.Equal(t, operator, p.tryTeam(withTrust, node), "the trust at node %d, with leader %d", node, leader)
		}
		p.Identical()
	}

	// The previous release reads what this one has stored.
	old.restart(p.Cluster, p.Nodes[newNode])
	withToken = trustlogin.Renew(t, withToken, p.Address(p.Nodes[newNode]))
	p.Settled()
	for node := range p.Nodes {
		assert.Zero(t, p.tryTeam(withToken, node), "the token at node %d, after the downgrade", node)
		assert.Equal(t, operator, p.tryTeam(withTrust, node), "the trust at node %d, after the downgrade", node)
		assert.Contains(t, string(p.exits(0, old, node, "history --by backend:shop").Stdout), "tenant/acme")
	}
	for _, line := range []string{"audit --verify", "cluster check", "snapshot save $D/a.tgz", "snapshot verify $D/a.tgz"} {
		p.exits(0, old, newNode, line)
	}

	// After another upgrade, the token's login has its tenants again.
	for _, n := range p.Nodes {
		today.restart(p.Cluster, n)
	}
	for node := range p.Nodes {
		assert.Equal(t, operator, p.tryTeam(withToken, node), "the token at node %d, after the upgrade", node)
	}
	p.Identical()
}
