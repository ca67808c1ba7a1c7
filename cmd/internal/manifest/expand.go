package manifest

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/internal/base/jsontree"
	"github.com/cpctl/cpctl/pkg/store"
)

// This file replaces the placeholders in a document with their [Values].

// fill replaces the placeholders in all strings of a JSON value, and charges the inserted bytes to
// the given budget. The result is incomplete if there are errors.
func (v *Values) fill(doc json.RawMessage, room *budget) (json.RawMessage, []fillError) {
	if v == nil {
		return doc, nil
	}
	f := &expander{values: v, budget: room}
	doc = f.value(doc)
	return doc, f.errs
}

// WrapListPlaceholders turns each placeholder that stands for a whole list into a list with that one item, so that a
// manifest can be decoded without its values.
func WrapListPlaceholders(doc json.RawMessage) json.RawMessage { return new(expander).value(doc) }

// text returns s with its placeholders filled in, or s unchanged on error.
func (v *Values) text(s string) string {
	if v != nil {
		f := &expander{values: v}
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

// expander fills in the placeholders of one document.
type expander struct {
	values   *Values
	budget   *budget
	path     []step // path of the JSON value being processed
	inserted int    // total size of the values inserted so far, in bytes
	errs     []fillError
	stopped  bool // a limit was reached
}

// fail adds an error at the current path.
func (f *expander) fail(message, missing string) {
	if len(f.errs) == maxErrors {
		message, missing = tooManyErrors, ""
		f.stopped = true
	}
	f.errs = append(f.errs, fillError{slices.Clone(f.path), message, missing})
}

// use accounts for one use of a value, and reports whether it is within the limits.
func (f *expander) use(v *value) bool {
	v.used.Store(true)
	if v.refers && !isFreeForm(f.path) {
		f.fail(fmt.Sprintf("the value at %s:%d has ${, which is not filled in there; write its full text, or move the placeholder to the manifest",
			v.file, v.at.line), "")
	}
	f.inserted += v.size
	if !f.budget.spend(v.size) || f.inserted > maxDocument {
		f.fail(fmt.Sprintf("the document is larger than %d MiB after --values are filled in", maxDocument>>20), "")
		f.stopped = true
	}
	return !f.stopped
}

// value returns a JSON value with the placeholders in its strings filled in. Each nesting level
// parses its JSON again, so the recursion stops at the depth beyond which the server rejects the
// document anyway.
func (f *expander) value(doc json.RawMessage) json.RawMessage {
	doc = bytes.TrimSpace(doc)
	if f.stopped || len(f.path) > jsontree.MaxDepth {
		return doc
	}
	if !bytes.ContainsAny(doc, `$\`) {
		return doc // no placeholder, not even an escaped one
	}

	switch doc[0] {
	case '"':
		return f.string(doc)
	case '[':
		var items []json.RawMessage
		if json.Unmarshal(doc, &items) != nil {
			return doc // Document.open reports the error later
		}
		var filled [][]byte
		for i, item := range items {
			next := f.child(step{index: i}, item)
			if isSpliced := item[0] == '"' && next[0] == '['; isSpliced {
				next = next[1 : len(next)-1]
			}
			if len(next) > 0 {
				filled = append(filled, next)
			}
		}
		return listOf(filled)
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

// child fills in the placeholders in one field or list item of the current value.
func (f *expander) child(s step, doc json.RawMessage) json.RawMessage {
	f.path = append(f.path, s)
	doc = f.value(doc)
	f.path = f.path[:len(f.path)-1]
	return doc
}

// string returns a JSON string with its placeholders filled.
func (f *expander) string(doc json.RawMessage) json.RawMessage {
	s, _ := output.Text(doc)
	if !strings.Contains(s, "${") {
		return doc
	}

	if f.values == nil { // see WrapListPlaceholders
		if field := propertyAt(f.path); field.List && field.Type == store.TypeString && placeholder().FindString(s) == s {
			return listOf([][]byte{doc})
		}
		return doc
	}

	// A string that is exactly one placeholder need not stay a string.
	if value := f.values.whole(s); value != nil && f.use(value) {
		return value.as(f.path)
	}
	return output.Quoted(f.text(s))
}

// text replaces the placeholders in s.
func (f *expander) text(s string) string {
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
			f.fail("invalid placeholder: use a name in braces, such as ${HOST}; for a literal ${, write $${", "")
			behind = rest
		case value == nil:
			f.fail("${"+name+"} is not defined in "+strings.Join(f.values.files, ", "), name)
		case value.items != nil:
			value.used.Store(true)
			f.fail("${"+name+"} is a list, so it cannot be part of a text; use it as a whole value or list item", "")
		case f.use(value):
			b.WriteString(value.text)
		}
		s = behind
	}
	return b.String()
}

// suggest returns a hint that names a defined value similar to name, or "". Each search scans all
// names, so only the first maxErrors missing names get a hint.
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
