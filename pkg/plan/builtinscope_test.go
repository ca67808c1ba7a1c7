package plan

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/pkg/store"
)

// scope returns the current document of a scope of acme.
func (w *world) scope(name string) *store.Scope {
	w.t.Helper()
	s, err := store.Stored[store.Scope](w.img.Get(store.ScopePath("acme", name)))
	require.NoError(w.t, err)
	return s
}

var pruning = Options{Owner: "default", Prune: true}

// Each field of the scope email is set by a manifest, and is then reverted in each possible way.
func TestBuiltInScopeReleasesNoClaimWhenAFieldIsReverted(t *testing.T) {
	values := map[string]string{
		"display_name": `"Work address"`,
		"description":  `"Your address at work"`,
		"claims":       `["upn", "email"]`,
		"depends_on":   `["openid"]`,
		"default":      `true`,
		"consent":      `"implicit"`,
		"labels":       `{"team": "mail"}`,
		"annotations":  `{"note": "reviewed"}`,
		"managed_by":   `"mail team"`,
	}
	var settable []string
	for _, p := range store.Properties(kinds.Scope) {
		if !p.ServerSet && !slices.Contains([]string{"format_version", "kind", "tenant", "name"}, p.Path) {
			settable = append(settable, p.Path)
		}
	}
	require.ElementsMatch(t, settable, slices.Collect(maps.Keys(values)), "the test needs a value for each field")

	const email = "scope/acme/email "
	null := func(field string) string { return fmt.Sprintf(`%s{%q: null}`, email, field) }
	ways := []struct {
		name     string
		explicit bool // the input says null
		revert   func(w *world, field string)
	}{
		{"dropped", false, func(w *world, _ string) { w.apply(mine, email+"{}") }},
		{"dropped by another owner", false, func(w *world, _ string) { w.apply(Options{Owner: "other", TakeOver: true}, email+"{}") }},
		{"pruned", false, func(w *world, _ string) { w.apply(pruning, acme) }},
		{"null in the manifest", true, func(w *world, field string) { w.apply(mine, null(field)) }},
		{"null in a patch", true, func(w *world, field string) { w.apply(Options{}, null(field)) }},
		{"null, and then pruned", true, func(w *world, field string) {
			w.apply(mine, null(field))
			w.apply(pruning, acme)
		}},
	}

	for field, value := range values {
		for _, way := range ways {
			t.Run(field+"/"+way.name, func(t *testing.T) {
				w := newWorld(t)
				w.apply(mine, acme)
				w.apply(Options{}, email+`{"claims": ["email"]}`) // withholds email_verified
				want := w.scope("email")
				w.apply(mine, fmt.Sprintf(`%s{%q: %s}`, email, field, value))
				before := w.scope("email")

				way.revert(w, field)
				got := w.scope("email")
				assert.Subset(t, before.Claims, got.Claims, "a claim was released")

				if way.explicit && field == "claims" {
					want.Claims = []string{}
				}
				if way.explicit && field == "display_name" && !strings.HasSuffix(way.name, "pruned") {
					want.DisplayName = ""
				}
				want.Applied, want.Meta = got.Applied, got.Meta
				assert.Equal(t, want, got)
			})
		}
	}
}

func TestScopeWhoseManifestDropsItsClaims(t *testing.T) {
	for _, tt := range []struct {
		name, scope, claims string
		want                []string
		withheld            string // the claims that the warning names
	}{
		{"an additional claim", "email", `["upn", "email_verified", "email"]`, []string{"email", "email_verified"}, ""},
		{"a withheld claim", "email", `["email"]`, []string{"email"}, "email_verified"},
		{"no claims", "email", `[]`, []string{}, "email, email_verified"},
		{"a claim of another built-in scope", "openid", `["email"]`, []string{}, ""},
		{"not built in", "orders", `["email"]`, []string{}, ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w := newWorld(t)
			name := "scope/acme/" + tt.scope
			require.Empty(t, w.apply(mine, acme, name+` {"claims": `+tt.claims+`}`).Warnings)

			p := w.apply(mine, name+" {}")
			assert.Equal(t, tt.want, w.scope(tt.scope).Claims)
			if tt.withheld == "" {
				assert.Empty(t, p.Warnings)
			} else {
				assert.Equal(t, []string{name + ": these standard claims stay withheld until you add them to claims: " + tt.withheld}, p.Warnings)
			}

			again := w.apply(mine, name+" {}")
			assert.Empty(t, again.Objects)
			assert.Empty(t, again.Warnings)
		})
	}
}
