package rules

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/pkg/store"
)

// Page is a generated reference page.
type Page struct {
	// Name is the file name within docs/import.
	Name string
	Text string
}

// Pages returns the reference: an index, and a page for each server.
func Pages() []Page {
	pages := []Page{{"README.md", indexPage()}}
	for _, f := range Formats() {
		pages = append(pages, Page{f.pageName(), f.page()})
	}
	return pages
}

const generatedNotice = "<!-- Generated from cmd/internal/command/importing/rules by go generate ./cmd. Do not edit. -->\n\n"

const indexStart = `# Import reference

These pages show what ` + "`cpctl import`" + ` does with each field of another server. For the procedure, see
[Migrate from another server](../reference/import.md).

| Server | Format | Clients are listed under |
|---|---|---|
`

const indexEnd = `
The format is detected from the field names of the clients. Case, dashes and underscores in names are ignored.

## How to read the tables

- **Default** is the value that the other server uses if the field is missing. The importer uses it instead of cpctl's default.
- **Result** names the [manifest fields](../fields.md) that are set. If a field has several rows, all of them apply. If several rows set
  the same lifetime, the shortest one is used.
- A name in *italics* is not a field. It describes how the other server always behaves.
- A field is *on* if it is present and is not empty, false, zero or ` + "`none`" + `. Only a field that is on is reported as not imported.
- **Decision** marks a difference that weakens security, and **Action** one that makes logins fail until you act. *Minor* marks one
  that affects neither applications nor access.

A lifetime of 0 counts as missing. A lifetime of -1 means that tokens never expire, which cpctl does not support, so the report notes it.

Booleans also accept ` + "`yes`, `on`, `1`" + ` and their opposites, except in Keycloak's ` + "`attributes`, where only `true`" + ` enables a
setting. A client with an invalid boolean is not imported. An invalid server-wide boolean counts as false, and an invalid lifetime as
missing. The report lists both as decisions.
`

func indexPage() string {
	var b strings.Builder
	b.WriteString(generatedNotice + indexStart)
	for _, f := range Formats() {
		paths := append(slices.Clone(f.ClientPaths), "clients")
		fmt.Fprintf(&b, "| [%s](%s) | `%s` | %s |\n", f.Title, f.pageName(), f.Name, code(paths, ", "))
	}
	return b.String() + indexEnd
}

func (f *Format) pageName() string {
	if f.Name != "other" {
		return f.Name + ".md"
	}
	return strings.ToLower(strings.ReplaceAll(f.Title, " ", "-")) + ".md"
}

var loopbackTexts = map[Loopback]string{
	ExactPort:        "the port must match exactly",
	AnyPortOnIP:      "any port matches if the host is `127.0.0.1` or `[::1]`",
	AnyPortIfOmitted: "any port matches if the URI is registered without one",
	AnyPortIfNative:  "any port matches if the application is native",
}

func (f *Format) page() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s# Import from %s\n\nThis page shows how `cpctl import %s` converts each field. ", generatedNotice, f.Title, store.ShellWord(f.Name))
	fmt.Fprintf(&b, "See [how to read the tables](README.md#how-to-read-the-tables).\n\n%s\n", f.About)
	fmt.Fprintf(&b, "\nIn a loopback redirect URI, %s.\n", loopbackTexts[f.Loopback])
	if f.EmptyListIsMissing {
		b.WriteString("\nAn empty list counts as missing.\n")
	}
	if f.RejectUnknownFields {
		b.WriteString("\nA client that has a field not listed here is not imported.\n")
	}

	writeTable(&b, "Clients", f.Client)
	writeTable(&b, "Scopes", f.Scope)
	writeTable(&b, "Server settings", f.Server)
	return b.String()
}

func writeTable(b *strings.Builder, heading string, rules []Rule) {
	if len(rules) == 0 {
		return
	}
	fmt.Fprintf(b, "\n## %s\n\n| Field | Default | Result | Notes | Source |\n|---|---|---|---|---|\n", heading)
	for _, r := range rules {
		alwaysRejects := func(other Rule) bool {
			return other.Field == r.Field && other.Action == Reject && len(other.When) == 0 && len(other.Harmless) == 0
		}
		if r.Action == Copy && slices.ContainsFunc(rules, alwaysRejects) {
			continue // the copy only names the rejected object in the report
		}
		field := code(r.Names(), ", ")
		if r.Implicit {
			field = "*" + r.Field + "*"
		}
		fmt.Fprintf(b, "| %s | %s | %s | %s | %s |\n", field, r.describeDefault(), r.describeResult(), r.describeNote(), r.Source)
	}
}

func (r *Rule) describeDefault() string {
	var parts []string
	for _, d := range r.Defaults() {
		value := "`" + d.Value + "`"
		if d.From != "" {
			value = "the value of `" + d.From + "`"
		}
		parts = append(parts, value+describeConditions(d.When))
	}
	if r.DefaultText != "" {
		parts = append(parts, r.DefaultText)
	}
	return strings.Join(parts, "; otherwise ")
}

func (r *Rule) describeResult() string {
	text := code(r.To, ", ")
	switch r.Action {
	case Consult:
		return "used by other rules"
	case Drop:
		text = "not imported"
	case Reject:
		text = "the object is not imported"
	case Convert:
		if len(r.To) == 0 {
			text = "checked"
		}
	}

	if r.Value != "" {
		text += ": `" + r.Value + "`, when on"
	}
	var pairs []string
	for _, from := range slices.Sorted(maps.Keys(r.Map)) {
		pairs = append(pairs, fmt.Sprintf("`%s` becomes `%s`", from, r.Map[from]))
	}
	if r.Otherwise != "" {
		pairs = append(pairs, "anything else becomes `"+r.Otherwise+"`")
	}
	if len(pairs) > 0 {
		text += " (" + strings.Join(pairs, ", ") + ")"
	}
	if len(r.Except) > 0 {
		text += ", except " + code(r.Except, ", ")
	}
	text += describeConditions(r.When)
	if len(r.Harmless) > 0 {
		text += "; no effect for " + code(r.Harmless, " or ")
	}
	return text
}

func (r *Rule) describeNote() string {
	label := map[Severity]string{Minor: "*Minor:* ", Breaking: "**Action:** ", Decision: "**Decision:** "}[r.Severity]
	return label + r.Text + map[Closure]string{
		Logins:        "; until the tenant restricts the client, it is imported as disabled",
		WholeClient:   "; the client is imported as disabled",
		UserScopes:    "; until the tenant restricts a scope, it is left out",
		ServiceScopes: "; they are withheld from its own tokens",
		Affected:      "; the import [closes what this limited](../reference/import.md#what-the-import-closes)",
	}[r.Closes]
}

func describeConditions(conditions []Condition) string {
	var parts []string
	for _, c := range conditions {
		state := code(c.Values, " or ")
		if len(c.Values) == 0 {
			state = "on"
		}
		if c.Not {
			state = "not " + state
		}
		parts = append(parts, "`"+c.Field+"` is "+state)
	}
	if len(parts) == 0 {
		return ""
	}
	return " if " + strings.Join(parts, " and ")
}

// code formats each word as Markdown code and joins them with sep.
func code(words []string, sep string) string {
	if len(words) == 0 {
		return ""
	}
	return "`" + strings.Join(words, "`"+sep+"`") + "`"
}
