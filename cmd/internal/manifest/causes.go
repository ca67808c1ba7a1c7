package manifest

import (
	"bytes"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/cpctl/cpctl/internal/base/lazy"
)

// An excerpt hides a malformed line, because it may contain a secret. This file recognizes the common
// mistakes in such lines, so that the message can name what the user cannot see.

var (
	// conflictMarker matches the lines that Git puts around the two sides of a conflict.
	conflictMarker = lazy.Regexp(`^(?:<{7}|={7}|>{7})(?:\s|$)`)

	// templateAction matches a line or value that starts with an action of a Go or Jinja template.
	templateAction = lazy.Regexp(`^[ -]*(?:[\w./"-]+: +)?\[?\{[{%]`)

	// gluedItem and gluedField match a list item and a field that lack their space.
	gluedItem  = lazy.Regexp(`^ *-[A-Za-z"']`)
	gluedField = lazy.Regexp(`^ *[\w.-]+:[^\s/]`)
)

const mergeConflict = "the file has an unresolved merge conflict"

// hasConflictMarker reports whether a line of text is a [conflictMarker].
func hasConflictMarker(text []byte) bool {
	for line := range bytes.Lines(text) {
		if strings.IndexByte("<=>", line[0]) >= 0 && conflictMarker().Match(line) {
			return true
		}
	}
	return false
}

// withCauses rewords the syntax errors that have a known cause.
func (s *source) withCauses(parseErrs []parseError) []parseError {
	if len(parseErrs) == 0 {
		return nil
	}
	lines := s.allLines()
	if i := slices.IndexFunc(lines, conflictMarker().MatchString); i >= 0 { // the other errors follow from this one
		return []parseError{{position{i + 1, 1}, mergeConflict}}
	}
	for i, e := range parseErrs {
		if e.at.line >= 1 && e.at.line <= len(lines) {
			parseErrs[i] = withCause(e, lines[:e.at.line])
		}
	}
	return parseErrs
}

// withCause rewords an error in the last of the lines.
func withCause(e parseError, lines []string) parseError {
	const unrendered = "the file is a template that was not rendered; render it first, or quote the value"
	line, above := lines[len(lines)-1], ""
	if len(lines) > 1 {
		above = lines[len(lines)-2]
	}
	indent := indentOf(line)
	startOfAbove := position{e.at.line - 1, indentOf(above) + 1}
	isAtDash := strings.HasPrefix(line[indent:], "- ") && e.at.column <= indent+len("- ")
	followsItem := strings.HasPrefix(above, line[:indent]+"- ")

	// If the first line of a block is malformed, the parser notices that only on the next line.
	switch {
	case templateAction().MatchString(line):
		e.message = unrendered
	case strings.HasPrefix(above, "{{"):
		return parseError{startOfAbove, unrendered}
	case e.message == keyWithoutColon && followsItem && indent > 0 && !gluedItem().MatchString(line):
		e.message = "missing dash before this list item, or colon after this key"
	case e.message == keyWithoutColon && missingSpace(line) != "":
		e.message = missingSpace(line)
	case e.message == unexpectedColon && missingSpace(above) != "":
		return parseError{startOfAbove, missingSpace(above)}
	case e.message == expectedKey && isAtDash:
		e.message = "misplaced list item; check its indentation"
	}
	return e
}

func indentOf(line string) int { return len(line) - len(strings.TrimLeft(line, " ")) }

// missingSpace describes the space that a line lacks, or returns "".
func missingSpace(line string) string {
	switch {
	case gluedItem().MatchString(line):
		return "missing space after the dash"
	case gluedField().MatchString(line):
		return "missing space after the colon"
	}
	return ""
}

// spaceHint returns a hint for the rejected value n, which may be nil. A list or object whose first line
// lacks its space is valid YAML, but is read as a string.
func (d *Document) spaceHint(n *yaml.Node) string {
	if n == nil || n.Kind != yaml.ScalarNode || n.Style != 0 {
		return ""
	}
	at, lines := d.part.start.plus(position{n.Line, n.Column}), d.source.allLines()
	if at.line < 1 || at.line > len(lines) {
		return ""
	}
	if line := lines[at.line-1]; at.column == indentOf(line)+1 && missingSpace(line) != "" {
		return "check for a " + missingSpace(line)
	}
	return ""
}
