package listing

import (
	"encoding/json"
	"reflect"
	"strings"
)

// field returns the value of the column's field in a document, or nil.
func (c Column) field(members map[string]json.RawMessage) json.RawMessage {
	value := lookup(members, c.Field)
	if value == nil && c.fallback != "" {
		return lookup(members, c.fallback)
	}
	return value
}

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

// fieldType returns the type of the field at path in t, or nil if there is no such field. The values in a map
// may have any type.
func fieldType(t reflect.Type, path string) reflect.Type {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if t.Kind() == reflect.Map && path != "" {
		return reflect.TypeFor[any]()
	}

	head, rest, nested := strings.Cut(path, ".")
	field := members(t)[head]
	if field == nil || !nested {
		return field
	}
	return fieldType(field, rest)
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
