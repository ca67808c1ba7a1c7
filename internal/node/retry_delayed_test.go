package node

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// The first attempt of a request is delayed, and its retry gets a response. When the
// first attempt finally arrives, the state would allow it, but it must get the same
// response as the retry.
func TestDelayedFirstAttemptGetsTheRetrysResponse(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1")
		c.must(tenantNamed("acme"))
		web := func() *mutation.Request { return clientNamed("acme", "web") }
		renamed := func(name string) *mutation.Request {
			return &mutation.Request{
				Op:     mutation.OpClientUpdate,
				Tenant: "acme",
				Name:   "web",
				Patch:  json.RawMessage(`{"client_name":"` + name + `"}`),
			}
		}
		gone := func() *mutation.Request {
			return &mutation.Request{Op: mutation.OpClientDelete, Tenant: "acme", Name: "web", IgnoreNotFound: true}
		}
		unlessThere := web()
		unlessThere.IfNotExists = true
		strictly := gone()
		strictly.IgnoreNotFound = false
		scoped := web()
		scoped.Patch = json.RawMessage(`{"redirect_uris":["https://web.example/cb"],"scopes":["orders"]}`)
		for _, tt := range []struct {
			fact    string
			before  []*mutation.Request
			request *mutation.Request
			wantErr error               // the retry's error; nil if the retry succeeds without changing anything
			after   []*mutation.Request // changes that would let the request succeed
		}{
			{
				fact:    "create an existing client",
				before:  []*mutation.Request{web()},
				request: web(),
				wantErr: store.ErrExists,
				after:   []*mutation.Request{gone()},
			},
			{
				fact:    "create if not exists",
				before:  []*mutation.Request{web()},
				request: unlessThere,
				after:   []*mutation.Request{gone()},
			},
			{
				fact:    "create with a missing scope",
				request: scoped,
				wantErr: store.ErrInvalid,
				after:   []*mutation.Request{{Op: mutation.OpScopeCreate, Tenant: "acme", Name: "orders"}},
			},
			{
				fact:    "update a missing client",
				request: renamed("Web"),
				wantErr: store.ErrNotFound,
				after:   []*mutation.Request{web()},
			},
			{
				fact:    "an update that changes nothing",
				before:  []*mutation.Request{web(), renamed("Web")},
				request: renamed("Web"),
				after:   []*mutation.Request{renamed("Shop")},
			},
			{
				fact:    "delete a missing client",
				request: strictly,
				wantErr: store.ErrNotFound,
				after:   []*mutation.Request{web()},
			},
			{
				fact:    "delete and ignore not found",
				request: gone(),
				after:   []*mutation.Request{web()},
			},
		} {
			c.must(gone())
			for _, r := range tt.before {
				c.must(r)
			}
			tt.request.ID = strings.ReplaceAll(tt.fact, " ", "-")
			again := *tt.request
			again.Again = true
			a, err := c.write(&again)
			require.ErrorIs(t, err, tt.wantErr, "%s: the retry", tt.fact)
			if err == nil {
				require.Equal(t, mutation.Unchanged, a.Outcome, "%s: the retry", tt.fact)
				require.Equal(t, "client/acme/web", a.Name, "%s: the retry", tt.fact)
				require.False(t, a.Replayed, "%s: Replayed of the retry", tt.fact)
			}
			var revision uint64
			for _, r := range tt.after {
				revision = c.must(r).Revision
			}
			a, err = c.write(tt.request)
			assert.ErrorIs(t, err, tt.wantErr, "%s: the delayed first attempt", tt.fact)
			if err == nil {
				assert.Equal(t, mutation.Unchanged, a.Outcome, "%s: the delayed first attempt", tt.fact)
				assert.Equal(t, "client/acme/web", a.Name, "%s: the delayed first attempt", tt.fact)
				assert.True(t, a.Replayed, "%s: Replayed of the delayed first attempt", tt.fact)
			}
			cleanup, wantRevision := c.must(gone()), revision
			if cleanup.Outcome == mutation.Deleted {
				wantRevision++
			}
			assert.Equal(t, wantRevision, cleanup.Revision, "%s: the delayed attempt must change nothing", tt.fact)
		}
	})
}
