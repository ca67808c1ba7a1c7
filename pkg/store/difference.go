package store

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"
	"strings"
)

// FieldDifference is the difference of one field. A secret never shows in it.
type FieldDifference struct {
	Path string          `json:"path"`          // such as redirect_uris or token_policy.access_token_ttl
	Old  json.RawMessage `json:"old,omitempty"` // none: the field was not there
	New  json.RawMessage `json:"new,omitempty"` // none: it will not be there

	// Of a list: what it gets and what it loses.
	Added   []json.RawMessage `json:"added,omitempty"`
	Removed []json.RawMessage `json:"removed,omitempty"`

	Note string `json:"note,omitempty"` // in place of values that are not shown
}

// hiddenMembers are the members that no difference shows: they follow from others, or are what
// the server notes.
var hiddenMembers = map[string]bool{
	"format_version": true, "kind": true, "tenant": true, "slug": true, "client_id": true, "name": true, "uid": true, "system": true,
	"secrets": true, "ended_secrets": true, "applied": true, "create_revision": true, "revision": true, "created_at": true, "updated_at": true, "updated_by": true,
	"locked_fields": true,
}

// Difference returns how the fields of two documents in canonical form differ. Nil stands
// for no document.
func Difference(old, now []byte) ([]FieldDifference, error) {
	before, err := shownFields(old)
	if err != nil {
		return nil, err
	}
	after, err := shownFields(now)
	if err != nil {
		return nil, err
	}

	var fields []FieldDifference
	for _, path := range slices.Sorted(maps.Keys(union(before, after))) {
		if bytes.Equal(before[path], after[path]) {
			continue
		}
		a, b := compacted(before[path]), compacted(after[path])
		if !bytes.Equal(a, b) {
			fields = append(fields, differenceOf(path, a, b))
		}
	}
	return append(fields, otherSecrets(old, now)...), nil
}

// otherSecrets returns the settings in which another secret is sealed than before.
func otherSecrets(old, now []byte) (fields []FieldDifference) {
	after := SettingSecrets(now)
	for _, was := range SettingSecrets(old) {
		i := slices.IndexFunc(after, func(s SettingSecret) bool { return slices.Equal(s.Path, was.Path) })
		if i >= 0 && after[i].Value != was.Value {
			fields = append(fields, FieldDifference{Path: was.Name(), Note: "another secret"})
		}
	}
	return fields
}

// DifferenceOf is Difference for a document that follows a manifest: of a new one it has the
// fields that the manifest names.
func DifferenceOf(old, now []byte, named []string) ([]FieldDifference, error) {
	if old != nil {
		return Difference(old, now)
	}
	if slices.ContainsFunc(named, func(path string) bool { return strings.HasPrefix(path, "settings.") }) {
		shown, err := View(now) // without sealed values
		if err != nil {
			return nil, err
		}
		now = shown
	}

	fields := make([]FieldDifference, len(named))
	add := func(path string, value json.RawMessage) {
		if i := slices.Index(named, path); i >= 0 {
			fields[i] = FieldDifference{Path: path, New: compacted(value)}
		}
	}
	err := eachMember(now, func(name, value []byte) error {
		i := slices.IndexFunc(named, func(path string) bool {
			rest, ok := strings.CutPrefix(path, string(name))
			return ok && (rest == "" || rest[0] == '.')
		})
		if i < 0 { // most members
			return nil
		}
		return eachField(named[i][:len(name)], value, add)
	})
	return slices.DeleteFunc(fields, func(f FieldDifference) bool { return f.Path == "" }), err
}

func union(a, b map[string]json.RawMessage) map[string]json.RawMessage {
	all := maps.Clone(a)
	maps.Copy(all, b)
	return all
}

// shownFields returns the fields of a document by their paths.
func shownFields(doc []byte) (map[string]json.RawMessage, error) {
	fields := map[string]json.RawMessage{}
	if doc == nil {
		return fields, nil
	}

	shown, err := View(doc)
	if err != nil {
		return nil, err
	}
	return fields, eachMember(shown, func(name, value []byte) error {
		if string(name) == "keys" || string(name) == "more" {
			return addKeyStates(fields, value)
		}
		return eachField(string(name), value, func(path string, value json.RawMessage) { fields[path] = value })
	})
}

// addKeyStates adds the keys of a keyset, each with its state.
func addKeyStates(fields map[string]json.RawMessage, value []byte) error {
	var keys []struct {
		KID   string          `json:"kid"`
		State json.RawMessage `json:"state"`
	}
	if err := json.Unmarshal(value, &keys); err != nil {
		return err
	}
	for _, k := range keys {
		fields["keys."+k.KID] = k.State
	}
	return nil
}

// eachField calls add with the paths of the fields in a member of a document, and their
// values as they are.
func eachField(name string, value json.RawMessage, add func(path string, value json.RawMessage)) error {
	switch {
	case hiddenMembers[name]:
	case contains(fieldGroups, name), name == "rotation":
		var inner map[string]json.RawMessage
		if err := json.Unmarshal(value, &inner); err != nil {
			return err
		}
		for _, key := range slices.Sorted(maps.Keys(inner)) {
			add(name+"."+key, inner[key])
		}
	default:
		add(name, value)
	}
	return nil
}

// compacted returns valid JSON without the space between its parts.
func compacted(value json.RawMessage) json.RawMessage {
	if len(value) == 0 || value[0] != '{' && value[0] != '[' {
		return value // one word or text
	}

	return AppendCompact(make(json.RawMessage, 0, len(value)), value)
}

// AppendCompact appends valid JSON without the space between its parts.
func AppendCompact(b, value []byte) []byte {
	for i := 0; i < len(value); i++ {
		switch value[i] {
		case ' ', '\t', '\r', '\n':
		case '"':
			end := i + ValueEnd(value[i:])
			b = append(b, value[i:end]...)
			i = end - 1
		default:
			b = append(b, value[i])
		}
	}
	return b
}

// differenceOf returns the difference of one field.
func differenceOf(path string, old, now json.RawMessage) FieldDifference {
	f := FieldDifference{Path: path, Old: old, New: now}
	var before, after []json.RawMessage
	if json.Unmarshal(old, &before) != nil || json.Unmarshal(now, &after) != nil {
		return f
	}

	f.Added = missing(after, before)
	f.Removed = missing(before, after)
	return f
}

// missing returns the items of a list that another one lacks.
func missing(list, from []json.RawMessage) (items []json.RawMessage) {
	has := make(map[string]bool, len(from))
	for _, item := range from {
		has[string(item)] = true
	}
	for _, item := range list {
		if !has[string(item)] {
			items = append(items, item)
		}
	}
	return items
}
