package drift

import (
	"fmt"
	"testing"

	"github.com/cpctl/cpctl/pkg/plan"
	"github.com/cpctl/cpctl/pkg/store"
)

// source is a [plan.Source] for manifests without secrets.
type source struct{ plan.Source }

func (source) Meta() store.Meta { return store.Meta{CreatedAt: 1, UpdatedAt: 1, UpdatedBy: "unix/0"} }

func (source) UID(store.Ref) string { return "0198f0c2-6a1e-7c3b-9a55-000000000001" }

// BenchmarkDiff measures both halves of a diff of 1,000 unchanged clients.
func BenchmarkDiff(b *testing.B) {
	wanted := []plan.Wanted{{Kind: "tenant", Tenant: "acme", Manifest: []byte("{}")}}
	for i := range 1000 {
		manifest := fmt.Appendf(nil, `{"client_name":"Client %d","redirect_uris":["https://c%[1]d.example/cb"]}`, i)
		wanted = append(wanted, plan.Wanted{Kind: "client", Tenant: "acme", Name: fmt.Sprint("c", i), Manifest: manifest})
	}
	planFor := func(b *testing.B, img *store.Image) *plan.Plan {
		p, err := plan.New(img, wanted, plan.Options{Owner: "git"}, source{})
		if err != nil {
			b.Fatal(err)
		}
		return p
	}
	tx := store.NewImage().Begin()
	for _, d := range planFor(b, store.NewImage()).Documents() {
		doc, err := (&store.Doc{Path: d.Path, Bytes: d.Bytes}).Stamped(1, 1)
		if err != nil {
			b.Fatal(err)
		}
		tx.LoadDoc(doc)
	}
	img, _ := tx.Freeze(1, 1)

	b.Run("plan", func(b *testing.B) {
		for b.Loop() {
			planFor(b, img)
		}
	})
	b.Run("drift", func(b *testing.B) {
		p := planFor(b, img)
		for b.Loop() {
			if report, err := Find(img, wanted, p, Options{}); err != nil || report.Total > 0 {
				b.Fatalf("Find = %+v, %v, want no drift", report, err)
			}
		}
	})
}
