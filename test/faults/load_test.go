//go:build integration

package faults

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/histories"
	"github.com/cpctl/cpctl/test/support/load"
)

// slugs are the tenants that the writers use. There are few, so that writes
// conflict. The first is never deleted.
var slugs = []string{"acme", "globex", "initech", "umbrella"}

const (
	writers = 16
	clients = 6 // clients per tenant; the first two have secrets
	scopes  = 3
)

func clientID(n int) string  { return fmt.Sprintf("app-%d", n) }
func scopeName(n int) string { return fmt.Sprintf("orders:%d", n) }

// everyPath returns the paths of all documents that the writers may create.
func everyPath() (paths []string) {
	for _, slug := range slugs {
		paths = append(paths, store.TenantPath(slug), store.KeysetPath(slug), store.ScopePath(slug, "openid"))
		for n := range clients {
			paths = append(paths, store.ClientPath(slug, clientID(n)))
		}
		for n := range scopes {
			paths = append(paths, store.ScopePath(slug, scopeName(n)))
		}
	}
	return paths
}

// request returns a random write.
func request(rng *rand.Rand, l *load.Ledger, label string) *mutation.Request {
	tenant := slugs[rng.IntN(len(slugs))]
	n := rng.IntN(clients)
	req := &mutation.Request{ID: load.NewID(), Tenant: tenant, Name: clientID(n)}
	members := histories.Labels(label)
	// Most writes should succeed, but some are invalid on purpose, and some conflict with
	// concurrent writes.
	there := l.RevisionOf(store.ClientPath(tenant, req.Name))
	p := rng.IntN(100)
	switch {
	case l.RevisionOf(store.TenantPath(tenant)) == 0 && p < 90, p < 2 && tenant != slugs[0]:
		req.Op, req.Name = mutation.OpTenantCreate, tenant
	case p < 4 && tenant != slugs[0]:
		req.Op, req.Name = mutation.OpTenantDelete, tenant
	case p < 10:
		req.Op, req.Name = mutation.OpTenantUpdate, tenant
	case p < 20:
		if tenant == slugs[0] && rng.IntN(4) > 0 { // rotate this tenant's keys rarely: it is never deleted, and a keyset holds at most 64 keys
			tenant = slugs[1]
		}
		req.Op, req.Tenant, req.Name, req.Alg = mutation.OpKeyRotate, tenant, "", "EdDSA"
		req.Emergency = true
	case p < 28:
		req.Op, req.Name = mutation.OpScopeCreate, scopeName(rng.IntN(scopes))
		if l.RevisionOf(store.ScopePath(tenant, req.Name)) > 0 {
			req.Op = mutation.OpScopeDelete
		}
	case there == 0 && p < 90:
		req.Op = mutation.OpClientCreate
		members["token_endpoint_auth_method"] = "client_secret_basic"
		members["grant_types"] = []string{"client_credentials"}
		if n >= 2 {
			members["token_endpoint_auth_method"] = "none"
			members["grant_types"] = []string{"authorization_code"}
			members["redirect_uris"] = []string{"https://" + req.Name + "." + tenant + ".example/cb"}
		}
	case p < 45:
		req.Op = mutation.OpClientDelete
	case p < 52 && n < 2:
		req.Op, req.Overlap = mutation.OpClientSecretRotate, new(store.Duration)
	case p < 70: // this write is conditional, so it may conflict
		req.Op, req.IfRevision = mutation.OpClientUpdate, &there
	default:
		req.Op = mutation.OpClientUpdate
	}
	if mutation.OutcomeOf(req.Op) == mutation.Created || mutation.OutcomeOf(req.Op) == mutation.Updated {
		patch, err := json.Marshal(members)
		if err != nil {
			panic(err) // strings are always encodable
		}
		req.Patch = patch
	}
	return req
}
