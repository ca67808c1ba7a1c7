package fsm

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/cpctl/cpctl/internal/history"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// The logs have all kinds of mutations. Whatever one of them does to a document is told: with the document before and
// after it, and with states that follow one another.
func TestEveryChangeOfADocumentIsTold(t *testing.T) {
	for level := 1; level <= 3; level++ {
		f, o := start(t, store.NewImage())
		reached := history.PointOf(f.Image())
		for _, e := range logAt(t, level) {
			before := f.Image()
			o.told, o.published = nil, nil
			f.Apply(e)
			after := f.Image()

			told := map[string]history.Document{}
			for _, effect := range o.told {
				if effect.Before != reached || effect.Index != e.Index || effect.Again {
					t.Fatalf("level %d, entry %d: %s follows %s, not %s", level, e.Index, effect.Command.Op, effect.Before, reached)
				}
				reached = effect.After
				once := map[string]bool{}
				for _, d := range effect.Documents {
					if once[d.Path] {
						t.Errorf("level %d, entry %d: %s is told twice of %s", level, e.Index, d.Path, effect.Command.Op)
					}
					once[d.Path] = true
					if first, again := told[d.Path]; again {
						d.Old = first.Old
					}
					told[d.Path] = d
				}
			}
			if reached != history.PointOf(after) {
				t.Fatalf("level %d, entry %d: told up to %s, and the state is %s", level, e.Index, reached, history.PointOf(after))
			}
			for _, path := range o.published {
				d := history.Document{Path: path, Old: before.Get(path), New: after.Get(path)}
				if !d.Changed() || strings.HasSuffix(path, "/jwks.json") {
					continue
				}
				got := told[path]
				if got.Old != d.Old || got.New != d.New {
					t.Errorf("level %d, entry %d: what became of %s is told as %v", level, e.Index, path, got)
				}
				if ref, _ := store.ParsePath(path); len(o.told) == 1 {
					uids := []string{got.TenantUID, got.FormerTenantUID}
					if want := after.TenantUID(ref.Tenant); want != "" && got.TenantUID != want {
						t.Errorf("level %d, entry %d: %s has the tenant uids %q, want %s first", level, e.Index, path, uids, want)
					}
					if want := before.TenantUID(ref.Tenant); want != "" && got.TenantUID != want && got.FormerTenantUID != want {
						t.Errorf("level %d, entry %d: %s has the tenant uids %q, without %s", level, e.Index, path, uids, want)
					}
				}
			}
		}
	}
}

// Each command of an entry is told by itself, once, and nothing is missing among the files.
func TestCommandsOfABatchAreToldApart(t *testing.T) {
	f, o := start(t, store.NewImage())
	remove := func(id, slug string) mutation.Command {
		return mutation.Command{ID: id, Op: "tenant.delete", Actor: "operator/ana", Time: 1_767_607_300_000_000, Level: 1,
			Mutations: []mutation.Mutation{{Kind: mutation.TenantDelete, Tenant: slug}}}
	}
	batch := []*raft.Log{tenantEntry(t, 1, "acme"), tenantEntry(t, 2, "globex"),
		entry(3, remove("r-1", "acme"), remove("r-1", "acme"), remove("r-2", "nobody")), tenantEntry(t, 4, "initech")}
	f.ApplyBatch(batch)
	f.ApplyBatch(batch) // as after another raft was started
	want := []string{"tenant.create [tenants/acme/tenant.json]", "tenant.create [tenants/globex/tenant.json]",
		"tenant.delete [tenants/acme/tenant.json]", "tenant.create [tenants/initech/tenant.json]"}
	if got := operations(o.told); !slices.Equal(got, want) {
		t.Errorf("told %q, want %q", got, want)
	}
	for _, slug := range []string{"acme", "globex", "initech"} {
		if !slices.Contains(o.published, store.TenantPath(slug)) {
			t.Errorf("%s is not published: %q", slug, o.published)
		}
	}

	replayed, o := start(t, store.NewImage())
	if err := replayed.Replay(batch); err != nil || !slices.Equal(operations(o.told), want) || !o.told[0].Again {
		t.Errorf("the log is applied again, and told are %q, %v", operations(o.told), err)
	}
}

// operations has the operation of each effect, and the paths that it has changed.
func operations(told []*history.Effect) (all []string) {
	for _, e := range told {
		var paths []string
		for _, d := range e.Documents {
			paths = append(paths, d.Path)
		}
		all = append(all, fmt.Sprint(e.Command.Op, " ", paths))
	}
	return all
}
