package manifest

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/internal/base/lazy"
)

// placeholder matches a placeholder such as ${HOST}.
var placeholder = lazy.Regexp(`\$\{[A-Za-z_][A-Za-z0-9_]*\}`)

// escapedPlaceholder matches $${HOST}, which stands for the text ${HOST}.
var escapedPlaceholder = lazy.Regexp(`\$(\$\{[A-Za-z_][A-Za-z0-9_]*\})`)

// unescape replaces each [escapedPlaceholder] in a document that is read without values. Free-form fields stay as
// they are, because they may have the templates of another program.
func unescape(doc json.RawMessage) json.RawMessage {
	members, err := output.MembersOf(doc)
	if err != nil {
		return doc // Document.open reports it
	}
	for i, m := range members {
		if !isFreeForm([]step{{name: m.Name}}) {
			members[i].Value = escapedPlaceholder().ReplaceAll(m.Value, []byte("$1"))
		}
	}
	return output.Object(members)
}

// Placeholder is a placeholder that stays in a field as text, because no values were given.
type Placeholder struct {
	Text string // such as ${HOST}
	Path string // such as audience[0]

	value    string // the whole text of the field
	steps    []step
	document *Document
}

// Where returns the position of the field as file:line:column.
func (p Placeholder) Where() string {
	at := p.document.positionOf(p.steps)
	return fmt.Sprintf("%s:%d:%d", p.document.source.name, at.line, at.column)
}

// Placeholders returns the first placeholder of each field, or nil if the document was read with values.
func (d *Document) Placeholders() []Placeholder {
	if d.template == nil {
		return nil
	}
	root, err := output.Node(d.template)
	if err != nil {
		return nil // the leader reports it
	}

	var all []Placeholder
	var walk func(n *yaml.Node, path []step)
	walk = func(n *yaml.Node, path []step) {
		if text := placeholder().FindString(escapedPlaceholder().ReplaceAllString(n.Value, "")); text != "" {
			all = append(all, Placeholder{
				Text:     fmt.Sprintf("%.200s", text),
				Path:     pathText(path),
				value:    escapedPlaceholder().ReplaceAllString(n.Value, "$1"),
				steps:    slices.Clone(path),
				document: d,
			})
		}
		for i, child := range n.Content {
			switch {
			case len(all) == maxErrors:
				return
			case n.Kind == yaml.SequenceNode:
				walk(child, append(path, step{index: i}))
			case i%2 == 1:
				walk(child, append(path, step{n.Content[i-1].Value, -1}))
			}
		}
	}
	walk(root, nil)
	return all
}

// origins returns a hint with the position of each value that was inserted into n, which is a string
// or a list of strings. It returns "" if there is none.
func (v *Values) origins(n *yaml.Node) string {
	const most = 5
	if v == nil || n == nil {
		return ""
	}
	items := []*yaml.Node{n}
	if n.Kind == yaml.SequenceNode {
		items = n.Content
	}

	var lines []string
	for _, item := range items {
		text := strings.ReplaceAll(resolved(item).Value, "$${", "")
		for _, found := range placeholder().FindAllString(text, most) {
			value := v.all[found[len("${"):len(found)-len("}")]]
			if value == nil {
				continue
			}
			line := fmt.Sprintf("%.200s is defined at %s:%d:%d", found, value.file, value.at.line, value.at.column)
			if len(lines) < most && !slices.Contains(lines, line) {
				lines = append(lines, line)
			}
		}
	}
	return strings.Join(lines, "\n")
}
