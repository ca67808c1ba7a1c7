package listing

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/internal/base/lazy"
	"github.com/cpctl/cpctl/pkg/store"
)

// Term is one comparison in a field selector, such as scopes=billing:*.
type Term struct {
	Name    string // a column or a field
	negated bool
	bare    bool // written as NAME or !NAME, which compare with the empty value
	pattern pattern
}

// ParseSelector parses terms that are separated by commas. The operators and escapes are those of kubectl's
// field selectors. In addition, * is a wildcard unless it is escaped. Spaces around names and values are ignored.
func ParseSelector(selector string) ([]Term, error) {
	var terms []Term
	for _, text := range splitUnescaped(selector, ',') {
		term, err := parseTerm(text)
		if err != nil {
			return nil, err
		}
		terms = append(terms, term)
	}
	return terms, nil
}

func parseTerm(text string) (Term, error) {
	if strings.TrimSpace(text) == "" {
		return Term{}, errors.New("a term is empty")
	}
	name, value, found := strings.Cut(text, "=")
	if !found {
		return parseBareTerm(strings.TrimSpace(text))
	}
	name, negated := strings.CutSuffix(name, "!")
	if !negated {
		value = strings.TrimPrefix(value, "=")
	}

	term := Term{Name: strings.TrimSpace(name), negated: negated}
	for _, part := range splitUnescaped(strings.TrimSpace(value), '*') {
		literal, err := unescape(part)
		if err != nil {
			return Term{}, err
		}
		term.pattern = append(term.pattern, literal)
	}
	return term, nil
}

// bareName excludes the operators of other languages, which would otherwise become part of a label's key.
var bareName = lazy.Regexp(`^[\w./#-]+$`)

// parseBareTerm parses NAME, which requires a value, or !NAME, which requires that there is none.
func parseBareTerm(text string) (Term, error) {
	name, missing := strings.CutPrefix(text, "!")
	if !bareName().MatchString(name) {
		return Term{}, fmt.Errorf("%q has no operator", text)
	}
	return Term{Name: name, negated: !missing, bare: true, pattern: pattern{""}}, nil
}

// splitUnescaped splits s at each separator that is not escaped. The parts keep their backslashes.
func splitUnescaped(s string, separator byte) (parts []string) {
	start := 0
	for i := 0; i < len(s); i++ {
		switch s[i] {
		case '\\':
			i++
		case separator:
			parts, start = append(parts, s[start:i]), i+1
		}
	}
	return append(parts, s[start:])
}

func unescape(s string) (string, error) {
	var b strings.Builder
	for i := 0; i < len(s); i++ {
		switch s[i] {
		case '=':
			return "", errors.New("a value has an unescaped equals sign")
		case '\\':
			i++
			if i == len(s) || strings.IndexByte(`\,=*`, s[i]) < 0 {
				return "", errors.New("a value has an invalid escape")
			}
		}
		b.WriteByte(s[i])
	}
	return b.String(), nil
}

// pattern holds the literal text before, between and after the wildcards of a value.
type pattern []string

func (p pattern) isEmpty() bool { return len(p) == 1 && p[0] == "" }

func (p pattern) matches(s string) bool {
	if len(p) == 1 {
		return s == p[0]
	}
	rest, found := strings.CutPrefix(s, p[0])
	for i := 1; found && i < len(p)-1; i++ {
		_, rest, found = strings.Cut(rest, p[i])
	}
	return found && strings.HasSuffix(rest, p[len(p)-1])
}

// Condition is a [Term] whose name has been resolved.
type Condition struct {
	Term
	Column Column
	isList bool

	// omitted is the value that a document means if it omits the field, such as false or 0.
	omitted json.RawMessage
}

// Condition applies a term to a column of the layout. It rejects a value that the column can never have,
// because with != such a mistake would select every object.
func (l Layout) Condition(column Column, term Term) (Condition, error) {
	c := Condition{Term: term, Column: column}
	if column.Values != nil && !term.bare && !slices.ContainsFunc(column.Values, term.pattern.matches) {
		return c, fmt.Errorf("%s must be %s", term.Name, strings.Join(column.Values, " or "))
	}
	field := fieldType(reflect.TypeOf(l.Document), column.Field)
	if column.Format != nil && term.pattern.isEmpty() { // an unknown last use would pass for "never used"
		return c, fmt.Errorf("%s is never empty; match the text that its column shows", term.Name)
	}
	if field == nil { // a computed column
		return c, nil
	}
	if field.Kind() == reflect.Bool || field.Kind() == reflect.Int {
		c.omitted, _ = json.Marshal(reflect.Zero(field).Interface()) // false or 0
	}
	if value, ok := l.Omitted[column.Field]; ok {
		c.omitted = output.Quoted(value)
	}
	if field.Kind() == reflect.Pointer {
		field = field.Elem()
	}
	c.isList = field.Kind() == reflect.Slice

	value, isLiteral := term.pattern[0], len(term.pattern) == 1
	switch {
	case column.Count:
		if strings.Trim(strings.Join(term.pattern, ""), "0123456789") != "" || term.pattern.isEmpty() {
			return c, fmt.Errorf("%s is a count; to match the entries, use %s", term.Name, column.Field)
		}
	case term.bare && l.storesFalse(column):
		return c, fmt.Errorf("%s always has a value; write %[1]s=true or %[1]s=false", term.Name)
	case !isLiteral || value == "":
		return c, nil
	case field.Kind() == reflect.Bool:
		c.pattern = pattern{strings.ToLower(value)}
		if !slices.Contains([]string{"true", "false", "yes", "no"}, c.pattern[0]) {
			return c, fmt.Errorf("%s must be true, false, yes or no", term.Name)
		}
	case field == reflect.TypeFor[store.Duration]():
		d, err := store.ParseDuration(value)
		if err != nil {
			return c, fmt.Errorf("%s must be a duration such as 15m or 7d", term.Name)
		}
		c.pattern = pattern{d.String()}
	}
	return c, nil
}

// storesFalse reports whether a column is a boolean that documents have even if it is false.
func (l Layout) storesFalse(column Column) bool {
	var members map[string]json.RawMessage
	zero, _ := json.Marshal(l.Document) // documents are always encodable
	return json.Unmarshal(zero, &members) == nil && string(column.field(members)) == "false"
}

// Matches reports whether a document meets all conditions. The function when formats timestamps.
func Matches(conditions []Condition, doc json.RawMessage, when func(store.Time) string) (bool, error) {
	var members map[string]json.RawMessage
	if err := json.Unmarshal(doc, &members); err != nil {
		return false, err
	}
	for _, c := range conditions {
		values := c.values(doc, c.Column.field(members), when)
		found := slices.ContainsFunc(values, c.pattern.matches)
		if len(values) == 0 {
			found = c.pattern.isEmpty()
		}
		if found == c.negated {
			return false, nil
		}
	}
	return true, nil
}

// values returns the texts that the pattern is compared with. There are none for an empty list.
func (c Condition) values(doc, field json.RawMessage, when func(store.Time) string) []string {
	switch column := c.Column; {
	case column.Count, column.Rewrite != nil:
		return []string{column.text(field, when)}
	case column.Format != nil:
		return []string{text(field), column.Format(doc, when)}
	case column.Moment:
		return []string{text(field), column.text(field, when)}
	case field == nil && c.omitted != nil:
		return append(c.values(doc, c.omitted, when), "")
	case string(field) == "true", string(field) == "false":
		return []string{string(field), text(field)}
	}
	if all := entries(field); len(all) > 0 || c.isList {
		return all
	}
	return []string{text(field)}
}
