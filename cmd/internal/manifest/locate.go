package manifest

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/internal/state/fields"
	"github.com/cpctl/cpctl/pkg/store"
)

// Locate adds a file position to a server error about the document's fields. The position is that of
// the first rejected field that appears in the file. The other rejected fields are listed without
// positions.
func (d *Document) Locate(err error) error {
	var typed *store.Error
	if d == nil || !errors.As(err, &typed) {
		return err
	}

	for i, f := range typed.Fields {
		at, exact := d.find(f)
		if !exact {
			continue
		}
		if hint := d.hint(f); hint != "" {
			typed = typed.WithHint("%s", strings.Trim(hint+"\n"+typed.Hint, "\n"))
		}
		rest := append(append([]store.Field{}, typed.Fields[:i]...), typed.Fields[i+1:]...)
		return &cli.LocatedError{
			Where:   fmt.Sprintf("%s:%d:%d", d.source.name, at.line, at.column),
			Message: d.title() + f.Message,
			Excerpt: d.source.excerpt(at),
			Rest:    rest,
			Err:     typed,
		}
	}

	return d.Named(err)
}

// Named prefixes err with the document's name if err has no position and the file has several
// documents.
func (d *Document) Named(err error) error {
	if d == nil || d.source.count < 2 || errors.As(err, new(*cli.LocatedError)) {
		return err
	}
	return fmt.Errorf("%s: %w", d.Where(), err)
}

// Refusal is the reason why the change to one object was rejected.
type Refusal struct {
	Object   string    // such as client/acme/web
	Document *Document // nil if no file defines the object
	Err      error
}

// LocateAll combines refusals into one error, or returns nil if there are none. Each entry has the
// position of its field, or of the enclosing object if the field is absent. The error code is taken
// from the first refusal.
func LocateAll(refusals []Refusal) error {
	var faults []cli.Fault
	code := store.CodeInternal
	for i, r := range refusals {
		var typed *store.Error
		if !errors.As(r.Err, &typed) {
			typed = store.Errorf(store.CodeInternal, "%v", r.Err)
		}
		if i == 0 {
			code = typed.Code
		}

		rejected := typed.Fields
		if len(rejected) == 0 {
			rejected = []store.Field{{Message: typed.Message}}
		}
		for _, f := range rejected {
			fault := cli.Fault{Path: f.Path, Message: f.Message}
			if r.Document != nil {
				fault = r.Document.fault(fields.Clarify(r.Document.Ref.Kind, f))
			}
			fault.Object = r.Object
			faults = append(faults, fault)
		}
		last := &faults[len(faults)-1]
		last.Hint = strings.Trim(last.Hint+"\n"+cmp.Or(typed.Hint, r.Document.valuesHint(last.Line)), "\n")
	}

	return faultsError(code, faults)
}

// valuesHint suggests --values if the line contains a placeholder and no values were given.
func (d *Document) valuesHint(line int) string {
	if d == nil || d.source.values != nil || line < 1 {
		return ""
	}

	s := d.source
	if hint, cached := s.hints[line]; cached || line > len(s.allLines()) {
		return hint
	}
	if s.hints == nil {
		s.hints = map[int]string{}
	}
	hint := ""
	if found := placeholder().FindString(s.allLines()[line-1]); found != "" {
		hint = fmt.Sprintf("to fill in %.200s, pass --values FILE", found)
	}
	s.hints[line] = hint
	return hint
}

// fault converts a field error to a fault at the field's position.
func (d *Document) fault(f store.Field) cli.Fault {
	at, _ := d.find(f)
	fault := d.source.fault(at, f.Message)
	fault.Path, fault.Hint = f.Path, d.hint(f)
	return fault
}

// fault returns a fault at a position in the file.
func (s *source) fault(at position, message string) cli.Fault {
	return cli.Fault{File: s.name, Line: at.line, Column: at.column, Message: message,
		Excerpt: func() string { return s.excerpt(at) }}
}

func (s *source) faults(parseErrs []parseError) []cli.Fault {
	var faults []cli.Fault
	for _, t := range s.withCauses(parseErrs) {
		faults = append(faults, s.fault(t.at, t.message))
	}
	return faults
}

// find returns the position of the field that f refers to. If the field is absent, find returns the
// position of the enclosing object and exact is false.
func (d *Document) find(f store.Field) (at position, exact bool) {
	nearest, n := d.findNode(f)
	if nearest == nil {
		return d.part.start, false
	}
	return d.part.start.plus(position{nearest.Line, nearest.Column}), n != nil && f.Path != ""
}

// hint points to the values that were inserted into a rejected field, or to a missing space. It may be empty.
func (d *Document) hint(f store.Field) string {
	_, n := d.findNode(f)
	return cmp.Or(d.source.values.origins(n), d.spaceHint(n))
}

// findNode is like [part.walkPath] for the field that f refers to. Both results are nil if the document
// has no positions.
func (d *Document) findNode(f store.Field) (nearest, n *yaml.Node) {
	n = d.node()
	if n == nil || n.Line == 0 {
		return nil, nil
	}

	nearest = n
	if strings.HasPrefix(f.Path, "scopes[") {
		n = d.findScope(n, f.Message)
		if n != nil {
			nearest = n
		}
	} else {
		nearest, n = d.part.walkPath(n, d.writtenPath(pathSteps(f.Path)))
	}
	return nearest, n
}

// writtenPath converts a path in the filled document to one in the file, where one placeholder may stand for any
// number of list items.
func (d *Document) writtenPath(path []step) []step {
	last := len(path) - 1 // a list value has no items with fields
	if d.source.values == nil || last < 0 || path[last].index < 0 {
		return path
	}
	_, list := d.part.walkPath(d.node(), path[:last])
	if list == nil || list.Kind != yaml.SequenceNode {
		return path[:last]
	}

	rest := path[last].index
	for i, item := range list.Content {
		count := 1
		if v := d.source.values.whole(resolved(item).Value); v != nil && v.items != nil {
			count = len(v.items)
		}
		if rest -= count; rest < 0 {
			return append(path[:last], step{index: i})
		}
	}
	return path
}

// walkPath follows path through the YAML tree. nearest is the deepest node on the path that exists,
// and at is the node at the end of the path, or nil if there is none.
func (p *part) walkPath(from *yaml.Node, path []step) (nearest, at *yaml.Node) {
	nearest, at = from, from
	for _, step := range path {
		at = p.child(at, step)
		if at == nil {
			break
		}
		nearest = at
	}
	return nearest, at
}

// positionOf returns the position of the deepest node on path that exists.
func (d *Document) positionOf(path []step) position {
	at := d.part.start
	if n := d.node(); n != nil && n.Line > 0 {
		nearest, _ := d.part.walkPath(n, path)
		at = at.plus(position{nearest.Line, nearest.Column})
	}
	return at
}

// unfilled converts a placeholder error to a fault with a position.
func (d *Document) unfilled(e fillError) cli.Fault {
	fault := d.source.fault(d.positionOf(e.path), e.message+d.source.values.suggest(e.missing))
	fault.Path = pathText(e.path)
	return fault
}

// findScope returns the YAML node of the scope that an error message quotes. It searches by name,
// because the index in the error's path refers to the sorted list and not to the order in the file.
func (d *Document) findScope(doc *yaml.Node, message string) *yaml.Node {
	if list := d.part.member(doc, "scopes"); list != nil {
		for _, item := range list.Content {
			if d.source.values.isQuotedIn(message, resolved(item).Value) {
				return item
			}
		}
		if list.Kind == yaml.ScalarNode && d.source.values.isQuotedIn(message, list.Value) { // a placeholder for the whole list
			return list
		}
	}
	return d.part.member(doc, "scope") // the manifest may use RFC 7591's "scope" string instead of a list
}

// isQuotedIn reports whether a message quotes s with its placeholders filled in, or an item of the list that s stands for.
func (v *Values) isQuotedIn(message, s string) bool {
	if list := v.whole(s); list != nil && list.items != nil {
		return slices.ContainsFunc(list.items, func(item *value) bool { return strings.Contains(message, strconv.Quote(item.text)) })
	}
	return strings.Contains(message, strconv.Quote(v.text(s)))
}

// step is one element of a path: a field name or a list index.
type step struct {
	name  string
	index int // negative for a field name
}

// child returns the node to which a step leads from n, or nil if there is none.
func (p *part) child(n *yaml.Node, s step) *yaml.Node {
	if s.index < 0 {
		return p.member(n, s.name)
	}
	if n.Kind != yaml.SequenceNode || s.index >= len(n.Content) {
		return nil
	}
	return resolved(n.Content[s.index])
}

// pathText formats a path for messages: labels["a.b"], redirect_uris[0]. It shortens long names.
func pathText(path []step) string {
	const maxName = 200
	var b strings.Builder
	for _, s := range path {
		switch {
		case s.index >= 0:
			fmt.Fprintf(&b, "[%d]", s.index)
		case len(s.name) > maxName || !variableForm().MatchString(s.name):
			fmt.Fprintf(&b, "[%.*q]", maxName, s.name)
		case b.Len() == 0:
			b.WriteString(s.name)
		default:
			b.WriteString("." + s.name)
		}
	}
	return b.String()
}

// pathSteps parses a field path such as labels["a.b"] or redirect_uris[0]. For a malformed path, it
// returns the steps before the error.
func pathSteps(path string) []step {
	var steps []step
	for path != "" {
		if path[0] != '[' {
			path = strings.TrimPrefix(path, ".")
			end := strings.IndexAny(path, ".[")
			if end < 0 {
				end = len(path)
			}
			steps = append(steps, step{path[:end], -1})
			path = path[end:]
			continue
		}

		quoted, err := strconv.QuotedPrefix(path[1:])
		if err == nil {
			name, _ := strconv.Unquote(quoted) // QuotedPrefix has validated it
			steps = append(steps, step{name, -1})
			path = strings.TrimPrefix(path[1+len(quoted):], "]")
			continue
		}

		number, rest, _ := strings.Cut(path[1:], "]")
		index, err := strconv.Atoi(number)
		if err != nil || index < 0 {
			return steps
		}
		steps = append(steps, step{"", index})
		path = rest
	}

	return slices.Clip(steps)
}
