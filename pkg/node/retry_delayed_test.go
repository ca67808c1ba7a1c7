package node

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"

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
			return &mutation.Request{Op: mutation.OpClientUpdate, Tenant: "acme", Name: "web", Patch: json.RawMessage(`{"client_name":"` + name + `"}`)}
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
			{"create an existing client", []*mutation.Request{web()}, web(), store.ErrExists, []*mutation.Request{gone()}},
			{"create if not exists", []*mutation.Request{web()}, unlessThere, nil, []*mutation.Request{gone()}},
			{"create with a missing scope", nil, scoped, store.ErrInvalid, []*mutation.Request{{Op: mutation.OpScopeCreate, Tenant: "acme", Name: "orders"}}},
			{"update a missing client", nil, renamed("Web"), store.ErrNotFound, []*mutation.Request{web()}},
			{"an update that changes nothing", []*mutation.Request{web(), renamed("Web")}, renamed("Web"), nil, []*mutation.Request{renamed("Shop")}},
			{"delete a missing client", nil, strictly, store.ErrNotFound, []*mutation.Request{web()}},
			{"delete and ignore not found", nil, gone(), nil, []*mutation.Request{web()}},
		} {
			c.must(gone())
			for _, r := range tt.before {
				c.must(r)
			}
			tt.request.ID = strings.ReplaceAll(tt.fact, " ", "-")
			again := *tt.request
			again.Again = true
			a, err := c.write(&again)
			if !errors.Is(err, tt.wantErr) || err == nil && (a.Outcome != mutation.Unchanged || a.Name != "client/acme/web" || a.Replayed) {
				t.Fatalf("%s: %+v, %v, want %v", tt.fact, a, err, tt.wantErr)
			}
			var revision uint64
			for _, r := range tt.after {
				revision = c.must(r).Revision
			}
			a, err = c.write(tt.request)
			if !errors.Is(err, tt.wantErr) || err == nil && (a.Outcome != mutation.Unchanged || a.Name != "client/acme/web" || !a.Replayed) {
				t.Errorf("%s, and the first attempt arrives: done: %v, %v, want %v", tt.fact, err == nil, err, tt.wantErr)
			}
			if is := c.must(gone()); is.Outcome == mutation.Deleted && is.Revision != revision+1 || is.Outcome != mutation.Deleted && is.Revision != revision {
				t.Errorf("%s: then the state was changed at %d, before that at %d", tt.fact, is.Revision, revision)
			}
		}
	})
}
