package fields

import (
	"slices"
	"strings"
	"unicode"

	"github.com/cpctl/cpctl/internal/base/lazy"
	"github.com/cpctl/cpctl/pkg/store"
)

// Find returns the fields that match a user's query, or nil. A query may be a qualified name
// (client.redirect_uris), a path, the last element of a path, another product's name for the field,
// or one word of its name (pkce). Spellings such as redirectUris, redirect-uris and secrets[0].hint
// are accepted.
func Find(query string) []Field {
	query = normalizeName(query)
	if first, rest, found := strings.Cut(query, "."); found {
		if kind, ok := KindNamed(first); ok {
			if f, ok := Lookup(kind.Name, rest); ok {
				return []Field{f}
			}
			return findAmong(Of(kind.Name), rest)
		}
	}

	var all []Field
	for _, kind := range store.Kinds {
		all = append(all, Of(kind)...)
	}
	return findAmong(all, query)
}

func findAmong(among []Field, query string) []Field {
	for _, matches := range []func(Field) bool{
		func(f Field) bool { return f.Path == query || f.Last() == query },
		func(f Field) bool { return slices.Contains(f.Also, query) },
		func(f Field) bool { return slices.Contains(strings.Split(f.Last(), "_"), query) },
	} {
		if found := selectFields(among, matches); len(found) > 0 {
			return found
		}
	}
	return nil
}

func selectFields(among []Field, matches func(Field) bool) (found []Field) {
	for _, f := range among {
		if matches(f) {
			found = append(found, f)
		}
	}
	return found
}

// Suggest returns the most likely correction for a mistyped field name, or "" if nothing is close.
// The result is a path within kind. If kind is empty, the result is the name of a kind or a field.
func Suggest(kind, mistyped string) string {
	query := normalizeName(mistyped)
	if kind == "" {
		return suggestName(query)
	}

	if found := selectFields(Find(kind+"."+query), func(f Field) bool { return !f.ServerSet }); len(found) > 0 {
		return found[0].Path
	}

	var paths []string
	for _, f := range Of(kind) {
		if !f.ServerSet {
			paths = append(paths, f.Path)
		}
	}
	if near := store.Suggest(query, paths); near != "" {
		return near
	}

	// The query may be close to the last element of a path, with a missing or wrong prefix.
	last := query[strings.LastIndex(query, ".")+1:]
	for _, path := range paths {
		if store.Suggest(last, []string{path[strings.LastIndex(path, ".")+1:]}) != "" {
			return path
		}
	}
	return ""
}

// suggestName implements [Suggest] for an empty kind.
func suggestName(query string) string {
	first, rest, dotted := strings.Cut(query, ".")
	if kind, ok := KindNamed(first); ok && dotted {
		if near := Suggest(kind.Name, rest); near != "" {
			return kind.Name + "." + near
		}
		return ""
	}

	if near := store.Suggest(first, store.Kinds); near != "" {
		if !dotted {
			return near
		}
		if found := Find(near + "." + rest); len(found) > 0 {
			return found[0].Name()
		}
	}

	for _, kind := range store.Kinds {
		for _, f := range Of(kind) {
			if store.Suggest(query, []string{f.Path, f.Last()}) != "" {
				return f.Last()
			}
		}
	}
	return ""
}

var listIndexPattern = lazy.Regexp(`\[[0-9]*\]`)

// normalizeName converts a name to the spelling used in documents. For example, redirectUris and
// --redirect-uris both become redirect_uris.
func normalizeName(name string) string {
	name = strings.TrimLeft(listIndexPattern().ReplaceAllString(strings.TrimSpace(name), ""), "-")

	var b strings.Builder
	before := '_'
	for _, r := range name {
		if unicode.IsUpper(r) && (unicode.IsLower(before) || unicode.IsDigit(before)) {
			b.WriteByte('_')
		}
		before = r
		if r == '-' || r == ' ' {
			r = '_'
		}
		b.WriteRune(unicode.ToLower(r))
	}
	return b.String()
}
