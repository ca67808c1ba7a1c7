package explain

import (
	"fmt"
	"strings"

	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/internal/state/fields"
)

// Page returns the content of docs/fields.md: example manifests and a table of fields for each kind.
func (flags Flags) Page() string {
	var b strings.Builder
	b.WriteString(pageStart)
	for _, e := range fields.Examples() {
		fmt.Fprintf(&b, "\n### %s\n\n", e.Title)
		if e.Text != "" {
			b.WriteString(e.Text + "\n\n")
		}
		b.WriteString("```yaml\n" + e.YAML + "```\n")
	}

	for _, k := range fields.Kinds() {
		fmt.Fprintf(&b, "\n## %s\n\n%s %s\n\nFile: `%s`\n\n| Field | Type | Default | What it means |\n|---|---|---|---|\n",
			strings.ToUpper(k.Name[:1])+k.Name[1:], fields.Sentence(k.Summary), k.Meaning, k.File)
		for _, f := range fields.Of(k.Name) {
			b.WriteString(flags.row(f))
		}
		if k.Name == kinds.Client {
			b.WriteString(groupsStart)
			for _, g := range fields.Groups() {
				fmt.Fprintf(&b, "| %s | %s | %s |\n", g.Name, g.Meaning, code(g.Fields...))
			}
		}
	}
	return b.String()
}

// row returns the Markdown table row for f.
func (flags Flags) row(f fields.Field) string {
	words := []string{fields.Sentence(f.Summary), f.Meaning}
	if f.Values != nil && len(f.Values) < 10 {
		words = append(words, "One of "+code(f.Values...)+".")
	}
	if own := flags[f.Kind][f.Path]; len(own) > 0 {
		words = append(words, "Flag: `--"+own[0]+"`.")
	}
	if f.Source != "" {
		words = append(words, "("+f.Source+")")
	}

	standard := ""
	switch value := defaultWords(f); {
	case f.ServerSet:
		standard = "set by the server"
	case value != "" && value != "none":
		standard = code(strings.Split(value, ", ")...)
	}
	text := strings.Join(strings.Fields(strings.Join(words, " ")), " ")
	return fmt.Sprintf("| `%s` | %s | %s | %s |\n", f.Path, typeWords(f), standard, strings.ReplaceAll(text, "|", `\|`))
}

func code(words ...string) string { return "`" + strings.Join(words, "`, `") + "`" }

const groupsStart = `
### Groups of client fields

The cluster stores the fields, and your authorization server enforces them. This table shows how ` + "`pkg/provider`" + ` treats each field. Any
other server must [implement or reject](servers/files.md#requirements-of-a-client) the fields in the last two groups.

| Group | Treatment | Fields |
|---|---|---|
`

const pageStart = `# Fields

This page lists the fields of every kind of object. ` + "`cpctl explain client.redirect_uris`" + ` shows the same information in a terminal,
along with the allowed values. A field that is omitted or set to ` + "`null`" + ` takes its default. In a built-in scope, ` + "`claims: null`" + `
removes all claims, as ` + "`claims: []`" + ` does.

## Validate manifests as you write them

` + "`cpctl schema`" + ` prints a JSON Schema for tenants, clients and scopes. Save it next to your manifests and refer to it in their first line:

` + "```sh" + `
cpctl schema client > client.schema.json
` + "```" + `

` + "```yaml" + `
# yaml-language-server: $schema=client.schema.json
kind: client
` + "```" + `

Editors with yaml-language-server, such as VS Code with its YAML extension, then complete fields and highlight errors. A CI job can check
the manifests with any JSON Schema 2020-12 validator. The schema cannot check whether a scope exists or what the tenant's policy allows.
To check those, run ` + "`cpctl client create -f FILE --dry-run`" + `.

## Examples

Create them in this order, each with ` + "`cpctl KIND create -f FILE`" + `.
`
