package output

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/cpctl/cpctl/pkg/store"
)

// Member is a member of a JSON object, its value as it was written.
type Member struct {
	Name  string
	Value json.RawMessage
}

// TextMember is a member whose value is a string.
func TextMember(name, value string) Member { return Member{name, Quoted(value)} }

// Members takes a JSON object apart and keeps the order. A name that comes
// twice is an error, as it is on the server.
func Members(doc []byte) ([]Member, error) {
	if !json.Valid(doc) {
		return nil, json.Unmarshal(doc, new(json.RawMessage)) // which says why
	}
	return MembersOf(doc)
}

// MembersOf is Members for valid JSON.
func MembersOf(doc []byte) ([]Member, error) {
	doc = bytes.TrimSpace(doc)
	if doc[0] != '{' {
		return nil, errors.New("is not an object")
	}

	all := make([]Member, 0, 16)
	names := make(map[string]bool, 8)
	doc = bytes.TrimSpace(doc[1:])
	for doc[0] != '}' {
		end := store.ValueEnd(doc)
		name, _ := Text(doc[:end])
		if names[name] {
			return nil, fmt.Errorf("has %q twice", name)
		}
		names[name] = true

		doc = bytes.TrimSpace(doc[end:])
		doc = bytes.TrimSpace(doc[1:]) // behind the colon
		end = store.ValueEnd(doc)
		all = append(all, Member{name, json.RawMessage(doc[:end:end])})

		doc = bytes.TrimSpace(doc[end:])
		if doc[0] == ',' {
			doc = bytes.TrimSpace(doc[1:])
		}
	}
	return all, nil
}

// Lookup returns the value of a member, and whether there is one of the name.
func Lookup(all []Member, name string) (json.RawMessage, bool) {
	for _, m := range all {
		if m.Name == name {
			return m.Value, true
		}
	}
	return nil, false
}

// Put sets a member in its place, or adds it at the end.
func Put(all []Member, name string, value json.RawMessage) []Member {
	for i := range all {
		if all[i].Name == name {
			all[i].Value = value
			return all
		}
	}
	return append(all, Member{name, value})
}

// Object puts members together to a JSON object.
func Object(all []Member) json.RawMessage {
	size := len("{}")
	for _, m := range all {
		size += len(m.Name) + len(m.Value) + len(`"":,`)
	}
	var b bytes.Buffer
	b.Grow(size)
	b.WriteByte('{')
	for i, m := range all {
		if i > 0 {
			b.WriteByte(',')
		}
		b.Write(Quoted(m.Name))
		b.WriteByte(':')
		b.Write(bytes.TrimSpace(m.Value))
	}

	b.WriteByte('}')
	return b.Bytes()
}

// Quoted is a string as JSON.
func Quoted(s string) json.RawMessage {
	if store.IsLiteral(s) {
		return json.RawMessage(`"` + s + `"`) // most texts
	}
	b, _ := JSON(s) // a string can be encoded
	return bytes.TrimSpace(b)
}

// Text returns the string that a JSON value is, and whether it is one.
func Text(value json.RawMessage) (s string, isText bool) {
	if len(value) < 2 || value[0] != '"' || value[len(value)-1] != '"' {
		return "", false
	}
	if inside := value[1 : len(value)-1]; store.IsLiteral(inside) {
		return string(inside), true
	}
	err := json.Unmarshal(value, &s)
	return s, err == nil
}

// isPlain reports whether a text has nothing but the printable characters of ASCII.
func isPlain(text string) bool {
	for i := range len(text) {
		if text[i] < ' ' || text[i] > '~' {
			return false
		}
	}
	return true
}

// RefOf finds out which object a document is about.
func RefOf(doc []byte) store.Ref {
	members, _ := Members(doc) // none, if it is no object
	return RefOfMembers(members)
}

// RefOfMembers is RefOf for the members of a document.
func RefOfMembers(members []Member) store.Ref {
	text := func(name string) string {
		value, _ := Lookup(members, name)
		s, _ := Text(value)
		return s
	}

	ref := store.Ref{Kind: text("kind"), Tenant: text("tenant")}
	switch ref.Kind {
	case "tenant":
		ref.Tenant = text("slug")
		ref.Name = ref.Tenant
	case "client":
		ref.Name = text("client_id")
	default:
		ref.Name = text("name")
	}
	return ref
}

// Field is a field that is added to a document on its way out: its name and its value.
type Field [2]any

// With returns a JSON object with members added at its end. A member that the
// object has already is left as it is.
func With(doc json.RawMessage, more ...Field) (json.RawMessage, error) {
	have, err := Members(doc)
	if err != nil {
		return nil, err
	}

	for _, m := range more {
		name := fmt.Sprint(m[0])
		if _, ok := Lookup(have, name); ok {
			continue
		}

		b, err := JSON(m[1])
		if err != nil {
			return nil, err
		}
		have = append(have, Member{name, b})
	}

	return Object(have), nil
}

// JSON writes JSON as the contract has it: two-space indent, nothing escaped
// for HTML, one final newline. Characters that would command a terminal are
// escaped, which leaves the value as it is.
func JSON(v any) ([]byte, error) {
	var compact, b bytes.Buffer
	enc := json.NewEncoder(&compact)
	enc.SetEscapeHTML(false)
	if err := enc.Encode(v); err != nil {
		return nil, err
	}
	if err := json.Indent(&b, bytes.TrimSpace(compact.Bytes()), "", "  "); err != nil {
		return nil, err
	}

	b.WriteByte('\n')
	return EscapeControls(b.Bytes()), nil
}

func ContentsText(c store.Counts) string {
	return fmt.Sprintf("%s, %s, %s", Plural(c.Clients, "client"), Plural(c.Scopes, "scope"), Plural(c.Keys, "key"))
}
