package convert

import (
	"maps"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/command/importing/rules"
	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/pkg/store"
)

// This file combines server settings that are spread over several files.

// knownFields returns how many top-level fields of a document have rules.
func (s *ruleSet) knownFields(fields map[string]any) (count int) {
	for name := range fields {
		if s.topLevel[normalize(name)] {
			count++
		}
	}
	return count
}

// settingsFormats returns the formats whose server settings a document without a client list may hold.
// It returns nil if the document looks more like a client. A file that the user did not name needs a
// majority of known fields, because it may belong to another program.
func settingsFormats(d document) (candidates []*format) {
	asSettings, asClient := 0, 0
	for _, f := range formats() {
		asSettings = max(asSettings, f.server.knownFields(d.fields))
		asClient = max(asClient, f.client.knownFields(d.fields))
	}
	if asSettings <= asClient {
		return nil
	}
	for _, f := range formats() {
		known := f.server.knownFields(d.fields)
		isMajority := 2*known > len(d.fields)
		if isMajority || (known == asSettings && !d.file.Optional) {
			candidates = append(candidates, f)
		}
	}
	return candidates
}

// addSettings turns each settings document into an export without clients. It also adds the settings to
// the exports of the same server, where all files of a Keycloak realm or of IdentityServer count as settings.
//
// An export's own values take precedence. If two files disagree, their exports therefore convert to
// different tenants, which [Result.addTenant] rejects.
func (in *input) addSettings() error {
	type server struct {
		format *format
		realm  string
	}
	shared := map[server]map[string]any{}
	share := func(e *export) {
		key := server{e.format, e.realm()}
		shared[key] = mergeSettings(shared[key], e.settings)
	}
	for _, e := range in.exports {
		if e.realm() != "" || e.format.Title == "IdentityServer" {
			share(e)
		}
	}

	withClients := in.exports
	for _, d := range in.settings {
		candidates := settingsFormats(d)
		i := slices.IndexFunc(withClients, func(e *export) bool { return slices.Contains(candidates, e.format) })
		switch {
		case i >= 0:
			e := &export{format: withClients[i].format, settings: d.fields}
			in.exports = append(in.exports, e)
			share(e)
		case d.file.Optional:
			in.skip(d.file)
		default:
			return store.Errorf(store.CodeInvalid, "%s has settings of %s, but the clients are from %s", d.file.Name, candidates[0].Title, withClients[0].format.Title).
				WithHint("import each server separately, with its own -t")
		}
	}

	for _, e := range in.exports {
		settings := shared[server{e.format, e.realm()}]
		if settings == nil && e.realm() == "" && len(shared) == 1 { // standalone clients of the only realm
			for key, only := range shared {
				if key.format == e.format {
					settings = only
				}
			}
		}
		if settings != nil {
			e.settings = mergeSettings(e.settings, settings)
		}
		if users := in.users[e.realm()]; users != nil && e.realm() != "" {
			e.settings = mergeSettings(e.settings, map[string]any{"users": users})
		}
	}
	return nil
}

// mergeSettings returns the union of two documents. Lists are joined, and otherwise a takes precedence.
func mergeSettings(a, b map[string]any) map[string]any {
	merged := map[string]any{}
	maps.Copy(merged, b)
	for name, value := range a {
		merged[name] = value
		switch own := value.(type) {
		case map[string]any:
			if other, isObject := b[name].(map[string]any); isObject {
				merged[name] = mergeSettings(own, other)
			}
		case []any:
			if other, isList := b[name].([]any); isList {
				merged[name] = joinLists(own, other)
			}
		}
	}
	return merged
}

// joinLists returns a, followed by the items of b that a lacks.
func joinLists(a, b []any) []any {
	joined := slices.Clone(a)
	inA := map[string]bool{}
	for _, item := range a {
		inA[textOf(item)] = true
	}
	for _, item := range b {
		if !inA[textOf(item)] {
			joined = append(joined, item)
		}
	}
	return joined
}

// foldLayout replaces the documents that form a format's [rules.Format.Layout] with the equivalent
// single document. Other servers have a directory of clients too, so those must be in that format.
func foldLayout(f *format, documents []document, specified string) ([]document, error) {
	folded := map[string]any{}
	var rest []document
	for _, d := range documents {
		i := slices.IndexFunc(f.Layout, func(entry rules.LayoutEntry) bool { return pathEndsWith(d.file.Name, entry.Pattern) })
		if i < 0 {
			rest = append(rest, d)
			continue
		}

		entry := f.Layout[i]
		existing := valueAt(folded, entry.Field)
		switch list, _ := existing.([]any); {
		case entry.List:
			setValueAt(folded, entry.Field, append(list, d.fields))
		case existing == nil:
			setValueAt(folded, entry.Field, d.fields)
		case f.listsClientsOf(folded, specified):
			return nil, store.Errorf(store.CodeInvalid, "%s belongs to a second export", d.file.Name).
				WithHint("import each directory separately, with its own -t")
		}
	}

	if !f.listsClientsOf(folded, specified) {
		return documents, nil
	}
	return append(rest, document{file: &File{}, fields: folded}), nil
}

// listsClientsOf reports whether a document has clients, and they are in the format f.
func (f *format) listsClientsOf(fields map[string]any, specified string) bool {
	e := &export{clients: entries(fields["clients"])}
	return len(e.clients) > 0 && e.detectFormat(specified, []*format{f}, nil) == nil && e.format == f
}

// pathEndsWith reports whether the last segments of a file's path match a pattern.
func pathEndsWith(name, pattern string) bool {
	segments := strings.Split(filepath.ToSlash(name), "/")
	start := max(len(segments)-strings.Count(pattern, "/")-1, 0)
	matched, _ := path.Match(pattern, strings.Join(segments[start:], "/"))
	return matched
}

// pageFields are the fields of an API response that are not server settings.
var pageFields = []string{"next_page_token", "is_last_page", "start", "limit", "total", "next", "startIndex", "itemsPerPage", "totalResults", "schemas", "details"}

// hasSettings reports whether an export has any server settings.
func (e *export) hasSettings() bool {
	return slices.ContainsFunc(sortedKeys(e.settings), func(name string) bool { return !slices.Contains(pageFields, name) })
}

// noteAssumptions lists the lifetimes and the PKCE setting that come from the other server's defaults.
// It is called if the input has no server settings, which may have overridden them.
func (o *Object) noteAssumptions() {
	var assumed []string
	for _, field := range o.defaultedLifetimes {
		if ttl, isSet := o.target[field].(store.Duration); isSet {
			assumed = append(assumed, strings.TrimPrefix(field, "token_policy.")+" "+ttl.String())
		}
	}
	if len(assumed) == 0 || o.format.SettingsHint == "" {
		return
	}
	if o.Ref.Kind == kinds.Tenant {
		assumed = append(assumed, "PKCE not required")
	}
	o.note("server settings", Changed, rules.Decision, "not in the input, so the defaults of %s are assumed (%s); %s",
		o.format.Title, strings.Join(assumed, ", "), o.format.SettingsHint)
}
