package plan

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/internal/login/loginreview"
	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// tenantsOf returns manifests for the given number of tenants and of clients per
// tenant.
func tenantsOf(tenants, clients int) (all []Wanted) {
	for t := range tenants {
		slug := fmt.Sprintf("t%02d", t)
		all = append(all, Wanted{Kind: "tenant", Tenant: slug, Manifest: json.RawMessage(`{"display_name":"T"}`)})
		for c := range clients {
			all = append(all, Wanted{Kind: "client", Tenant: slug, Name: fmt.Sprintf("c%04d", c),
				Manifest: fmt.Appendf(nil, `{"client_name":"Client %d","redirect_uris":["https://c%d.example/cb"],"token_endpoint_auth_method":"none","scopes":["openid","profile"]}`, c, c)})
		}
	}
	return all
}

// BenchmarkNew plans 10,000 clients that are new, unchanged, or no longer in the
// manifests.
func BenchmarkNew(b *testing.B) {
	s := &source{uids: map[store.Ref]string{}, now: start}
	wanted := tenantsOf(20, 500)
	empty := store.NewImage()
	p, err := New(empty, wanted, mine, s)
	if err != nil {
		b.Fatal(err)
	}
	docs := p.Documents()
	paths := make([]string, len(docs))
	for i, d := range docs {
		paths[i] = d.Path
	}
	payload, err := json.Marshal(mutation.Change{Before: empty.DigestOf(paths), Docs: docs})
	if err != nil {
		b.Fatal(err)
	}
	command := &mutation.Command{Op: "apply", Actor: "unix/0", Time: start, Level: 2, Mutations: []mutation.Mutation{{Kind: mutation.SysChange, Payload: payload}}}

	b.Run("new", func(b *testing.B) {
		for b.Loop() {
			if _, err := New(empty, wanted, mine, s); err != nil {
				b.Fatal(err)
			}
		}
	})
	b.Run("validate", func(b *testing.B) {
		for b.Loop() {
			if refusal := applier.CheckDocuments(empty, command, docs); refusal != nil {
				b.Fatalf("CheckDocuments refused the change: %v", refusal)
			}
		}
	})
	b.Run("check", func(b *testing.B) {
		for b.Loop() {
			if r := applier.Check(empty, command); r.Refusal != nil {
				b.Fatalf("Check refused the change: %v", r.Refusal)
			}
		}
	})

	tx := empty.Overlay()
	if r := applier.Apply(tx, 1, command); r.Refusal != nil {
		b.Fatalf("Apply refused the change: %v", r.Refusal)
	}
	full, _ := tx.Freeze(1, 1)
	b.Run("unchanged", func(b *testing.B) {
		for b.Loop() {
			p, err := New(full, wanted, mine, s)
			if err != nil {
				b.Fatal(err)
			}
			if len(p.Objects) > 0 {
				b.Fatalf("the plan has %d objects, want none", len(p.Objects))
			}
		}
	})
	b.Run("left", func(b *testing.B) {
		tenants := slices.DeleteFunc(slices.Clone(wanted), func(w Wanted) bool { return w.Kind != "tenant" })
		for b.Loop() {
			p, err := New(full, tenants, mine, s)
			if err != nil {
				b.Fatal(err)
			}
			if want := len(wanted) - len(tenants); p.LeftTotal != want {
				b.Fatalf("LeftTotal = %d, want %d", p.LeftTotal, want)
			}
		}
	})
}

// BenchmarkRestrictions plans and guards an apply that creates a tenant with 10,000 clients, and one that
// changes the audience of all of them. Compare the results for 200 restrictions with those for none.
func BenchmarkRestrictions(b *testing.B) {
	manifests := func(restrictions int, audience string) []Wanted {
		var restrict []string
		for i := range restrictions / 2 {
			restrict = append(restrict, fmt.Sprintf(`{"client":"c%d","allow":[]},{"resource":"https://api%[1]d.example","allow":[]}`, i))
		}
		tenant := `{"login":{"upstream":"corp","allow":[{"groups":"eng"}],"restrict":[` + strings.Join(restrict, ",") + `]}}`
		all := []Wanted{{Kind: "tenant", Tenant: "acme", Manifest: json.RawMessage(tenant)}}
		for i := range 10_000 {
			all = append(all, Wanted{Kind: "client", Tenant: "acme", Name: fmt.Sprint("c", i), Manifest: fmt.Appendf(nil,
				`{"redirect_uris":["https://c%d.example/cb"],"token_endpoint_auth_method":"none","audience":["https://api%[1]d.example"%s]}`, i, audience)})
		}
		return all
	}
	s := &source{uids: map[store.Ref]string{}, now: start}
	guarded := func(b *testing.B, img *store.Image, wanted []Wanted) *Plan {
		p, err := New(img, wanted, mine, s)
		if err == nil {
			err = p.CheckAccess(img, loginreview.Guard{})
		}
		if err != nil {
			b.Fatal(err)
		}
		return p
	}

	for _, restrictions := range []int{0, 200} {
		wanted, changed := manifests(restrictions, ""), manifests(restrictions, `,"chat"`)
		tx := store.NewImage().Begin()
		for _, d := range guarded(b, store.NewImage(), wanted).Documents() {
			doc, err := (&store.Doc{Path: d.Path, Bytes: d.Bytes}).Stamped(1, 1)
			if err != nil {
				b.Fatal(err)
			}
			tx.LoadDoc(doc)
		}
		full, _ := tx.Freeze(1, 1)
		b.Run(fmt.Sprint("create/", restrictions), func(b *testing.B) {
			for b.Loop() {
				guarded(b, store.NewImage(), wanted)
			}
		})
		b.Run(fmt.Sprint("update/", restrictions), func(b *testing.B) {
			for b.Loop() {
				guarded(b, full, changed)
			}
		})
	}
}
