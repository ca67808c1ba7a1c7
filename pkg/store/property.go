package store

import (
	"bytes"
	"encoding/json"
	"reflect"
	"slices"

	"github.com/cpctl/cpctl/internal/base/kinds"
)

// Property describes the type, default and limits of one field of a document. Package fields adds
// the human-readable description.
type Property struct {
	Path      string          // such as token_policy.access_token_ttl, or secrets.hint inside a list
	Type      string          // one of the Type constants
	List      bool            // the field is a list of Type
	Default   json.RawMessage // value in a new document that omits the field; nil if there is none
	ServerSet bool            // the server sets the field; input may include it but cannot change it
	Limits
}

// Field types.
const (
	TypeString   = "string"
	TypeBoolean  = "boolean"
	TypeInteger  = "integer"
	TypeDuration = "duration" // see [Duration]
	TypeTime     = "time"     // RFC 3339, or null
	TypeObject   = "object"   // its fields follow as separate properties
	TypeMap      = "map"      // strings with user-defined keys
	TypeJSON     = "json"     // any object
)

// Kinds lists the kinds of document in creation order.
var Kinds = []string{kinds.Tenant, kinds.Client, kinds.Scope, kinds.Keyset}

// defaultDocument returns an unnamed document with default values, or nil for an unknown kind.
func defaultDocument(kind string) any {
	switch kind {
	case kinds.Tenant:
		return defaultTenant()
	case kinds.Client:
		return defaultClient("", "")
	case kinds.Scope:
		return defaultScope("", "")
	case kinds.Keyset:
		return &Keyset{FormatVersion: FormatVersion, Kind: kinds.Keyset, Keys: []Key{}}
	}
	return nil
}

// Properties returns the fields of a kind in file order, with each object before its nested fields.
// It returns nil for an unknown kind.
func Properties(kind string) []Property {
	doc := defaultDocument(kind)
	if doc == nil {
		return nil
	}

	w := propertyWalk{limits: limitsOf(kind), server: slices.Concat(serverMembers, serverSetOf[kind])}
	w.addStruct(reflect.ValueOf(doc).Elem(), "", false, true)
	return w.found
}

// serverSetOf lists each kind's server-set fields, in addition to serverMembers.
var serverSetOf = map[string][]string{
	kinds.Tenant: {"key_policy.rotates", "login.requires", "login.guarded_upstream", "session_revocations"},
	kinds.Client: {"secrets"},
	kinds.Scope:  {"system"},
	kinds.Keyset: {"tenant", "keys", "more", "rotation"},
}

// nameMembers are the fields that name a document. They have no default.
var nameMembers = []string{"tenant", "slug", "client_id", "name"}

// IgnoredInput returns the top-level fields that the server accepts in input but ignores:
// server-set fields, and the fields that the response to a write adds.
func IgnoredInput() []string { return slices.Clone(serverMembers) }

// propertyWalk collects the properties of a document type.
type propertyWalk struct {
	limits map[string]Limits
	server []string // paths of server-set fields
	found  []Property
}

// addStruct adds the fields of the struct v. Fields inside lists and optional objects have no
// defaults.
func (w *propertyWalk) addStruct(v reflect.Value, prefix string, server, defaults bool) {
	for _, f := range fieldsOf(v.Type()) {
		value := v.FieldByIndex(f.index)
		path := prefix + f.name
		p := Property{Path: path, ServerSet: server || contains(w.server, path), Limits: w.limits[path]}

		t := value.Type()
		if t.Kind() == reflect.Slice && t != rawType {
			p.List = true
			t = t.Elem()
		}
		if t.Kind() == reflect.Pointer {
			t = t.Elem()
		}
		p.Type = typeOf(t)

		settable := !p.ServerSet && !contains(nameMembers, path)
		isGroup := p.Type == TypeObject && !p.List // its fields have their own defaults
		if defaults && settable && !isGroup {
			p.Default = defaultOf(value)
		}
		w.found = append(w.found, p)

		if p.Type == TypeObject {
			below := value
			if value.Type() != t {
				// The field is a list or an optional object, so walk a zero value of its element type.
				below = reflect.New(t).Elem()
			}
			w.addStruct(below, path+".", p.ServerSet, defaults && value.Type() == t)
		}
	}
}

// typeOf returns the Type constant for a Go type.
func typeOf(t reflect.Type) string {
	switch t {
	case timeType:
		return TypeTime
	case durationType:
		return TypeDuration
	case rawType, reflect.TypeFor[map[string]json.RawMessage]():
		return TypeJSON
	}

	switch t.Kind() {
	case reflect.String:
		return TypeString
	case reflect.Bool:
		return TypeBoolean
	case reflect.Int, reflect.Uint64:
		return TypeInteger
	case reflect.Map:
		return TypeMap
	case reflect.Struct:
		return TypeObject
	}

	panic("store: a document cannot hold a " + t.String())
}

// defaultOf encodes a default value as compact JSON.
func defaultOf(v reflect.Value) json.RawMessage {
	var b bytes.Buffer
	if err := json.Compact(&b, appendValue(nil, v, 0)); err != nil {
		panic("store: default value is not valid JSON: " + err.Error())
	}
	return b.Bytes()
}
