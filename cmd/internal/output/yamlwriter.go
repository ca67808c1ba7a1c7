package output

import (
	"bytes"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/cpctl/cpctl/internal/base/jsontree"
)

const (
	// yamlIndent is one level of indentation.
	yamlIndent = "  "

	// maxPlainKey is the length in bytes above which the library introduces a key with "?".
	maxPlainKey = 128

	// maxPlainRune is the last character before the surrogates. The library escapes some of the later
	// ones, such as emoji.
	maxPlainRune = 0xd7ff
)

// yamlWriter writes the same bytes as [encode]. The library keeps every event of a document until its end,
// which takes gigabytes for a long list. So yamlWriter writes the structure and the simple scalars itself,
// and passes each other entry to the library as a small document. The library thus decides all the
// difficult cases of quoting.
//
// In all methods, the caller has indented the current line, and indent is the prefix of further lines.
// For lines, see [style].
type yamlWriter struct {
	out []byte
}

// hasEntries reports whether n is an object or a list that is not empty.
func hasEntries(n *jsontree.Node) bool { return len(n.Members) > 0 || len(n.Items) > 0 }

func (w *yamlWriter) write(parts ...string) {
	for _, part := range parts {
		w.out = append(w.out, part...)
	}
}

// block writes the fields of an object or the items of a list.
func (w *yamlWriter) block(n *jsontree.Node, indent string, lines bool) error {
	for i, m := range n.Members {
		if i > 0 {
			w.write(indent)
		}
		if err := w.field(m, indent, lines); err != nil {
			return err
		}
	}
	for i, item := range n.Items {
		if i > 0 {
			w.write(indent)
		}
		if err := w.item(item, indent, lines); err != nil {
			return err
		}
	}
	return nil
}

// field writes one field of an object.
func (w *yamlWriter) field(m jsontree.Member, indent string, lines bool) error {
	if len(m.Name) <= maxPlainKey && isPlainScalar(m.Name) {
		if hasEntries(m.Value) {
			inner := indent + yamlIndent
			w.write(m.Name, ":\n", inner)
			return w.block(m.Value, inner, lines || KeepsLines(m.Name))
		}
		if text, ok := simpleValue(m.Value); ok {
			w.write(m.Name, ": ", text, "\n")
			return nil
		}
	}
	return w.withLibrary(&jsontree.Node{Kind: jsontree.Object, Members: []jsontree.Member{m}}, indent, lines)
}

// item writes one item of a list.
func (w *yamlWriter) item(n *jsontree.Node, indent string, lines bool) error {
	if hasEntries(n) {
		w.write("- ")
		return w.block(n, indent+yamlIndent, lines)
	}
	if text, ok := simpleValue(n); ok {
		w.write("- ", text, "\n")
		return nil
	}
	return w.withLibrary(&jsontree.Node{Kind: jsontree.List, Items: []*jsontree.Node{n}}, indent, lines)
}

// withLibrary encodes n as a document of its own, and indents the result.
func (w *yamlWriter) withLibrary(n *jsontree.Node, indent string, lines bool) error {
	encoded, err := encode(nodeOfTree(n), lines)
	if err != nil {
		return err
	}

	first := true
	for line := range bytes.Lines(encoded) {
		if !first && line[0] != '\n' { // the library does not indent the empty lines of a text
			w.write(indent)
		}
		w.out = append(w.out, line...)
		first = false
	}
	return nil
}

// simpleValue returns the YAML of a value without entries. It returns false if the library must decide
// how to write the value.
func simpleValue(n *jsontree.Node) (text string, ok bool) {
	switch n.Kind {
	case jsontree.Object:
		return "{}", true
	case jsontree.List:
		return "[]", true
	case jsontree.String:
		return simpleString(n.Text)
	}
	return n.Text, true // numbers, booleans and null are the same as in JSON
}

// simpleString is [simpleValue] for a string.
func simpleString(s string) (text string, ok bool) {
	if isPlainScalar(s) {
		return s, true
	}
	needsNoEscapes := isPlain(s) && jsontree.IsLiteral(s)
	if needsNoEscapes && needsQuotes(s) {
		return `"` + s + `"`, true
	}
	return "", false
}

// isPlainScalar reports whether s is certain to be written without quotes.
func isPlainScalar(s string) bool {
	first, _ := utf8.DecodeRuneInString(s)
	if !unicode.IsLetter(first) && !unicode.IsDigit(first) {
		return false // it may be an indicator, such as * or [
	}
	if strings.Contains(s, ": ") || strings.HasSuffix(s, ":") {
		return false // it would be read as a key
	}
	if strings.Contains(s, " #") || strings.HasSuffix(s, " ") {
		return false // its end would be lost
	}
	if !isPlain(s) && strings.ContainsFunc(s, mayNeedEscape) {
		return false
	}
	return !needsQuotes(s)
}

func mayNeedEscape(r rune) bool { return r > maxPlainRune || !unicode.IsPrint(r) }
