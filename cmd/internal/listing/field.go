package listing

import (
	"encoding/json"
	"reflect"
	"strings"
)

// lookup returns the value at path, or nil. Label keys may contain dots.
func lookup(members map[string]json.RawMessage, path string) json.RawMessage {
	if value, found := members[path]; found {
		return value
	}

	head, rest, nested := strings.Cut(path, ".")
	if !nested {
		return nil
	}
	var below map[string]json.RawMessage
	if json.Unmarshal(members[head], &below) != nil {
		return nil
	}
	return lookup(below, rest)
}

// hasField reports whether path is a valid field path for type t.
func hasField(t reflect.Type, path string) bool {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if t.Kind() == reflect.Map {
		return path != ""
	}

	head, rest, nested := strings.Cut(path, ".")
	for name, field := range members(t) {
		if name == head {
			return !nested || hasField(field, rest)
		}
	}
	return false
}

// members returns the types of a struct's JSON fields by name, including embedded fields.
func members(t reflect.Type) map[string]reflect.Type {
	all := map[string]reflect.Type{}
	if t.Kind() != reflect.Struct {
		return all
	}

	for _, f := range reflect.VisibleFields(t) {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		if f.IsExported() && name != "" && name != "-" {
			all[name] = f.Type
		}
	}
	return all
}
