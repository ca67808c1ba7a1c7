// Package fields documents every field of a tenant, client, scope and keyset: what the field means
// to an authorization server, and which specification defines it. Types, defaults, allowed values
// and limits come from package store.
//
// Field help, shell completion of field names, the JSON Schemas and docs/fields.md are all
// generated from this package. It does no I/O and does not depend on any command. Start reading at
// [Field] and [Find]. The descriptions are in one file per kind.
package fields

import (
	"errors"
	"slices"
	"strings"
	"sync"

	"github.com/cpctl/cpctl/internal/base/errtext"
	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/pkg/store"
)

// Field is one field of a kind of document.
type Field struct {
	Kind string // tenant, client, scope or keyset
	store.Property
	Summary string   // a short phrase
	Meaning string   // details in full sentences; may be empty
	Source  string   // the specifications that define the field; empty if it is specific to cpctl
	Also    []string // names that other products use for the field
}

// Name returns the field's qualified name, such as client.redirect_uris.
func (f Field) Name() string { return f.Kind + "." + f.Path }

// Last returns the last element of the field's path, such as access_token_ttl.
func (f Field) Last() string { return f.Path[strings.LastIndex(f.Path, ".")+1:] }

// IsBelow reports whether the field is nested under path, at any depth. Every field is nested under
// "".
func (f Field) IsBelow(path string) bool { return path == "" || strings.HasPrefix(f.Path, path+".") }

// Kind is a kind of document.
type Kind struct {
	Name    string
	Summary string // a short phrase
	Meaning string // details in full sentences
	File    string // path relative to data/
}

// Kinds returns the kinds in creation order.
func Kinds() []Kind { return slices.Clone(kindTexts) }

// KindNamed returns the kind with the given singular or plural name, and reports whether it exists.
func KindNamed(name string) (Kind, bool) {
	name = strings.TrimSuffix(normalizeName(name), "s")
	if name == kinds.Key || name == "jwk" {
		name = kinds.Keyset
	}
	for _, k := range kindTexts {
		if k.Name == name {
			return k, true
		}
	}
	return Kind{}, false
}

// text is the description of one field.
type text struct {
	path    string
	summary string
	meaning string
	source  string
	also    []string
}

// texts holds the descriptions for each kind, excluding sharedTexts.
var texts = map[string][]text{kinds.Tenant: tenantTexts, kinds.Client: slices.Concat(clientTexts, metadataTexts), kinds.Scope: scopeTexts, kinds.Keyset: keysetTexts}

// tables returns the fields of each kind. It is computed on first use, because most commands do not
// need it.
var tables = sync.OnceValue(func() map[string][]Field {
	all := map[string][]Field{}
	for _, kind := range store.Kinds {
		described := map[string]text{}
		for _, t := range slices.Concat(sharedTexts, texts[kind]) {
			described[t.path] = t
		}

		for _, p := range store.Properties(kind) {
			t, found := described[p.Path]
			if rest, isKey := strings.CutPrefix(p.Path, "more."); !found && isKey {
				t = described["keys."+rest]
			}
			all[kind] = append(all[kind], Field{
				Kind: kind, Property: p, Summary: t.summary, Meaning: t.meaning, Source: t.source, Also: t.also,
			})
		}
	}
	return all
})

// Of returns the fields of a kind in file order, with each object before its nested fields. It
// returns nil for an unknown kind. The caller must not modify the result.
func Of(kind string) []Field { return tables()[kind] }

// Lookup returns a kind's field at the given path, and reports whether it exists.
func Lookup(kind, path string) (Field, bool) {
	for _, f := range Of(kind) {
		if f.Path == path {
			return f, true
		}
	}
	return Field{}, false
}

// SuggestNames applies [Clarify] to the field errors in err, and adds a "did you mean" suggestion to
// each unknown-field error that still lacks one. kind is the kind of the rejected object. Other
// errors are returned unchanged.
func SuggestNames(kind string, err error) error {
	var typed *store.Error
	if !errors.As(err, &typed) || typed != err {
		return err
	}

	fieldErrors := slices.Clone(typed.Fields)
	for i, f := range fieldErrors {
		f = Clarify(kind, f)
		if errtext.NeedsFieldSuggestion(f.Message) {
			f = withSuggestion(f, Suggest(kind, f.Path))
		}
		fieldErrors[i] = f
	}

	result := *typed
	result.Fields = fieldErrors
	return &result
}
