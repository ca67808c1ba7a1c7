package write

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

func tenantAt(slug, issuer string) *mutation.Request {
	req := tenantNamed(slug)
	req.Patch = json.RawMessage(fmt.Sprintf(`{"issuer": %q}`, issuer))
	return req
}

func TestIssuersAreUniqueByAddress(t *testing.T) {
	c := newWorld(t)
	c.must(tenantAt("acme", "https://id.example"))
	c.must(tenantAt("pathed", "https://id.example/a"))
	c.must(tenantAt("local", "https://localhost"))
	c.must(tenantNamed("other"))

	for _, issuer := range []string{"https://id.example/", "https://id.example//", "https://id.example:80", "https://id.example/%61", "http://localhost"} {
		dryRun := tenantAt("new", issuer)
		dryRun.DryRun = true
		for _, req := range []*mutation.Request{tenantAt("new", issuer), dryRun, updateTenant("other", fmt.Sprintf(`{"issuer": %q}`, issuer))} {
			if _, err := c.write(req); !errors.Is(err, store.ErrInvalid) || !strings.Contains(err.Error(), "is served at the same URLs") {
				t.Errorf("%s with %s: %v, want a collision", req.Op, issuer, err)
			}
		}
	}
	c.must(updateTenant("acme", `{"issuer": "https://id.example/"}`))
	c.must(tenantAt("ported", "https://id.example:8443"))
}

func TestAStoredIssuerCollisionAcceptsUnrelatedUpdates(t *testing.T) {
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
