package fields

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/pkg/reader"
	"github.com/cpctl/cpctl/pkg/store"
)

func TestFieldGroupsContainEveryClientFieldOnce(t *testing.T) {
	count := map[string]int{}
	for _, g := range Groups() {
		for _, name := range g.Fields {
			count[name]++
			if _, found := Lookup("client", name); !found {
				t.Errorf("the group %q lists %s, which is not a client field", g.Name, name)
			}
		}
	}
	for _, f := range Of("client") {
		if !strings.Contains(f.Path, ".") && count[f.Path] != 1 {
			t.Errorf("%s is in %d groups; list it in exactly one in groups.go", f.Name(), count[f.Path])
		}
	}
}

// For a client that sets every field, the reader reports exactly the requirements that
// the field groups declare.
func TestFieldGroupsMatchTheReaderPackagesRequirements(t *testing.T) {
	doc := object{}
	want := map[string]string{}
	for _, f := range Of("client") {
		g, _ := f.Group()
		if g.Name == Application || g.Name == Rejected {
			want[f.Path] = g.Name
		}

		var value any
		switch {
		case f.Values != nil:
			value = f.Values[len(f.Values)-1]
		case f.Type == store.TypeString:
			value = "x"
		case f.Type == store.TypeBoolean:
			value = true
		case f.Type == store.TypeInteger:
			value = 1
		case f.Type == store.TypeDuration:
			value = "1h"
		default:
			continue
		}
		if f.List {
			value = []any{value}
		}
		doc[f.Path] = value
	}

	b, err := json.Marshal(doc)
	if err != nil {
		t.Fatal(err)
	}
	var client reader.Client
	if err := json.Unmarshal(b, &client); err != nil {
		t.Fatal(err)
	}
	for _, r := range client.Requirements() {
		got := Rejected
		if r.Application {
			got = Application
		}
		if want[r.Field] != got {
			t.Errorf("the reader reports %s as %q, which is not its group", r.Field, got)
		}
		delete(want, r.Field)
	}
	for name, group := range want {
		t.Errorf("%s is %s, but the reader does not report it", name, group)
	}

	// A server cannot honor a field that the reader does not decode.
	var decoded object
	if b, err = json.Marshal(client); err != nil || json.Unmarshal(b, &decoded) != nil {
		t.Fatal(err)
	}
	honored := Groups()[slices.IndexFunc(Groups(), func(g Group) bool { return g.Name == Honored })]
	for _, name := range honored.Fields {
		if _, found := decoded[name]; !found {
			t.Errorf("%s is honored, but reader.Client has no such field", name)
		}
	}
}

// The reader cannot import package store, so it has its own list of the schemes that validation rejects.
func TestReaderAndValidationRejectTheSameURISchemes(t *testing.T) {
	f, _ := Lookup("client", "redirect_uris")
	list, _, _ := strings.Cut(f.Form.Or.Unlike, "):")
	schemes := strings.Split(list, "|")[1:]
	if !slices.Contains(schemes, "javascript") {
		t.Fatalf("the rejected schemes are %q", schemes)
	}
	for _, scheme := range append(schemes, "", "HTTP", "https") {
		if reader.IsAppScheme(scheme) {
			t.Errorf("%q is an app scheme", scheme)
		}
	}
}
