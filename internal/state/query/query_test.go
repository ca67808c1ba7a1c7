package query

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

// someState returns a state with two tenants and a platform keyset. Tenant acme has
// clients and a keyset.
func someState(t *testing.T) *store.Image {
	t.Helper()
	tx := store.NewImage().Begin()
	load := func(path string, doc any, err error) {
		t.Helper()
		if err == nil {
			err = tx.Load(path, store.Encode(doc))
		}
		if err != nil {
			t.Fatalf("loading %s: %v", path, err)
		}
	}

	const uid = "0198f0c2-6a1e-7c3b-9a55-0d1f5b7d2f10"
	meta := store.Meta{CreateRevision: 1, Revision: 1, CreatedAt: 1, UpdatedAt: 1, UpdatedBy: "unix/0"}
	for _, slug := range []string{"globex", "acme"} {
		d, err := store.CompleteTenant(nil, []byte(`{"slug":"`+slug+`"}`))
		d.UID = uid
		d.Meta = meta
		load(store.TenantPath(slug), d, err)
	}
	for _, id := range []string{"web", "Web", "batch"} {
		d, err := store.CompleteClient(nil, "acme", id, []byte(`{"redirect_uris":["https://a.example/"],"labels":{"id":"`+strings.ToLower(id)+`"}}`))
		d.UID = uid
		d.Meta = meta
		d.Secrets = []store.Secret{{ID: "s1", State: "active", Hint: "...k1Aa", CreatedAt: 1, Hash: "sha256$AAAAAAAAAAAAAAAAAAAAAA$AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA"}}
		load(store.ClientPath("acme", id), d, err)
	}
	for _, owner := range []string{store.GlobalOwner, "acme"} {
		load(store.KeysetPath(owner), &store.Keyset{FormatVersion: store.FormatVersion, Kind: "keyset", Tenant: owner, Meta: meta, Keys: []store.Key{}}, nil)
	}
	img, _ := tx.Freeze(7, 1)
	return img
}

// nameOf returns the kind and the name of a document.
func nameOf(t *testing.T, doc []byte) string {
	t.Helper()
	if strings.Contains(string(doc), "sha256$") {
		t.Errorf("a hash is shown: %s", doc)
	}
	var d struct {
		Kind, Tenant, Slug string
		ClientID           string `json:"client_id"`
	}
	if err := json.Unmarshal(doc, &d); err != nil {
		t.Fatal(err)
	}
	return d.Kind + "/" + d.Tenant + d.Slug + "/" + d.ClientID
}

func TestStateIsSortedByTenantAndKind(t *testing.T) {
	img := someState(t)
	for _, c := range []struct {
		tenants, kinds []string
		want           []string
	}{
		{nil, []string{"tenant", "client", "keyset"}, []string{
			"tenant/acme/", "client/acme/Web", "client/acme/batch", "client/acme/web", "keyset/acme/", "tenant/globex/", "keyset/global/",
		}},
		{nil, []string{"scope"}, nil},
		{[]string{"globex", "acme", "globex"}, []string{"tenant", "keyset"}, []string{"tenant/acme/", "keyset/acme/", "tenant/globex/"}},
	} {
		documents, err := State(img, cluster.StateRequest{Tenants: c.tenants, Kinds: c.kinds})
		if err != nil {
			t.Fatal(err)
		}

		var got []string
		for item, err := range documents {
			if err != nil {
				t.Fatal(err)
			}
			got = append(got, nameOf(t, item.Document))
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%v of %v: %q, want %q", c.kinds, c.tenants, got, c.want)
		}
	}

	if _, err := State(img, cluster.StateRequest{Tenants: []string{"acme", "hooli"}}); !errors.Is(err, store.ErrNotFound) {
		t.Errorf("a tenant that does not exist: %v", err)
	}
}

// Concatenating the pages gives the full list, whether pages are limited by count or
// by size.
func TestListPagesAddUpToTheFullList(t *testing.T) {
	img := someState(t)
	for _, kind := range []string{"tenant", "client"} {
		whole, err := List(img, cluster.ListRequest{Kind: kind, Tenant: "acme"}, 0)
		require.NoError(t, err, kind)
		require.GreaterOrEqual(t, len(whole.Items), 2, "items of kind %s", kind)
		require.Empty(t, whole.Continue, kind)

		for _, page := range []struct{ limit, bytes int }{{1, 0}, {2, 0}, {0, 1}, {3, 0}} {
			var got []string
			request := cluster.ListRequest{Kind: kind, Tenant: "acme", Limit: page.limit}
			for {
				r, err := List(img, request, page.bytes)
				if err != nil {
					t.Fatal(err)
				}
				for _, doc := range r.Items {
					got = append(got, nameOf(t, doc))
				}
				if r.Continue == "" {
					break
				}
				request.Continue = r.Continue
			}

			var want []string
			for _, doc := range whole.Items {
				want = append(want, nameOf(t, doc))
			}
			if !slices.Equal(got, want) {
				t.Errorf("pages of %+v: %q, want %q", page, got, want)
			}
		}
	}
}

func TestStateAppliesLabelsAndLimit(t *testing.T) {
	img := someState(t)
	for _, c := range []struct {
		labels  map[string]string
		limit   int
		want    []string
		omitted int
	}{
		{nil, 2, []string{"client/acme/Web", "client/acme/batch"}, 1},
		{map[string]string{"id": "web"}, 0, []string{"client/acme/Web", "client/acme/web"}, 0},
		{map[string]string{"id": "web"}, 1, []string{"client/acme/Web"}, 1},
		{map[string]string{"client_id": "web"}, 1, nil, 0}, // client_id is a field, so it does not match as a label
	} {
		a := cluster.StateRequest{Kinds: []string{"client"}, Labels: c.labels, Limit: c.limit}
		items, err := State(img, a)
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for item := range items {
			got = append(got, nameOf(t, item.Document))
		}
		if omitted := Omitted(img, a); !slices.Equal(got, c.want) || omitted != c.omitted {
			t.Errorf("%+v: got %q and %d omitted", c, got, omitted)
		}
	}
}

func TestListSelectsNames(t *testing.T) {
	img := someState(t)
	for _, c := range []struct{ kind, prefix, similarTo, want string }{
		{"client", "", "", "Web batch web"},
		{"client", "W", "", "Web"},
		{"client", "web.", "", ""},
		{"client", "", "wep", "web"},
		{"client", "", "xeb", "Web"}, // "xeb" is equally similar to "Web" and "web"
		{"client", "", "unlike", ""},
		{"tenant", "g", "", "globex"},
		{"tenant", "acme/", "", ""},
		{"tenant", "", "acne", "acme"},
	} {
		r, err := List(img, cluster.ListRequest{Kind: c.kind, Tenant: "acme", NamesOnly: true, Prefix: c.prefix, SimilarTo: c.similarTo}, 0)
		if assert.NoError(t, err, "%+v", c) {
			assert.Empty(t, r.Items, "%+v", c)
			assert.Equal(t, c.want, strings.Join(r.Names, " "), "%+v", c)
		}
	}
}

func TestListOfNamesCountsEscapedBytes(t *testing.T) {
	tx := someState(t).Begin()
	for i := range 100 {
		name := fmt.Sprint("s", i, strings.Repeat("&", 20))
		scope, err := store.CompleteScope(nil, "acme", name, []byte(`{}`))
		if err != nil {
			t.Fatal(err)
		}
		scope.Meta = store.Meta{CreateRevision: 1, Revision: 1, CreatedAt: 1, UpdatedAt: 1, UpdatedBy: "unix/0"}
		if err := tx.Load(store.ScopePath("acme", name), store.Encode(scope)); err != nil {
			t.Fatal(err)
		}
	}
	img, _ := tx.Freeze(8, 1)

	const pageBytes = 1000
	page, err := List(img, cluster.ListRequest{Kind: "scope", Tenant: "acme", NamesOnly: true}, pageBytes)
	if err != nil {
		t.Fatal(err)
	}
	if sent, _ := json.Marshal(page.Names); len(sent) < pageBytes || len(sent) > 2*pageBytes {
		t.Errorf("the names take %d bytes, want about %d", len(sent), pageBytes)
	}
}
