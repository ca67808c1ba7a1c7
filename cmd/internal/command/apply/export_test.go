package apply

import (
	"encoding/json"
	"io"
	"testing"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/manifest"
	"github.com/cpctl/cpctl/cmd/internal/reading"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/dataset"
)

// someState is what reading.ReadState returns of a data set.
func someState(b *testing.B, size dataset.Size) []reading.Object {
	b.Helper()
	var all []reading.Object
	for _, item := range dataset.New(size) {
		var doc any
		var err error
		switch item.Ref.Kind {
		case "tenant":
			doc, err = store.CompleteTenant(nil, item.Document)
		case "client":
			doc, err = store.CompleteClient(nil, item.Ref.Tenant, item.Ref.Name, item.Document)
		case "scope":
			doc, err = store.CompleteScope(nil, item.Ref.Tenant, item.Ref.Name, item.Document)
		default:
			continue
		}
		if err != nil {
			b.Fatal(err)
		}
		all = append(all, reading.Object{Ref: item.Ref, Document: json.RawMessage(store.Encode(doc))})
	}
	return all
}

// BenchmarkExport writes 10,000 objects.
func BenchmarkExport(b *testing.B) {
	all := someState(b, dataset.Size{Tenants: 50, Clients: 8950, Scopes: 1000})
	env := &cli.Env{Out: io.Discard, Err: io.Discard}
	b.Run("stream", func(b *testing.B) {
		for b.Loop() {
			if err := exportStream(env, all); err != nil {
				b.Fatal(err)
			}
		}
	})

	tree := &manifest.Tree{Dir: b.TempDir()}
	b.Run("new files", func(b *testing.B) {
		for b.Loop() {
			if err := exportTree(env, &manifest.Tree{Dir: b.TempDir()}, all, exportChoice{}); err != nil {
				b.Fatal(err)
			}
		}
	})
	b.Run("files that are equal", func(b *testing.B) {
		for b.Loop() {
			if err := exportTree(env, tree, all, exportChoice{}); err != nil {
				b.Fatal(err)
			}
		}
	})
}
