package reader

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/store"
)

// The node has its own implementation of name escaping. Both must agree on every name.
func TestNameEscapingMatchesTheNode(t *testing.T) {
	var names []string
	for a := range 256 {
		names = append(names, string([]byte{byte(a)}))
		for b := range 256 {
			names = append(names, string([]byte{byte(a), byte(b)}), string([]byte{'a', byte(a), byte(b)}))
		}
	}
	random := rand.New(rand.NewPCG(1, 2))
	for range 3000 {
		b := make([]byte, random.IntN(90))
		for i := range b {
			b[i] = byte(random.IntN(256))
		}
		names = append(names, string(b))
	}
	for _, name := range names {
		if got, want := escape(name), store.EscapeName(name); got != want {
			t.Fatalf("escape(%q) = %q, the node's is %q", name, got, want)
		}
		if got, want := isSlug(name), store.CheckKeysetOwner(name) == nil; got != want {
			t.Fatalf("isSlug(%q) = %v, the node's is %v", name, got, want)
		}
		for _, file := range []string{escape(name), name} { // both valid and invalid file names
			got, ok := unescape(file)
			want, err := store.UnescapeName(file)
			legal := err == nil && len(want) <= maxName
			require.Equal(t, legal, ok, "whether unescape(%q) succeeds; the node's returns %q, %v", file, want, err)
			if ok {
				require.Equal(t, want, got, "unescape(%q)", file)
			}
		}
	}
	for _, bound := range []int{store.MaxDocument, store.MaxKeyset} {
		if bound > maxFile {
			t.Errorf("a file of the node may have %d bytes, more than %d", bound, maxFile)
		}
	}
}

func TestSlugRulesMatchTheNode(t *testing.T) {
	slugs := []string{"", strings.Repeat("a", 63), strings.Repeat("a", 64)}
	for c := range rune(128) {
		slugs = append(slugs, string(c)+"a", "a"+string(c), "a"+string(c)+"a")
	}
	for _, slug := range slugs {
		if got, want := isSlug(slug), store.CheckKeysetOwner(slug) == nil; got != want {
			t.Errorf("isSlug(%q) = %t, want %t", slug, got, want)
		}
	}
}

// A later version may publish other files.
func TestChangedPathsOfUnknownFilesAreSkipped(t *testing.T) {
	for path, want := range map[string]bool{
		"tenants/acme/clients/web.json": true,
		"keys/acme/jwks.json":           true,
		"tenants/acme/users/web.json":   false,
		"tenants/acme/clients/web.txt":  false,
		"tenants/acme/clients/%.json":   false,
		"tenants/acme/other.json":       false,
		"other/acme/tenant.json":        false,
		"other/acme/clients/web.json":   false,
		"tenants":                       false,
		"keys":                          false,
	} {
		if ref, got := refOf(path); got != want {
			t.Errorf("refOf(%s) = %v, %t; want %t", path, ref, got, want)
		}
	}
}
