package explain

import (
	"fmt"
	"strings"

	"github.com/cpctl/cpctl/internal/fields"
)

// Page returns docs/fields.md: a table of fields for each kind, and an example of each usual
// document.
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
	}
	return b.String()
}

// row returns a field's row of a table.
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
		standard = "the server sets it"
	case value != "" && value != "none":
		standard = code(strings.Split(value, ", ")...)
	}
	text := strings.Join(strings.Fields(strings.Join(words, " ")), " ")
	return fmt.Sprintf("| `%s` | %s | %s | %s |\n", f.Path, typeWords(f), standard, strings.ReplaceAll(text, "|", `\|`))
}

func code(words ...string) string { return "`" + strings.Join(words, "`, `") + "`" }

const pageStart = `# Fields

This page lists every field of a document. ` + "`cpctl explain client.redirect_uris`" + ` tells the same in a terminal, and which values a
field takes. Other fields have their defaults. ` + "`null`" + ` stands for the default, too.

## Check documents while you write them

` + "`cpctl schema`" + ` prints a JSON Schema for tenants, clients and scopes. Save it next to your documents, and name it in their first line:

` + "```sh" + `
cpctl schema client > client.schema.json
` + "```" + `

` + "```yaml" + `
# yaml-language-server: $schema=client.schema.json
kind: client
` + "```" + `

Editors with yaml-language-server, such as VS Code with its YAML extension, then complete fields and mark mistakes. A CI job can hold
the documents against the schema with any validator of JSON Schema 2020-12. Whether a scope exists and what the tenant allows only the
cluster knows: ` + "`cpctl client create -f FILE --dry-run`" + `.

## Examples

Create them in this order, each with ` + "`cpctl KIND create -f FILE`" + `.
`
