package node

import (
	"fmt"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// Commands print no note for the current levels, so their tests cannot see what a node reports to other programs.

func TestRaisedLevelIsInTheNoteOfAWrite(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1")
		c.must(tenantNamed("acme"))
		c.must(clientNamed("acme", "web"))
		revokeSecret := func(dryRun bool) (note string) {
			return c.must(&mutation.Request{Op: mutation.OpClientSecretRotate, Tenant: "acme", Name: "web", Overlap: new(store.Duration), DryRun: dryRun}).Note
		}

		assert.Contains(t, revokeSecret(true), "this would raise the cluster level to 4")
		assert.Contains(t, revokeSecret(false), "this raised the cluster level to 4")
		assert.NotContains(t, revokeSecret(false), "level", "the second revocation")
	})
}

func TestRaisedLevelIsInTheResponseThatRaisesIt(t *testing.T) {
	t.Parallel()
	admin := access.Local("0")
	for kind, request := range map[string]func(c *trio, name string, token pki.Token) (raisedLevel uint32){
		"token": func(c *trio, name string, token pki.Token) uint32 {
			req := cluster.TokenRequest{ID: token.ID, Hash: token.Hash(), Role: "backup", Name: name, TTL: store.Duration(time.Hour)}
			r, err := c.leader().CreateToken(c.soon(), req, admin)
			require.NoError(c.t, err)
			return r.RaisedLevel
		},
		"trust": func(c *trio, name string, token pki.Token) uint32 {
			trust := mutation.Trust{ID: token.ID, Name: name, Issuer: "https://ci.example", Role: "reader", Claims: []mutation.Claim{{Name: "sub", Value: name}}}
			r, err := c.leader().CreateTrust(c.soon(), trust, admin)
			require.NoError(c.t, err)
			return r.RaisedLevel
		},
		"policy": func(c *trio, _ string, _ pki.Token) uint32 {
			req := cluster.PolicyRequest{Set: &cluster.Policy{KeyImport: cluster.KeyImportAdmins}, RequestID: uuid.NewString()}
			r, err := c.leader().Policy(c.soon(), req, admin)
			require.NoError(c.t, err)
			return r.RaisedLevel
		},
	} {
		t.Run(kind, func(t *testing.T) {
			simnet.Run(t, func(t *testing.T) {
				c := newTrio(t, "n1")
				for i, want := range []uint32{4, 0} {
					token, err := pki.NewToken()
					require.NoError(t, err)
					assert.Equal(t, want, request(c, fmt.Sprint("job-", i), token), "RaisedLevel of request %d", i)
				}
			})
		})
	}
}
