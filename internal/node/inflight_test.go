package node

import (
	"context"
	"encoding/json"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
	"uuid"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/node/prepare"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/plan"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// In these tests, a caller times out while its command is in flight. Whatever it has reserved must stay reserved.

// commitTime is how long a commit takes after [trio.slowCommits]. It is longer than the timeout of [briefly].
const commitTime = 400 * time.Millisecond

func (c *trio) slowCommits() { c.network().SetLatency(commitTime / 2) }

// abandon sends a write that times out, and checks that its caller does not have to wait any longer.
func (c *trio) abandon(req *mutation.Request) error {
	c.t.Helper()
	req.ID, req.Seed = uuid.New().String(), make([]byte, 32)
	n, begun := c.leader(), time.Now()
	_, err := n.Writer.Write(briefly(c.t), req, access.Local("0"))
	assert.Less(c.t, time.Since(begun), commitTime/2, "the time until the response")
	return err
}

func TestApplyIsCheckedAgainstARestrictionWhoseCallerHasLeft(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2", "n3")
		n := c.leader()
		c.must(&mutation.Request{Op: mutation.OpTenantCreate, Name: "acme", Patch: json.RawMessage(`{"login": {"upstream": "corp", "allow": [{"groups": "eng"}]}}`)})
		apply := func(audience string, planned func([]plan.Object)) error {
			manifest := `{"token_endpoint_auth_method": "none", "redirect_uris": ["https://web.example/cb"], "audience": ["` + audience + `"]}`
			req := &cluster.ApplyRequest{RequestID: audience, GuardAccess: true, Options: plan.Options{Owner: "git"}, Planned: planned}
			_, err := n.Manifests.Apply(c.soon(), req, []plan.Wanted{{Kind: "client", Tenant: "acme", Name: "web", Manifest: json.RawMessage(manifest)}}, access.Local("0"))
			return err
		}
		require.NoError(t, apply("ledger", nil))

		c.slowCommits()
		err := apply("books", func([]plan.Object) {
			restrict := json.RawMessage(`{"login": {"restrict": [{"resource": "ledger", "allow": []}]}}`)
			assert.ErrorIs(t, c.abandon(&mutation.Request{Op: mutation.OpTenantUpdate, Name: "acme", Patch: restrict}), store.ErrUnknown)
		})
		assert.ErrorIs(t, err, store.ErrRefused)
	})
}

func TestClosingTheGateWaitsForAWriteWhoseCallerHasLeft(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2", "n3")
		n := c.leader()
		c.slowCommits()
		require.ErrorIs(t, c.abandon(tenantNamed("acme")), store.ErrUnknown)

		require.NoError(t, n.Restorer.Writers.Close(c.soon()))
		defer n.Restorer.Writers.Open()
		assert.NotNil(t, n.Image().Get(store.TenantPath("acme")))
	})
}

func TestRestoreWhoseCallerHasLeftBlocksWritersUntilItsCommit(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2", "n3")
		n := c.leader()
		archive := archiveOf(t, n)
		c.must(tenantNamed("acme"))
		c.slowCommits()

		ctx, leave := context.WithCancel(c.soon())
		defer leave()
		c.before.Store(new(func(_ string, command *mutation.Command) {
			if command.ID == "r" {
				time.AfterFunc(commitTime/10, leave)
			}
		}))
		var restore sync.WaitGroup
		defer restore.Wait()
		restore.Go(func() {
			_, err := n.Restorer.Restore(ctx, strings.NewReader(archive), cluster.RestoreRequest{RequestID: "r"}, access.Local("0"))
			assert.ErrorIs(t, err, store.ErrUnknown)
		})
		<-ctx.Done()
		synctest.Wait()

		require.NoError(t, n.Restorer.Writers.Close(c.soon()))
		defer n.Restorer.Writers.Open()
		assert.Nil(t, n.Image().Get(store.TenantPath("acme")), "the tenant when the gate has opened again")
	})
}

func TestOldJWKSMaxAgeOfACallerThatHasLeftIsNotOverwritten(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2", "n3")
		for _, slug := range []string{"acme", "globex"} {
			c.setKeyPolicy(mutation.OpTenantCreate, slug, `"jwks_max_age":"10m"`)
			c.must(&mutation.Request{Op: mutation.OpKeyRotate, Tenant: slug})
		}
		n := c.leader()
		c.slowCommits()

		lower := func(slug string) *mutation.Request {
			return &mutation.Request{ID: slug, Op: mutation.OpTenantUpdate, Name: slug, Patch: json.RawMessage(`{"key_policy": {"jwks_max_age": "1m"}}`)}
		}
		require.ErrorIs(t, c.abandon(lower("acme")), store.ErrUnavailable)
		_, err := n.Writer.Write(c.soon(), lower("globex"), access.Local("0"))
		require.NoError(t, err)
		assert.Len(t, prepare.CachedKeySetsOf(n.Image()), 2)
	})
}
