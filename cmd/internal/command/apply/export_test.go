package apply

import (
	"encoding/json"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/clitest"
	"github.com/cpctl/cpctl/cmd/internal/manifest"
	"github.com/cpctl/cpctl/cmd/internal/reading"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/dataset"
)

func TestExportToADirectoryFetchesOnlyTheLabeledObjects(t *testing.T) {
	w := clitest.NewWorld()
	for _, team := range []string{"blog", "shop"} {
		w.Docs["client/acme/"+team] = `{"kind":"client","tenant":"acme","client_id":"` + team + `","labels":{"team":"` + team + `"}}`
	}
	dir := t.TempDir()
	export := func(team string) (unfiltered bool) {
		t.Helper()
		w.States = nil
		r := w.Run("export", "-l", "team="+team, "--out", dir, "--prune")
		require.Equal(t, 0, r.Code, r.Err)
		return slices.ContainsFunc(w.States, func(req cluster.StateRequest) bool { return req.Labels == nil })
	}
	wantFiles := func(want ...string) {
		t.Helper()
		if got, _ := fs.Glob(os.DirFS(filepath.Join(dir, "acme", "clients")), "*"); !slices.Equal(got, want) {
			t.Errorf("the directory has %v, want %v", got, want)
		}
	}

	for _, contents := range []string{"no files", "only files of the selected objects"} {
		if export("shop") {
			t.Errorf("all objects were fetched, although the directory has %s", contents)
		}
	}
	wantFiles("shop.yaml")

	// An export keeps another team's file until that file's client is deleted.
	export("blog")
	wantFiles("blog.yaml", "shop.yaml")
	delete(w.Docs, "client/acme/shop")
	export("blog")
	wantFiles("blog.yaml")
}

// someState returns the objects of a generated data set in the form that
// reading.ReadState returns.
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
