package fields

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/pkg/store"
)

func TestEveryFieldHasADescription(t *testing.T) {
	for _, kind := range store.Kinds {
		for _, f := range Of(kind) {
			if f.Summary == "" {
				t.Errorf("%s has no description: give it one in the file of its kind", f.Name())
			}
		}
	}
}

func TestEveryDescriptionBelongsToAField(t *testing.T) {
	shared := map[string]bool{}
	for kind, own := range texts {
		if Of(kind) == nil {
			t.Errorf("there is no kind %s", kind)
		}
		for i, described := range own {
			if _, there := Lookup(kind, described.path); !there {
				t.Errorf("%s has no field %s, which is described", kind, described.path)
			}
			if slices.ContainsFunc(own[:i], func(earlier text) bool { return earlier.path == described.path }) {
				t.Errorf("%s.%s is described twice", kind, described.path)
			}
		}
		for _, f := range Of(kind) {
			shared[f.Path] = true
		}
	}
	for _, described := range sharedTexts {
		if !shared[described.path] {
			t.Errorf("no kind has a field %s, which is described", described.path)
		}
	}
}

// A summary is a short phrase for lists and completions. A description consists of
// sentences.
func TestDescriptionsHaveAConsistentStyle(t *testing.T) {
	for _, kind := range store.Kinds {
		for _, f := range Of(kind) {
			assert.LessOrEqual(t, len(f.Summary), 100, "%s: length of the summary %q", f.Name(), f.Summary)
			assert.NotRegexp(t, `\.$`, f.Summary, "%s: a summary has no period", f.Name())
			assert.NotContains(t, f.Summary, "\n", f.Name())
			if f.Meaning != "" && !strings.HasSuffix(f.Meaning, ".") {
				t.Errorf("%s: the meaning is sentences, not %q", f.Name(), f.Meaning)
			}
		}
	}
}

func TestFind(t *testing.T) {
	for _, c := range []struct{ query, want string }{
		{"client.redirect_uris", "client.redirect_uris"},
		{"clients.redirect_uris", "client.redirect_uris"},
		{"redirect_uris", "client.redirect_uris"},
		{"redirectUris", "client.redirect_uris"},
		{"redirectURIs", "client.redirect_uris"},
		{"redirect-uris", "client.redirect_uris"},
		{"redirect_uris[2]", "client.redirect_uris"},
		{"client.secrets[0].hint", "client.secrets.hint"},
		{"display_name", "tenant.display_name scope.display_name"},
		{"access_token_ttl", "tenant.token_policy.access_token_ttl client.access_token_ttl"},
		{"tenant.access_token_ttl", "tenant.token_policy.access_token_ttl"},
		{"callback_urls", "client.redirect_uris"},
		{"pkce", "tenant.oauth_policy.require_pkce client.require_pkce"},
		{"key.keys.kid", "keyset.keys.kid"},
		{"client.color", ""},
		{"", ""},
		{"client.", ""},
	} {
		var got []string
		for _, f := range Find(c.query) {
			got = append(got, f.Name())
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%q: %q, want %q", c.query, got, c.want)
		}
	}
}

func TestSuggest(t *testing.T) {
	for _, c := range []struct{ kind, mistyped, want string }{
		{"client", "redirect_uri", "redirect_uris"},
		{"client", "redirct_uris", "redirect_uris"},
		{"client", "redirectUris", "redirect_uris"},
		{"client", "callbacks", "redirect_uris"},
		{"client", "token_policy.access_token_ttl", "access_token_ttl"},
		{"tenant", "access_token_ttl", "token_policy.access_token_ttl"},
		{"tenant", "acces_token_ttl", "token_policy.access_token_ttl"},
		{"tenant", "token_policy.acess_token_ttl", "token_policy.access_token_ttl"},
		{"client", "color", ""},
		{"", "cleint", "client"},
		{"", "client.redirct_uris", "client.redirect_uris"},
		{"", "cleint.redirect_uris", "client.redirect_uris"},
		{"", "redirct_uris", "redirect_uris"},
		{"", "nothing_like_it", ""},
	} {
		if got := Suggest(c.kind, c.mistyped); got != c.want {
			t.Errorf("%s %q: %q, want %q", c.kind, c.mistyped, got, c.want)
		}
	}
}

func TestUnknownFieldsGetASuggestion(t *testing.T) {
	for _, c := range []struct{ kind, patch, want string }{
		{"client", `{"callback_urls": []}`, `unknown field (did you mean "redirect_uris"?)`},
		{"client", `{"redirectUris": []}`, `unknown field (did you mean "redirect_uris"?)`},
		{"client", `{"redirect_uri": []}`, `unknown field (did you mean "redirect_uris"?)`},
		{"client", `{"color": "red"}`, `unknown field; put custom fields under settings`},
	} {
		_, err := store.CompleteClient(nil, "acme", "web", []byte(c.patch))
		var typed *store.Error
		if !errors.As(SuggestNames(c.kind, err), &typed) || typed.Fields[0].Message != c.want {
			t.Errorf("%s: %v, want %s", c.patch, typed, c.want)
		}
	}

	_, err := store.CompleteTenant(nil, []byte(`{"slug": "acme", "access_token_ttl": "5m"}`))
	assert.ErrorContains(t, SuggestNames("tenant", err), `did you mean "token_policy.access_token_ttl"?`)
}

func TestSuggestNamesLeavesOtherErrorsUnchanged(t *testing.T) {
	for _, err := range []error{nil, errors.New("unknown field"), store.Errorf(store.CodeConflict, "changed")} {
		if got := SuggestNames("client", err); got != err && got.Error() != err.Error() {
			t.Errorf("%v became %v", err, got)
		}
	}
}

func TestKeysetFieldsAreAllServerSet(t *testing.T) {
	for _, f := range Of("keyset") {
		if f.Path != "format_version" && f.Path != "kind" {
			assert.True(t, f.ServerSet, "%s must be marked as server-set", f.Name())
		}
	}
}
