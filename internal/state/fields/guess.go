package fields

import (
	"fmt"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/internal/base/errtext"
	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/pkg/store"
)

// guesses maps words that people write in a manifest to the field that they mean, by kind. It takes precedence
// over [Field.Also], and has the words for client_secret, which exists only in manifests.
var guesses = map[string]map[string]string{
	kinds.Tenant: {
		"name":      "display_name",
		"title":     "display_name",
		"tenant":    "slug",
		"url":       "issuer",
		"active":    "state",
		"suspended": "state",
		"alg":       "key_policy.alg",
	},
	kinds.Client: {
		"client_secret": "client_secret",
		"secret":        "client_secret",
		"secret_file":   "client_secret",
		"secret_out":    "client_secret",
		"password":      "client_secret",
		"slug":          "client_id",
		"url":           "client_uri",
		"status":        "enabled",
		"suspended":     "enabled",
		"owner":         "", // a common custom field
	},
	kinds.Scope: {
		"scope": "name",
		"slug":  "name",
	},
}

// Clarify returns f, which is an error in an object of the given kind. If f is about an unknown top-level field
// whose name is a flag, another spelling or a common word for a known field, the result names that field. Package
// store compares only spellings, so it would suggest an unrelated field, or settings, where the value has no effect.
func Clarify(kind string, f store.Field) store.Field {
	if !strings.HasPrefix(f.Message, errtext.UnknownField) || strings.Contains(f.Path, ".") {
		return f
	}
	word := normalizeName(f.Path)
	meant := synonymOf(kind, word)
	if meant == "" && errtext.NeedsFieldSuggestion(f.Message) {
		meant = nestedField(kind, word)
	}
	return withSuggestion(f, meant)
}

// synonymOf returns the path of the settable field for which word is a name, or "".
func synonymOf(kind, word string) string {
	if path, found := guesses[kind][word]; found {
		return path
	}
	if f, found := Lookup(kind, word); found && !f.ServerSet {
		return f.Path
	}
	return firstSettable(kind, func(f Field) bool { return slices.Contains(f.Also, word) })
}

// nestedField returns the path of the settable field whose last element is word, or "". It skips the fields of
// login, for which package store has its own advice.
func nestedField(kind, word string) string {
	return firstSettable(kind, func(f Field) bool { return f.Last() == word && !f.IsBelow("login") })
}

func firstSettable(kind string, matches func(Field) bool) string {
	for _, f := range Of(kind) {
		if !f.ServerSet && matches(f) {
			return f.Path
		}
	}
	return ""
}

// withSuggestion replaces the advice in an unknown-field error with the path meant, unless that is empty. It does
// not suggest the same name, because a field may be valid here but unknown to an older server.
func withSuggestion(f store.Field, meant string) store.Field {
	if meant != "" && meant != f.Path {
		f.Message = fmt.Sprintf("%s (%s %q?)", errtext.UnknownField, errtext.DidYouMean, meant)
	}
	return f
}
