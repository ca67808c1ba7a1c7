package certs

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// A reader with the separator in its name is a team, so no other request may put it there.
func TestTokenNamesAnOwnerOnlyForAnUnboundOperator(t *testing.T) {
	t.Parallel()
	l := newLeader(t)
	l.Write(mutation.Request{Op: mutation.OpTenantCreate, Name: "acme"})
	create := func(role access.Role, name, tenant string) error {
		token := pki.NewToken()
		req := cluster.TokenRequest{ID: token.ID, Hash: token.Hash(), Role: string(role), Name: name, Tenant: tenant, TTL: store.Duration(time.Hour)}
		if role.Mirrors() {
			req.Mirror = &cluster.MirrorScope{AllTenants: true}
		}
		_, err := l.issuer.CreateToken(t.Context(), req, access.Local("0"))
		return err
	}

	for _, role := range []access.Role{access.Node, access.Admin, access.Reader, access.Verifier, access.Auditor, access.Backup, access.Mirror, access.Gate} {
		assert.ErrorIs(t, create(role, "ci:shop", ""), store.ErrInvalid, "role %s", role)
	}
	for _, role := range []access.Role{access.Operator, access.Reader, access.Registrar} {
		assert.ErrorIs(t, create(role, "ci:shop", "acme"), store.ErrInvalid, "role %s in a tenant", role)
	}
	longest := "ci:" + strings.Repeat("a", maxBoundName-len("ci:"))
	for _, name := range []string{"ci:", ":shop", "ci:shop:pay", "ci:shop/", "ci:shop@acme", "c/i:shop", longest + "a"} {
		assert.ErrorIs(t, create(access.Operator, name, ""), store.ErrInvalid, "name %q", name)
	}

	_, err := l.enrol(enrolRequest(t, l.makeToken(access.Operator, longest, ""), "", ""))
	assert.NoError(t, err, "the longest name")
}

func TestTokenForAnOwnerStaysAReaderWithThatOwnerAfterARenewal(t *testing.T) {
	t.Parallel()
	l := newLeader(t)
	identify := func(e *cluster.Enrolment, err error) access.Actor {
		require.NoError(t, err)
		id, err := pki.Credentials{CertPEM: e.CertPEM}.Identity()
		require.NoError(t, err)
		assert.Equal(t, access.Reader, id.Role, "the role that an earlier version sees")
		assert.Equal(t, "shop/pr", id.Owner)
		assert.Equal(t, "operator/ci:shop/pr", id.String())
		return id.Actor("10.0.0.9:4711")
	}
	csr, _, err := pki.NewCSR("ci:pay") // the name in a request has no effect
	require.NoError(t, err)

	first := identify(l.enrol(enrolRequest(t, l.makeToken(access.Operator, "ci:shop/pr", ""), "", "ci:pay")))
	identify(l.issuer.Renew(t.Context(), csr, first))

	first.Name, first.Owner = "ci:pay", "pay"
	_, err = l.issuer.Renew(t.Context(), csr, first)
	assert.ErrorIs(t, err, store.ErrDenied, "a renewal under another owner")
}
