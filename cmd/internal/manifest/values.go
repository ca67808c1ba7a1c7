package manifest

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"go.yaml.in/yaml/v3"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/internal/jsontree"
	"github.com/cpctl/cpctl/pkg/store"
)

// maxValues bounds a file of values, in bytes.
const maxValues = 1 << 20

// Values are what placeholders in manifests stand for: ${HOST} in a text is replaced by the value of
// HOST, and $${HOST} by ${HOST}. Names of members are not filled. Nil leaves every text as it is.
type Values struct {
	files []string
	names []string // in the order of the files
	all   map[string]*value

	suggestions map[string]string // results of suggest, by name
}

// value is one value. Inside of a longer text it is what the file has; alone it keeps its type.
type value struct {
	text string
	json json.RawMessage // a string, a number, true or false
	file string
	used atomic.Bool
}

// ReadValues reads files of values, which are YAML or JSON: a name and a value on each line, such as
// "HOST: app.example". A later file wins over an earlier one. Without files it returns nil.
func ReadValues(e *cli.Env, paths []string) (*Values, error) {
	if len(paths) == 0 {
		return nil, nil
	}

	v := &Values{files: paths, all: map[string]*value{}, suggestions: map[string]string{}}
	var faults []cli.Fault
	for _, path := range paths {
		b, err := e.ReadText(path, maxValues)
		if err != nil {
			return nil, err
		}
		file := newSource(path, b)
		faults = append(faults, file.faults(v.add(file))...)
	}
	return v, cli.FaultsError(cli.CodeUsage, faults)
}

// add adds the values of a file, and returns its faults.
func (v *Values) add(file *source) []trap {
	root, err := parseYAML(file.text)
	if err != nil {
		return []trap{syntaxTrap(repaired(file.text), err, maxSearch)}
	}
	if root == nil {
		return nil
	}
	if root.Kind != yaml.MappingNode {
		return []trap{{place{root.Line, root.Column}, "a file of values has lines such as HOST: app.example"}}
	}

	var traps []trap
	given := map[string]bool{}
	anchored := map[*yaml.Node]*value{} // aliases share the memory of their anchor
	for i := 0; i+1 < len(root.Content); i += 2 {
		key, node := root.Content[i], resolved(root.Content[i+1])
		read, wrong := anchored[node], ""
		if read == nil {
			read, wrong = readValue(node)
			anchored[node] = read
		}
		switch {
		case !variableForm().MatchString(key.Value):
			wrong = fmt.Sprintf("%q cannot be the name of a value: it has letters, digits and _", key.Value)
		case given[key.Value]:
			wrong = key.Value + " is given twice"
		case store.SecretKey(key.Value):
			wrong = key.Value + " looks like a secret and must not be in clear; a client has client_secret: {env: NAME}, and settings have {secret_file: PATH} (if it is none, rename it)"
		}
		if wrong != "" {
			traps = append(traps, trap{place{key.Line, key.Column}, wrong})
			continue
		}

		given[key.Value] = true
		if v.all[key.Value] == nil {
			v.names = append(v.names, key.Value)
		}
		v.all[key.Value] = &value{text: read.text, json: read.json, file: file.name}
	}
	return traps
}

// readValue reads one value. Numbers, true and false are read as JSON has them. Anything else is
// text, exactly as written: yes, 012, 2026-01-05.
func readValue(n *yaml.Node) (read *value, wrong string) {
	if n == nil || n.Kind != yaml.ScalarNode {
		return nil, "a value is text, a number, true or false"
	}

	isPlain := n.Style == 0
	switch {
	case isPlain && n.ShortTag() == "!!null":
		return nil, `has no value; an empty text is ""`
	case isPlain && (n.Value == "true" || n.Value == "false" || isJSONNumber(n.Value)):
		return &value{text: n.Value, json: json.RawMessage(n.Value)}, ""
	}
	return &value{text: n.Value, json: output.Quoted(n.Value)}, ""
}

// NoteUnused names the values that no manifest has used.
func (v *Values) NoteUnused(e *cli.Env) {
	if v == nil {
		return
	}
	for _, name := range v.names {
		if value := v.all[name]; !value.used.Load() {
			e.Note("%s: no manifest uses %s", value.file, name)
		}
	}
}

// fill replaces the placeholders in all texts of a JSON value and charges the values to a
// budget. The result is incomplete if there are errors.
func (v *Values) fill(doc json.RawMessage, room *budget) (json.RawMessage, []fillError) {
	if v == nil {
		return doc, nil
	}
	f := &filling{values: v, budget: room}
	doc = f.value(doc)
	return doc, f.errs
}

// text returns a text as it is filled.
func (v *Values) text(s string) string {
	if v != nil {
		f := &filling{values: v}
		if filled := f.text(s); len(f.errs) == 0 {
			s = filled
		}
	}
	return s
}

// fillError is a placeholder that cannot be filled.
type fillError struct {
	path    []step
	message string
	missing string // the name that has no value, if that is the error
}

// filling goes through one document.
type filling struct {
	values   *Values
	budget   *budget
	path     []step // of the value that is being filled
	inserted int    // bytes of values so far
	errs     []fillError
	stopped  bool // a limit was reached
}

// fail adds an error at the current path.
func (f *filling) fail(message, missing string) {
	if len(f.errs) == maxErrors {
		message, missing = tooManyErrors, ""
		f.stopped = true
	}
	f.errs = append(f.errs, fillError{slices.Clone(f.path), message, missing})
}

// use accounts for one use of a value, and reports whether it is within the limits.
func (f *filling) use(v *value) bool {
	v.used.Store(true)
	size := max(len(v.text), len(v.json)-len(`""`))
	f.inserted += size
	if !f.budget.spend(size) || f.inserted > maxDocument {
		f.fail(fmt.Sprintf("the document is larger than %d MiB after --values are filled in", maxDocument>>20), "")
		f.stopped = true
	}
	return !f.stopped
}

// value returns a JSON value with its texts filled. Each level parses its text again, so
// it stops at the depth from which the server rejects the document anyway.
func (f *filling) value(doc json.RawMessage) json.RawMessage {
	doc = bytes.TrimSpace(doc)
	if f.stopped || len(f.path) > jsontree.MaxDepth {
		return doc
	}
	if !bytes.ContainsAny(doc, `$\`) {
		return doc // has no placeholder, also not in escapes
	}

	switch doc[0] {
	case '"':
		return f.string(doc)
	case '[':
		var items []json.RawMessage
		if json.Unmarshal(doc, &items) != nil {
			return doc // which is reported of the document
		}
		filled := []byte("[")
		for i, item := range items {
			if i > 0 {
				filled = append(filled, ',')
			}
			filled = append(filled, f.child(step{index: i}, item)...)
		}
		return append(filled, ']')
	case '{':
		members, err := output.MembersOf(doc)
		if err != nil {
			return doc
		}
		for i, m := range members {
			members[i].Value = f.child(step{m.Name, -1}, m.Value)
		}
		return output.Object(members)
	}
	return doc
}

// child fills a member or an item of the current value.
func (f *filling) child(s step, doc json.RawMessage) json.RawMessage {
	f.path = append(f.path, s)
	doc = f.value(doc)
	f.path = f.path[:len(f.path)-1]
	return doc
}

// string returns a JSON string with its placeholders filled.
func (f *filling) string(doc json.RawMessage) json.RawMessage {
	s, _ := output.Text(doc)
	if !strings.Contains(s, "${") {
		return doc
	}

	// A placeholder alone has the type of its value.
	if name, isAlone := strings.CutPrefix(strings.TrimSuffix(s, "}"), "${"); isAlone && len(s) == len(name)+len("${}") {
		if value := f.values.all[name]; value != nil && f.use(value) {
			return value.json
		}
	}
	return output.Quoted(f.text(s))
}

// text replaces the placeholders in a text.
func (f *filling) text(s string) string {
	var b strings.Builder
	for !f.stopped {
		before, rest, found := strings.Cut(s, "${")
		if !found {
			b.WriteString(s)
			break
		}

		if literal, isLiteral := strings.CutSuffix(before, "$"); isLiteral {
			b.WriteString(literal + "${")
			s = rest
			continue
		}

		b.WriteString(before)
		name, behind, closed := strings.Cut(rest, "}")
		value := f.values.all[name]
		switch {
		case !closed || !variableForm().MatchString(name):
			f.fail("a placeholder is a name in braces, such as ${HOST}; for the characters ${ write $${", "")
			behind = rest
		case value == nil:
			f.fail("${"+name+"} has no value in "+strings.Join(f.values.files, ", "), name)
		case f.use(value):
			b.WriteString(value.text)
		}
		s = behind
	}
	return b.String()
}

// suggest returns a hint at a value with a similar name, or "". Each search reads all
// names, so only the first maxErrors missing names get one.
func (v *Values) suggest(name string) string {
	hint, cached := v.suggestions[name]
	if cached || name == "" || len(v.suggestions) == maxErrors {
		return hint
	}
	if near := store.Suggest(name, v.names); near != "" {
		hint = fmt.Sprintf("; did you mean ${%s}?", near)
	}
	v.suggestions[name] = hint
	return hint
}
