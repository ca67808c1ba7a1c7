package write

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/cpctl/cpctl/internal/node/coretest"
	"github.com/cpctl/cpctl/internal/node/propose"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

func tenantAt(slug, issuer string) *mutation.Request {
	req := tenantNamed(slug)
	req.Patch = json.RawMessage(fmt.Sprintf(`{"issuer": %q}`, issuer))
	return req
}

func TestIssuerURLsAreUnique(t *testing.T) {
	c := newWorld(t)
	c.must(tenantAt("acme", "https://id.example"))
	c.must(tenantAt("pathed", "https://id.example/a"))
	c.must(tenantAt("local", "https://localhost"))
	c.must(tenantNamed("other"))

	for _, issuer := range []string{"https://id.example/", "https://id.example//", "https://id.example:80", "https://id.example/%61", "http://localhost"} {
		dryRun := tenantAt("new", issuer)
		dryRun.DryRun = true
		for _, req := range []*mutation.Request{tenantAt("new", issuer), dryRun, updateTenant("other", fmt.Sprintf(`{"issuer": %q}`, issuer))} {
			if _, err := c.write(req); !errors.Is(err, store.ErrInvalid) || !strings.Contains(err.Error(), "would be served at the same URLs") {
				t.Errorf("%s with %s: %v, want a collision", req.Op, issuer, err)
			}
		}
	}
	c.must(updateTenant("acme", `{"issuer": "https://id.example/"}`))
	c.must(tenantAt("ported", "https://id.example:8443"))
}

func TestStoredIssuerCollisionAllowsUnrelatedUpdates(t *testing.T) {
	c := newWorld(t)
	c.must(tenantAt("acme", "https://id.example"))
	c.must(tenantAt("other", "https://other.example"))

	// An earlier version accepted this update, and the applier still does.
	doc := c.leader.Image().Get(store.TenantPath("other"))
	tenant := *doc.Head.(*store.Tenant)
	tenant.CreateRevision, tenant.Revision = 0, 0
	payload := bytes.Replace(store.Encode(&tenant), []byte("https://other.example"), []byte("https://id.example/"), 1)
	c.leader.Put(mutation.Mutation{Kind: mutation.TenantUpdate, Tenant: "other", Base: doc.Revision, Payload: payload})

	c.must(updateTenant("acme", `{"display_name": "Acme"}`))
	c.must(updateTenant("other", `{"display_name": "Other", "issuer": "https://id.example/"}`))
	if _, err := c.write(updateTenant("other", `{"issuer": "https://id.example:80"}`)); !errors.Is(err, store.ErrInvalid) {
		t.Errorf("another colliding spelling: %v, want invalid", err)
	}
	c.must(updateTenant("other", `{"issuer": "https://other.example"}`))
}

// slowLeader builds commands at once, but applies them only after commit is closed. Like the real
// proposer, it applies a command even if its caller has given up.
type slowLeader struct {
	*coretest.Leader
	commit   chan struct{}
	inFlight *sync.WaitGroup
}

func (l slowLeader) Propose(ctx context.Context, build func(store.Time) (*mutation.Command, error)) propose.Outcome {
	command, err := build(l.Now())
	if err != nil {
		return propose.Outcome{Err: err}
	}
	done := make(chan propose.Outcome, 1)
	l.inFlight.Go(func() {
		<-l.commit
		done <- l.Leader.Propose(ctx, func(store.Time) (*mutation.Command, error) { return command, nil })
	})
	select {
	case outcome := <-done:
		return outcome
	case <-ctx.Done():
		return propose.Outcome{Err: propose.UnknownOutcome("the caller gave up")}
	}
}

func TestConcurrentRequestsCannotShareAnIssuer(t *testing.T) {
	for _, givesUp := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c := newWorld(t)
			var all sync.WaitGroup
			commit := make(chan struct{})
			c.Node = slowLeader{c.leader, commit, &all}

			// The first request is in flight when the second one is checked.
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			first := newTenant("acme")
			first.Patch = json.RawMessage(`{"issuer": "https://id.example"}`)
			all.Go(func() { _, _ = c.Write(ctx, first, access.Local("0")) })
			synctest.Wait()
			if givesUp {
				cancel()
				synctest.Wait()
			}
			var second error
			all.Go(func() { _, second = c.write(tenantAt("other", "https://id.example/")) })
			synctest.Wait()
			close(commit)
			all.Wait()

			if owners := c.leader.Image().TenantsAt("id.example"); len(owners) != 1 || !errors.Is(second, store.ErrInvalid) {
				t.Errorf("first caller gives up: %t; the issuer belongs to %q, and the second request got %v", givesUp, owners, second)
			}
		})
	}
}
