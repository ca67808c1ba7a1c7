package drift

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/pkg/plan"
	"github.com/cpctl/cpctl/pkg/store"
)

// The shortcut for objects without drift applies to a stored client, and hides no change to one.
func TestFieldsSkipsOnlyServerFields(t *testing.T) {
	const manifest = `{"redirect_uris":["https://a.example/cb"]}`
	for _, c := range []struct {
		patch string
		want  []string
	}{
		{`{}`, nil},
		{`{"client_name":"uid"}`, []string{"client_name"}},
		{`{"labels":{"revision":"1"}}`, []string{"labels.revision"}},
		{`{"settings":{"uid":{"applied":1}}}`, []string{"settings.uid"}},
		{`{"refresh_token_idle_ttl":"1h"}`, []string{"refresh_token_idle_ttl"}}, // omitted by default
	} {
		created, err := store.CompleteClient(nil, "acme", "web", []byte(manifest))
		if err != nil {
			t.Fatal(err)
		}
		client, err := store.CompleteClient(created, "acme", "web", []byte(c.patch))
		if err != nil {
			t.Fatal(err)
		}
		client.UID = "0198f0c2-6a1e-7c3b-9a55-000000000001"
		client.Secrets = []store.Secret{{ID: "s1", State: "active", Hash: "hash"}}
		client.Applied = &store.Ownership{Owner: "git", Fields: []string{"redirect_uris"}}
		client.Meta = store.Meta{CreateRevision: 3, Revision: 9, CreatedAt: 1, UpdatedAt: 2, UpdatedBy: "unix/0"}
		doc := &store.Doc{Bytes: store.Encode(client)}

		w := &plan.Wanted{Kind: "client", Tenant: "acme", Name: "web", Manifest: []byte(manifest)}
		fields, err := new(finder).fields(w.Ref(), doc, w, false)
		var got []string
		for _, f := range fields {
			got = append(got, f.Path)
		}
		if err != nil || !slices.Equal(got, c.want) {
			t.Errorf("%s: drift = %q, %v, want %q", c.patch, got, err, c.want)
		}
		shortcut := bytes.Equal(withoutServerFields(store.Encode(created)), withoutServerFields(doc.Bytes))
		if want := c.want == nil; shortcut != want {
			t.Errorf("%s: shortcut = %t, want %t", c.patch, shortcut, want)
		}
	}
}

func TestServerFieldsAreIgnoredByDifference(t *testing.T) {
	for _, name := range kinds.ServerFields {
		with := func(value int) []byte { return fmt.Appendf(nil, "{\n  %q: %d\n}\n", name, value) }
		if got, err := store.Difference(with(1), with(2)); err != nil || len(got) > 0 {
			t.Errorf("Difference in %s = %v, %v, want none", name, got, err)
		}
	}
}
