package fsm

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/activity/history"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// The logs contain every kind of mutation. Each change to a document must be reported
// with its old and new version, and the reported states must form an unbroken chain.
func TestEveryDocumentChangeIsReportedToHistory(t *testing.T) {
	for level := 1; level <= 3; level++ {
		f, o := start(t, store.NewImage())
		reached := history.PointOf(f.Image())
		for _, e := range logAt(t, level) {
			before := f.Image()
			o.told, o.published = nil, nil
			f.Apply(e)
			after := f.Image()
			where := fmt.Sprintf("level %d, entry %d", level, e.Index)

			told := map[string]history.Document{}
			for _, effect := range o.told {
				require.Equal(t, reached, effect.Before, "%s: state before %s", where, effect.Command.Op)
				require.Equal(t, e.Index, effect.Index, "%s: index of %s", where, effect.Command.Op)
				require.False(t, effect.Again, "%s: Again of %s", where, effect.Command.Op)
				reached = effect.After
				once := map[string]bool{}
				for _, d := range effect.Documents {
					if once[d.Path] {
						t.Errorf("%s: %s is reported twice for %s", where, d.Path, effect.Command.Op)
					}
					once[d.Path] = true
					if first, again := told[d.Path]; again {
						d.Old = first.Old
					}
					told[d.Path] = d
				}
			}
			require.Equal(t, history.PointOf(after), reached, "%s: last reported state", where)
			for _, path := range o.published {
				d := history.Document{Path: path, Old: before.Get(path), New: after.Get(path)}
				if !d.Changed() || strings.HasSuffix(path, "/jwks.json") {
					continue
				}
				got := told[path]
				if got.Old != d.Old || got.New != d.New {
					t.Errorf("level %d, entry %d: the change of %s is reported as %v", level, e.Index, path, got)
				}
				if ref, _ := store.ParsePath(path); len(o.told) == 1 {
					uids := []string{got.TenantUID, got.FormerTenantUID}
					if want := after.TenantUID(ref.Tenant); want != "" && got.TenantUID != want {
						t.Errorf("%s: %s has the tenant uids %q, want %s first", where, path, uids, want)
					}
					if want := before.TenantUID(ref.Tenant); want != "" {
						assert.Contains(t, uids, want, "%s: tenant uids of %s", where, path)
					}
				}
			}
		}
	}
}

// Each command in a batch is reported separately and once, and all its files are
// published.
func TestChangesAreReportedPerCommand(t *testing.T) {
	f, o := start(t, store.NewImage())
	remove := func(id, slug string) mutation.Command {
		return mutation.Command{
			ID:        id,
			Op:        "tenant.delete",
			Actor:     "operator/ana",
			Time:      1_767_607_300_000_000,
			Level:     1,
			Mutations: []mutation.Mutation{{Kind: mutation.TenantDelete, Tenant: slug}},
		}
	}
	batch := []*raft.Log{tenantEntry(t, 1, "acme"), tenantEntry(t, 2, "globex"),
		entry(3, remove("r-1", "acme"), remove("r-1", "acme"), remove("r-2", "nobody")), tenantEntry(t, 4, "initech")}
	f.ApplyBatch(batch)
	f.ApplyBatch(batch) // redelivery, as after a restart of Raft
	want := []string{"tenant.create [tenants/acme/tenant.json]", "tenant.create [tenants/globex/tenant.json]",
		"tenant.delete [tenants/acme/tenant.json]", "tenant.create [tenants/initech/tenant.json]"}
	if got := operations(o.told); !slices.Equal(got, want) {
		t.Errorf("reported %q, want %q", got, want)
	}
	for _, slug := range []string{"acme", "globex", "initech"} {
		if !slices.Contains(o.published, store.TenantPath(slug)) {
			t.Errorf("%s is not published: %q", slug, o.published)
		}
	}

	replayed, o := start(t, store.NewImage())
	require.NoError(t, replayed.Replay(batch))
	require.Equal(t, want, operations(o.told), "operations that the replay reported")
	assert.True(t, o.told[0].Again, "Again")
}

// operations returns each effect's operation and changed paths.
func operations(told []*Effect) (all []string) {
	for _, e := range told {
		var paths []string
		for _, d := range e.Documents {
			paths = append(paths, d.Path)
		}
		all = append(all, fmt.Sprint(e.Command.Op, " ", paths))
	}
	return all
}
