package jsontree

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
)

// ErrNotCanonical means that a document begins and ends like a stored one, but cannot be split into fields.
var ErrNotCanonical = errors.New("is not in canonical form")

// EachField calls visit with the name and raw value of each top-level field of a canonical
// document, in order. It splits the text instead of parsing it, which works because only top-level
// fields are indented by exactly two spaces, and strings contain no raw newlines. Reading a few
// fields this way is more than ten times faster than parsing.
func EachField(doc []byte, visit func(name, value []byte) error) error {
	if !LooksCanonical(doc) {
		return eachParsedField(doc, visit)
	}

	rest := doc[len("{\n  \"") : len(doc)-len("\n}\n")]
	for more := true; more; {
		name, after, ok := cutName(rest)
		if !ok {
			return ErrNotCanonical
		}

		var value []byte
		value, rest, more = cutValue(after)
		if more {
			value, ok = bytes.CutSuffix(value, []byte(","))
			if !ok {
				return ErrNotCanonical
			}
		}
		if len(value) == 0 {
			return ErrNotCanonical
		}
		if err := visit(name, value); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}

	return nil
}

// Field returns the raw value of one top-level field of a canonical document, or nil if there is no such
// field. doc may be nil.
func Field(doc []byte, name string) []byte {
	if len(doc) == 0 {
		return nil
	}
	if !LooksCanonical(doc) {
		var all map[string]json.RawMessage
		_ = json.Unmarshal(doc, &all) // invalid JSON has no fields
		return all[name]
	}

	_, rest, found := bytes.Cut(doc[:len(doc)-len("\n}\n")], []byte("\n  \""+name+`": `))
	if !found {
		return nil
	}
	value, _, _ := cutValue(rest)
	return bytes.TrimSuffix(value, []byte(","))
}

// cutName is like [bytes.Cut] with the text that follows a field's name. For a few bytes, a plain loop
// is faster, and every node does this for each field of each change.
func cutName(text []byte) (name, after []byte, found bool) {
	const separator = `": `
	for i := 0; i+len(separator) <= len(text); i++ {
		if text[i] == '"' && string(text[i:i+len(separator)]) == separator {
			return text[:i], text[i+len(separator):], true
		}
	}
	return text, nil, false
}

// cutValue is like [cutName] for the text that precedes the name of a top-level field.
func cutValue(text []byte) (value, after []byte, found bool) {
	const separator = "\n  \""
	for i := 0; ; i++ {
		n := bytes.IndexByte(text[i:], '\n')
		if i += n; n < 0 || i+len(separator) > len(text) {
			return text, nil, false
		}
		if string(text[i:i+len(separator)]) == separator {
			return text[:i], text[i+len(separator):], true
		}
	}
}

// eachParsedField is the fallback of [EachField] for a document that is not canonical. It parses
// the whole document.
func eachParsedField(doc []byte, visit func(name, value []byte) error) error {
	var all map[string]json.RawMessage
	if err := json.Unmarshal(doc, &all); err != nil {
		return err
	}

	for _, name := range slices.Sorted(maps.Keys(all)) {
		if err := visit([]byte(name), all[name]); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}

	return nil
}

// LooksCanonical reports whether a document begins and ends like a stored one.
func LooksCanonical(doc []byte) bool {
	return bytes.HasPrefix(doc, []byte("{\n  \"")) && bytes.HasSuffix(doc, []byte("\n}\n"))
}
