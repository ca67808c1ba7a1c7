package offlinesource

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

const brokenPath = "tenants/acme/clients/broken.json"

// stateWithBrokenClient returns a state in which the file at brokenPath is not JSON. Archives are loaded
// without checking all of a client's syntax.
func stateWithBrokenClient(t *testing.T) *State {
	tx := store.NewImage().Begin()
	load := func(path, format string, args ...any) {
		require.NoError(t, tx.Load(path, fmt.Appendf(nil, format, args...)))
	}
	const client = `{
  "format_version": "1.0",
  "kind": "client",
  "tenant": %q,
  "client_id": %q,
  "description": %s
}
`
	for _, slug := range []string{"acme", "globex"} {
		load(store.TenantPath(slug), `{"kind": "tenant", "slug": %q}`, slug)
		load(store.ClientPath(slug, "web"), client, slug, "web", `"quoted"`)
	}
	load(brokenPath, client, "acme", "broken", "unquoted")
	img, _ := tx.Freeze(1, 1)
	return &State{Image: img}
}

func TestWantedRejectsOnlyASelectedBrokenClient(t *testing.T) {
	s := stateWithBrokenClient(t)
	client := func(id string) []store.Ref { return []store.Ref{{Kind: kinds.Client, Tenant: "acme", Name: id}} }

	for _, parts := range []Parts{{Objects: client("broken")}, {Tenant: "acme"}, {Kinds: []string{kinds.Client}}} {
		_, err := s.Wanted(parts)
		assert.ErrorIs(t, err, store.ErrIntegrity, "%+v", parts)
		assert.ErrorContains(t, err, brokenPath, "%+v", parts)
	}
	for _, parts := range []Parts{{Objects: client("web")}, {Tenant: "globex"}} {
		wanted, err := s.Wanted(parts)
		assert.NoError(t, err, "%+v", parts)
		assert.NotEmpty(t, wanted, "%+v", parts)
	}
}

func TestStateRejectsOnlyARequestedBrokenClient(t *testing.T) {
	s := stateWithBrokenClient(t)

	_, err := s.State(t.Context(), cluster.StateRequest{Kinds: []string{kinds.Client}})
	assert.ErrorIs(t, err, store.ErrIntegrity)
	assert.ErrorContains(t, err, brokenPath)

	r, err := s.State(t.Context(), cluster.StateRequest{Kinds: []string{kinds.Client}, Tenants: []string{"globex"}})
	require.NoError(t, err)
	assert.Len(t, r.Items, 1)
}
