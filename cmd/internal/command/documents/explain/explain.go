// Package explain renders the field descriptions from package fields as terminal text, as JSON,
// and as docs/fields.md. It also provides shell completion for field names.
//
// The package does not depend on the commands; callers describe their flags with [Flags]. Start
// reading at [View].
package explain

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/internal/state/fields"
	"github.com/cpctl/cpctl/pkg/store"
)

// Flags maps a kind and a field path to the flags of create and update that set the field. If a field
// has several flags, the one that takes a value comes before those that set a fixed value.
type Flags map[string]map[string][]string

// Item is the JSON form of a field description.
type Item struct {
	Of        string          `json:"of"` // the kind of document
	Path      string          `json:"path"`
	Type      string          `json:"type"` // string, boolean, integer, duration, time, object, map or json
	List      bool            `json:"list"`
	Default   json.RawMessage `json:"default"` // null if there is no default
	Values    []string        `json:"values,omitempty"`
	Never     []string        `json:"never,omitempty"`
	Pattern   string          `json:"pattern,omitempty"`
	MaxItems  int             `json:"max_items,omitempty"`
	MaxLength int             `json:"max_length,omitempty"`
	Maximum   int             `json:"maximum,omitempty"`
	ServerSet bool            `json:"server_set"`
	Summary   string          `json:"summary"`
	Meaning   string          `json:"meaning"`
	Source    string          `json:"source"`
	Flags     []string        `json:"flags"`           // create and update flags that set the field
	Group     string          `json:"group,omitempty"` // how pkg/provider treats a client field
}

// Items converts fields to their JSON form.
func (flags Flags) Items(found []fields.Field) []Item {
	items := make([]Item, len(found))
	for i, f := range found {
		items[i] = Item{
			Of: f.Kind, Path: f.Path, Type: f.Type, List: f.List, Default: f.Default,
			Values: f.Values, Never: f.Never, MaxItems: f.Items, MaxLength: f.Length, Maximum: f.Max,
			ServerSet: f.ServerSet, Summary: f.Summary, Meaning: f.Meaning, Source: f.Source, Flags: []string{},
		}
		if group, ok := f.Group(); ok {
			items[i].Group = group.Name
		}
		if f.Form != nil {
			items[i].Pattern = f.Form.Pattern
		}
		for _, flag := range flags[f.Kind][f.Path] {
			items[i].Flags = append(items[i].Flags, "--"+flag)
		}
	}
	return items
}

// typeWords describes the type of a field, for example "list of strings, at most 50".
func typeWords(f fields.Field) string {
	one := map[string]string{
		store.TypeString: "string", store.TypeBoolean: "true or false", store.TypeInteger: "whole number", store.TypeDuration: "duration",
		store.TypeTime: "time, RFC 3339 in UTC, or null", store.TypeObject: "object", store.TypeMap: "map of strings", store.TypeJSON: "any JSON object",
	}[f.Type]
	if f.List {
		one = "list of " + f.Type + "s"
	}
	if f.Items > 0 && f.Values == nil {
		one += fmt.Sprintf(", at most %d", f.Items)
	}

	switch {
	case f.Length > 0 && f.List && f.Type == store.TypeMap:
		one += fmt.Sprintf(", up to %d characters in each value", f.Length)
	case f.Length > 0 && (f.List || f.Type == store.TypeMap):
		one += fmt.Sprintf(", up to %d characters each", f.Length)
	case f.Length > 0:
		one += fmt.Sprintf(", at most %d characters", f.Length)
	case f.Max > 0:
		one += fmt.Sprintf(", %d to %d", f.Least, f.Max)
	}
	return one
}

// mustBe describes the constraints on a field's value, or returns "" if there are none.
func mustBe(f fields.Field) string {
	var rules []string
	switch {
	case f.Form != nil:
		rules = append(rules, f.Form.Words)
	case f.Type == store.TypeDuration && f.Least > 0:
		rules = append(rules, store.FormDuration.Words+", longer than zero")
	case f.Type == store.TypeDuration:
		rules = append(rules, store.FormDuration.Words)
	}
	if f.Keys != nil {
		rules = append(rules, "map keys must be "+f.Keys.Words)
	}
	if f.Never != nil {
		rules = append(rules, "none of "+strings.Join(f.Never, ", "))
	}
	return strings.Join(rules, "; ")
}

// defaultWords formats a field's default for display. It returns "" if there is no default.
func defaultWords(f fields.Field) string {
	text := string(f.Default)
	if text == `""` || text == "[]" || text == "{}" || text == "null" {
		return "none"
	}

	var list []string
	if json.Unmarshal(f.Default, &list) == nil {
		return strings.Join(list, ", ")
	}
	return strings.Trim(text, `"`)
}

// commandLine returns the flags that set f, or "" if no flag can.
func (flags Flags) commandLine(f fields.Field) string {
	switch own := flags[f.Kind][f.Path]; {
	case len(own) > 0:
		return "--" + strings.Join(own, ", --")
	case f.ServerSet || (f.Type == store.TypeObject && !f.List) || slices.Contains([]string{"format_version", "kind"}, f.Path):
		return ""
	case f.Path == "slug", f.Path == "client_id", f.Path == "name", f.Path == "tenant":
		return ""
	case inList(f):
		return ""
	case f.List && (f.Type == store.TypeObject || f.Type == store.TypeMap):
		return "--add " + f.Path + "=JSON, --remove " + f.Path + "=JSON"
	case f.List:
		return "--add " + f.Path + "=VALUE, --remove " + f.Path + "=VALUE"
	case f.Type == store.TypeMap, f.Type == store.TypeJSON && f.Path != "jwks":
		return "--set " + f.Path + ".KEY=VALUE"
	}
	return "--set " + f.Path + "=VALUE"
}

// inList reports whether f is a field of a list item, which no path can address.
func inList(f fields.Field) bool {
	name, _, nested := strings.Cut(f.Path, ".")
	parent, _ := fields.Lookup(f.Kind, name)
	return nested && parent.List
}

// View renders field descriptions for a terminal.
type View struct {
	Paint output.Painter
	Width int // columns
}

// paragraph returns text wrapped and followed by an empty line.
func (v View) paragraph(text string) string {
	if text == "" {
		return ""
	}
	return strings.Join(output.Wrap(text, v.Width), "\n") + "\n\n"
}

// Kinds lists the kinds.
func (v View) Kinds() string {
	var lines []output.Pair
	for _, k := range fields.Kinds() {
		lines = append(lines, output.Pair{k.Name, k.Summary})
	}
	return output.Columns(lines, 6, v.Width, v.Paint.Title) +
		"\nTo list a kind's fields: cpctl explain client\nTo explain one field:    cpctl explain client.redirect_uris\n"
}

// Kind describes a kind and lists its fields.
func (v View) Kind(k fields.Kind) string {
	return v.Paint.Title(k.Name) + "\n\n" +
		v.paragraph(fields.Sentence(k.Summary)+" "+k.Meaning) +
		v.fields(fields.Of(k.Name), "") +
		"\nTo explain one field: cpctl explain " + store.ShellWord(k.Name) + ".FIELD\nPublished file: " + k.File + "\n"
}

// nameRoom is the width of the field name column.
const nameRoom = 26

// fields lists the user-settable fields, followed by the fields that the server sets.
func (v View) fields(all []fields.Field, below string) string {
	var own, server []output.Pair
	serverSet := map[string]bool{} // by path
	for _, f := range all {
		if !f.IsBelow(below) {
			continue
		}
		name := strings.TrimPrefix(f.Path, below+".")
		if parent := strings.TrimSuffix(f.Path, "."+f.Last()); serverSet[parent] == f.ServerSet { // it is listed under its parent
			name = strings.Repeat("  ", strings.Count(name, ".")) + f.Last()
		}
		serverSet[f.Path] = f.ServerSet
		line := output.Pair{name, f.Summary}
		if f.ServerSet {
			server = append(server, line)
		} else {
			own = append(own, line)
		}
	}

	text := output.Columns(own, nameRoom, v.Width, v.Paint.Title)
	if len(server) == 0 {
		return text
	}
	if len(own) > 0 {
		text += "\nSet by the server:\n"
	}
	return text + output.Columns(server, nameRoom, v.Width, v.Paint.Title)
}

// Field describes a field and lists its subfields.
func (v View) Field(f fields.Field, flags Flags) string {
	facts := []output.Pair{
		{"type", typeWords(f)}, {"default", defaultWords(f)}, {"one of", strings.Join(f.Values, ", ")}, {"must be", mustBe(f)},
		{"given by", flags.commandLine(f)}, {"defined in", f.Source},
	}
	if f.ServerSet {
		facts = append(facts, output.Pair{"set by", "the server"})
	}
	if group, ok := f.Group(); ok {
		facts = append(facts, output.Pair{"group", group.Name + ". " + group.Meaning})
	}
	facts = slices.DeleteFunc(facts, func(p output.Pair) bool { return p[1] == "" })

	text := v.Paint.Title(f.Name()) + "\n\n" +
		v.paragraph(fields.Sentence(f.Summary)+" "+f.Meaning) +
		output.Columns(facts, 10, v.Width, nil)
	if below := v.fields(fields.Of(f.Kind), f.Path); below != "" {
		text += "\n" + below
	}
	return text
}

// Matches lists the fields that match an ambiguous name.
func (v View) Matches(found []fields.Field) string {
	var lines []output.Pair
	for _, f := range found {
		lines = append(lines, output.Pair{f.Name(), f.Summary})
	}
	return output.Columns(lines, nameRoom, v.Width, v.Paint.Title) + "\nTo explain one field: cpctl explain " + store.ShellWord(found[0].Name()) + "\n"
}
