// Package dataset generates realistic documents for tests and benchmarks: fifty
// tenants with clients, scopes and rotated keys. The output is the same on
// every machine and with every Go release. Each item consists of cpctl
// arguments and a document for stdin; the caller sends them to a cluster.
package dataset

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// Item is one command: a document to create, or a rotation of keys.
type Item struct {
	Ref      store.Ref       // the tenant, scope, client or keyset to create
	Document json.RawMessage // nil for a keyset, which the leader generates
	Stage    int             // items depend only on earlier stages, so one stage may run concurrently
}

// Stages are ordered so that a document is created after those it refers to.
const (
	stageTenants = iota
	stageKeys    // the first rotation creates the keyset
	stageScopes
	stageDependentScopes
	stageClients
	stageRotations // later rotations
)

// Args returns the cpctl arguments, without --server. Pass Document on stdin.
func (i Item) Args() []string {
	switch i.Ref.Kind {
	case "tenant":
		return []string{"tenant", "create", i.Ref.Tenant, "-f", "-"}
	case "keyset":
		if i.Ref.Tenant == store.GlobalOwner {
			return []string{"key", "rotate", "--global", "--emergency", "--reason", "test"}
		}
		return []string{"key", "rotate", "-t", i.Ref.Tenant, "--emergency", "--reason", "test"} // skips the wait for JWKS caches
	}
	return []string{i.Ref.Kind, "create", i.Ref.Name, "-t", i.Ref.Tenant, "-f", "-"}
}

// Request returns the item as an RPC request without an ID.
func (i Item) Request() *mutation.Request {
	r := &mutation.Request{Tenant: i.Ref.Tenant, Name: i.Ref.Name, Patch: i.Document}
	switch i.Ref.Kind {
	case "tenant":
		r.Op, r.Name = mutation.OpTenantCreate, i.Ref.Tenant
	case "scope":
		r.Op = mutation.OpScopeCreate
	case "client":
		r.Op = mutation.OpClientCreate
	case "keyset":
		r.Op, r.Emergency = mutation.OpKeyRotate, true
	}
	return r
}

// Size has the total number of each kind of document. Clients and scopes are
// spread unevenly over the tenants.
type Size struct {
	Tenants, Clients, Scopes int
	Rotations                int // per keyset, including the one that creates it
}

// Full is the size of the complete data set.
var Full = Size{Tenants: 50, Clients: 2000, Scopes: 500, Rotations: 2}

// New returns a data set in dependency order: tenants, keys, scopes, clients
// and then further rotations. It includes the global keyset.
func New(s Size) []Item {
	if s.Tenants < 1 || s.Tenants > len(sectors)*len(places) {
		panic(fmt.Sprintf("a data set has 1 to %d tenants, not %d", len(sectors)*len(places), s.Tenants))
	}
	var items []Item
	owners := []string{store.GlobalOwner}
	scopes, clients := shares(s.Scopes, s.Tenants), shares(s.Clients, s.Tenants)
	for n := range s.Tenants {
		t := newTenant(n)
		owners = append(owners, t.slug)
		items = append(items, Item{store.Ref{Kind: "tenant", Tenant: t.slug}, t.document(), stageTenants})
		have := t.scopes(scopes[n])
		for _, sc := range have {
			items = append(items, Item{store.Ref{Kind: "scope", Tenant: t.slug, Name: sc.name}, sc.document, sc.stage})
		}
		for c := range clients[n] {
			cl := t.client(c, have)
			items = append(items, Item{store.Ref{Kind: "client", Tenant: t.slug, Name: cl.id}, cl.document, stageClients})
		}
	}
	for r := range s.Rotations {
		stage := stageKeys
		if r > 0 {
			stage = stageRotations + r - 1 // rotations of one keyset cannot run concurrently anyway
		}
		for _, o := range owners {
			items = append(items, Item{store.Ref{Kind: "keyset", Tenant: o}, nil, stage})
		}
	}
	slices.SortStableFunc(items, func(a, b Item) int { return a.Stage - b.Stage })
	return items
}

// shares splits n into among parts. Every fifth part is large, and the large
// parts add up to about half of n.
func shares(n, among int) []int {
	out := make([]int, among)
	large := (among + 4) / 5
	for i := range out {
		if i%5 == 0 {
			out[i] = n / 2 / large
		} else {
			out[i] = (n - n/2) / (among - large)
		}
		if among == large {
			out[i] = n / among
		}
	}
	left := n
	for _, o := range out {
		left -= o
	}
	for i := 0; left > 0; i++ {
		out[i%among]++
		left--
	}
	return out
}

// object is a JSON object. Its encoding is deterministic, because encoding/json
// sorts map keys.
type object map[string]any

func (o object) json() json.RawMessage {
	b, err := json.Marshal(o)
	if err != nil {
		panic(err) // all values are encodable
	}
	return b
}

// pick makes a deterministic pseudorandom choice, using splitmix64 of place and
// n.
func pick[T any](place, n int, of ...T) T {
	z := uint64(place)*0x9e3779b97f4a7c15 + uint64(n)*0xd1b54a32d192ed03
	z = (z ^ z>>30) * 0xbf58476d1ce4e5b9
	z = (z ^ z>>27) * 0x94d049bb133111eb
	return of[(z^z>>31)%uint64(len(of))]
}
