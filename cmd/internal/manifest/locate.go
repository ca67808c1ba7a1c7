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
	"github.com/cpctl/cpctl/internal/lazy"
	"github.com/cpctl/cpctl/pkg/store"
)

// Locate makes an error of the server's about fields of the document one that
// points to the first of them that the file holds. The others stay a list.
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

// Named adds the document to an error that does not name its place, if its file has
// several.
func (d *Document) Named(err error) error {
	if d == nil || d.source.count < 2 || errors.As(err, new(*cli.LocatedError)) {
		return err
	}
	return fmt.Errorf("%s: %w", d.Where(), err)
}

// Refusal is why an object cannot be as its document says.
type Refusal struct {
	Object   string    // client/acme/web
	Document *Document // nil if no file has the object
	Err      error
}

// LocateAll returns one error with the faults of many documents, nil if there are no
// refusals. Each has the place of its field or, if the file does not have the field,
// of the object around it. The class of the error is that of the first refusal.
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

		fields := typed.Fields
		if len(fields) == 0 {
			fields = []store.Field{{Message: typed.Message}}
		}
		for _, f := range fields {
			fault := cli.Fault{Path: f.Path, Message: f.Message}
			if r.Document != nil {
				fault = r.Document.fault(f)
			}
			fault.Object = r.Object
			faults = append(faults, fault)
		}
		last := &faults[len(faults)-1]
		last.Hint = cmp.Or(typed.Hint, r.Document.valuesHint(last.Line))
	}

	return cli.FaultsError(code, faults)
}

// placeholder is one as values have them.
var placeholder = lazy.Regexp(`\$\{[A-Za-z_][A-Za-z0-9_]*\}`)

// valuesHint is for a line with a placeholder that nothing was to fill.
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
		hint = fmt.Sprintf("to fill %.200s: --values FILE", found)
	}
	s.hints[line] = hint
	return hint
}

// fault is one about a field of the document, with its place.
func (d *Document) fault(f store.Field) cli.Fault {
	at, _ := d.find(f)
	fault := d.source.fault(at, f.Message)
	fault.Path = f.Path
	return fault
}

// fault is one at a place of the file.
func (s *source) fault(at place, message string) cli.Fault {
	return cli.Fault{File: s.name, Line: at.line, Column: at.column, Message: message,
		Excerpt: func() string { return s.excerpt(at) }}
}

func (s *source) faults(traps []trap) []cli.Fault {
	var faults []cli.Fault
	for _, t := range traps {
		faults = append(faults, s.fault(t.at, t.message))
	}
	return faults
}

// find returns the place of what a fault is about, and whether the file has it. If not,
// the place is that of the object where it would be.
func (d *Document) find(f store.Field) (at place, exact bool) {
	n := d.node()
	if n == nil || n.Line == 0 {
		return d.part.start, false
	}

	nearest := n
	if strings.HasPrefix(f.Path, "scopes[") {
		n = d.findScope(n, f.Message)
		if n != nil {
			nearest = n
		}
	} else {
		nearest, n = d.part.follow(n, pathSteps(f.Path))
	}
	return d.part.start.plus(place{nearest.Line, nearest.Column}), n != nil && f.Path != ""
}

// follow returns the node at a path, nil if there is none, and the last one on the way there.
func (p *part) follow(from *yaml.Node, path []step) (nearest, at *yaml.Node) {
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

// unfilled is a fault about a placeholder.
func (d *Document) unfilled(e fillError) cli.Fault {
	at := d.part.start
	if n := d.node(); n != nil && n.Line > 0 {
		nearest, _ := d.part.follow(n, e.path)
		at = at.plus(place{nearest.Line, nearest.Column})
	}
	fault := d.source.fault(at, e.message+d.source.values.suggest(e.missing))
	fault.Path = pathText(e.path)
	return fault
}

// findScope finds the scope that a fault quotes. The index of the fault is that of the
// sorted list, not of the list in the file.
func (d *Document) findScope(doc *yaml.Node, message string) *yaml.Node {
	if list := d.part.member(doc, "scopes"); list != nil {
		for _, item := range list.Content {
			if strings.Contains(message, strconv.Quote(d.source.values.text(resolved(item).Value))) {
				return item
			}
		}
	}
	return d.part.member(doc, "scope") // of RFC 7591, a string
}

// step is a part of a path: the name of a member, or the index of an item.
type step struct {
	name  string
	index int // negative: a name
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

// pathSteps takes the path of a fault apart: labels["a.b"], redirect_uris[0]. Of a path
// that is none it returns the beginning.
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
			name, _ := strconv.Unquote(quoted) // is quoted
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
