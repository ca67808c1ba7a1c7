package manifest

import (
	"bytes"
	"strconv"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/internal/lazy"
	"github.com/cpctl/cpctl/internal/minimal"
	"github.com/cpctl/cpctl/internal/parallel"
	"github.com/cpctl/cpctl/pkg/store"
)

// part is a piece of a file that is read separately, so that a fault in it hides no
// other: a YAML document, or a JSON value.
type part struct {
	text   []byte
	isJSON bool
	inline bool  // it came with a request
	start  place // in the file

	// These are set when the first error is located.
	root    *yaml.Node                           // the parsed text
	indexes map[*yaml.Node]map[string]*yaml.Node // the members of mappings in root, by name
}

// place is a position in a text: line and column from 1, the column in characters. The
// zero value is none.
type place struct{ line, column int }

// plus returns the place in a text of one that was counted in a part of it.
func (start place) plus(at place) place {
	if at.line == 1 {
		at.column += start.column - 1
	}
	at.line += start.line - 1
	return at
}

// after returns the place behind a text that begins here.
func (start place) after(passed []byte) place {
	lines := bytes.Count(passed, []byte("\n"))
	if lines > 0 {
		start = place{start.line + lines, 1}
		passed = passed[bytes.LastIndexByte(passed, '\n')+1:]
	}
	start.column += utf8.RuneCount(passed)
	return start
}

// trap is something wrong at a place of a text.
type trap struct {
	at      place
	message string
}

// split returns the documents of a file as they stand there, and its faults.
func (s *source) split() ([]*Document, []cli.Fault) {
	if s.budget == nil {
		s.budget = &budget{limit: maxExpanded}
	}

	var docs []*Document
	parts, traps := splitFile(s.text)
	size := 0
	for _, p := range parts {
		p.inline = s.inline
		found, wrong := p.documents(s.budget)
		if s.budget.exhausted() {
			return nil, s.overBudget()
		}
		docs = append(docs, found...)
		for _, t := range wrong {
			traps = append(traps, trap{p.start.plus(t.at), t.message})
		}

		for _, d := range found {
			size += len(d.JSON)
		}
		if !s.inline {
			continue
		}
		switch {
		case size > maxInline:
			traps = append(traps, trap{p.start, "the aliases stand for more than " + output.Size(maxInline)})
		case len(docs) > maxInlineDocuments:
			traps = append(traps, trap{p.start, "a request has at most " + strconv.Itoa(maxInlineDocuments) + " documents"})
		}
		if len(traps) > 0 { // of a few lines aliases can make much work
			break
		}
	}

	return docs, s.faults(traps)
}

// documents returns the documents of a file with their placeholders filled, and its faults.
func (s *source) documents() ([]*Document, []cli.Fault) {
	return s.openAll(s.split())
}

// openAll fills the placeholders of the documents that split returned and reads their members.
func (s *source) openAll(docs []*Document, faults []cli.Fault) ([]*Document, []cli.Fault) {
	s.count = len(docs)
	wrong := make([]*store.Field, len(docs))
	unfilled := make([][]fillError, len(docs))
	parallel.Parts(len(docs), 256, func(_, from, to int) {
		for i := from; i < to; i++ {
			docs[i].source = s
			docs[i].index = i
			// The text of a self-registered client comes from an untrusted caller and has no placeholders.
			if s.values != nil && !minimal.IsRegistered(docs[i].JSON) {
				docs[i].JSON, unfilled[i] = s.values.fill(docs[i].JSON, s.budget)
			}
			if len(unfilled[i]) == 0 {
				wrong[i] = docs[i].open()
			}
		}
	})
	if s.budget.exhausted() {
		return nil, s.overBudget()
	}

	for i, errs := range unfilled {
		for _, e := range errs {
			faults = append(faults, docs[i].unfilled(e))
		}
	}
	for i, w := range wrong {
		switch {
		case w != nil && w.Path == "":
			faults = append(faults, cli.Fault{File: docs[i].Where(), Message: "the document " + w.Message})
		case w != nil:
			faults = append(faults, docs[i].fault(*w))
		}
	}
	return docs, faults
}

// jsonStart is how JSON begins. YAML may begin so too, but then its author means
// JSON: a missing value should not become a null.
var jsonStart = lazy.Regexp(`^(\[\s*)?\{\s*"`)

// splitFile divides a file into its parts. Text that is meant as JSON is one value or
// several, one after the other, and may have comments.
func splitFile(text []byte) ([]*part, []trap) {
	start := bytes.TrimSpace(text)
	if len(start) == 0 {
		return nil, nil
	}
	if bytes.IndexByte([]byte("{[/#"), start[0]) < 0 {
		return splitYAML(text), nil
	}

	parts, traps := splitJSON(text)
	if len(traps) == 0 {
		return parts, nil
	}

	plain, commented := withoutComments(text)
	parts, traps = splitJSON(plain)
	isJSON := jsonStart().Match(start) || commented && jsonStart().Match(bytes.TrimSpace(plain))
	if len(parts) > 0 && len(traps) == 0 || isJSON && !bytes.Contains(text, []byte("\n---")) {
		return parts, traps
	}
	return splitYAML(text), nil
}

// documents returns the documents of a part: its value, or what a list consists of.
func (p *part) documents(room *budget) ([]*Document, []trap) {
	value := p.text
	if !p.isJSON {
		var traps []trap
		value, traps = fromYAML(p, room)
		if len(traps) > 0 || value == nil {
			return nil, traps
		}
	}

	items, isList := itemsOf(value)
	if !isList {
		return []*Document{{JSON: value, part: p, item: -1}}, nil
	}

	docs := make([]*Document, len(items))
	for i, item := range items {
		docs[i] = &Document{JSON: item, part: p, item: i}
	}
	return docs, nil
}

// node returns the place of a document in its file: the value with all that is in it.
func (d *Document) node() *yaml.Node {
	p := d.part
	if p.root == nil {
		p.root = p.parse()
		p.indexes = map[*yaml.Node]map[string]*yaml.Node{}
	}

	n := p.root
	if d.item < 0 {
		return n
	}
	if n.Kind == yaml.MappingNode {
		n = p.member(n, "items")
	}
	if n == nil || d.item >= len(n.Content) {
		return nil
	}
	return resolved(n.Content[d.item])
}

// parse reads a part that was read before. It never returns nil.
func (p *part) parse() *yaml.Node {
	if p.isJSON {
		root, err := output.Node(p.text)
		if err == nil {
			return root
		}
		return new(yaml.Node)
	}

	root, err := parseYAML(p.text)
	if err != nil || root == nil {
		return new(yaml.Node)
	}
	return resolved(root)
}
