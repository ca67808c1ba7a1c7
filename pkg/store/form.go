package store

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"unicode"

	"github.com/cpctl/cpctl/internal/errtext"
	"github.com/cpctl/cpctl/internal/jsontree"
)

// field is one member of a document: its JSON name and its index in the struct. An
// optional member is written only when it is set, so that documents without it keep
// their bytes.
type field struct {
	name     string
	index    []int
	optional bool
	level    uint32 // of rules with which an optional member came: the tag level, 2 without it
}

// absent reports whether an optional member with this value is left out.
func absent(v reflect.Value) bool {
	if k := v.Kind(); k == reflect.Slice || k == reflect.Map {
		return v.Len() == 0
	}
	return v.IsZero()
}

var fieldCache sync.Map // reflect.Type -> []field

// fieldsOf returns the members of a struct in declared order, with those of the
// embedded Meta in its place.
func fieldsOf(t reflect.Type) []field {
	if fs, ok := fieldCache.Load(t); ok {
		return fs.([]field)
	}

	var fs []field
	for _, f := range reflect.VisibleFields(t) {
		name, options, _ := strings.Cut(f.Tag.Get("json"), ",")
		if name != "" && !f.Anonymous {
			fs = append(fs, field{name, f.Index, options == "omitempty" || options == "omitzero", levelOfMember(f)})
		}
	}

	fieldCache.Store(t, fs)
	return fs
}

// fieldNames returns the JSON names of a struct's members.
func fieldNames(t reflect.Type) []string {
	var names []string
	for _, f := range fieldsOf(t) {
		names = append(names, f.name)
	}
	return names
}

// decoder decodes a parsed JSON value into the struct of a document and collects the
// faults.
type decoder struct {
	faults
	path  jsontree.Path   // of the value that is decoded now, for faults
	patch bool            // an RFC 7396 merge patch: null resets to the default
	given map[string]bool // paths of the values that the patch sets; may be nil
}

// fault adds a fault at the current path.
func (f *decoder) fault(message string, args ...any) { f.add(f.path.String(), message, args...) }

// kindNames are the names of the JSON kinds in messages.
var kindNames = map[byte]string{
	jsontree.Bool:   "true or false",
	jsontree.Number: "a whole number",
	jsontree.String: "a string",
	jsontree.List:   "a list",
	jsontree.Object: "an object",
}

// expectKind reports whether n has the kind that its field needs, and adds a fault if
// not.
func (f *decoder) expectKind(n *jsontree.Node, kind byte) bool {
	if n.Kind != kind {
		quotes := ""
		if kind == jsontree.String && (n.Kind == jsontree.Number || n.Kind == jsontree.Bool) {
			quotes = "; put it in quotes"
		}
		f.fault("must be %s%s", kindNames[kind], quotes)
		return false
	}
	if f.given != nil && kind != jsontree.Object {
		f.given[f.path.String()] = true
	}
	return true
}

// decode decodes n into dst.
//
// def is the default of the same field, to which null in a patch resets it. def is
// invalid in lists and for documents that are not patches: null is then a fault, unless
// the type itself can be null.
func (f *decoder) decode(n *jsontree.Node, dst, def reflect.Value) {
	if n.Kind == jsontree.Null {
		switch dst.Interface().(type) {
		case Time, *Sealed, json.RawMessage:
			dst.SetZero()
			return
		}

		if !f.patch || !def.IsValid() {
			f.fault("must not be null")
			return
		}

		dst.Set(cloneValue(def))
		return
	}
	switch p := dst.Addr().Interface().(type) {
	case *Time:
		f.decodeTime(n, p)
	case *Duration:
		f.decodeDuration(n, p)
	case *json.RawMessage:
		if f.expectKind(n, jsontree.Object) {
			*p = canonicalJSON(n)
		}
	case *map[string]string:
		f.mergeStrings(n, p)
	case *map[string]json.RawMessage:
		f.mergeSettings(n, p)
	default:
		f.decodeKind(n, dst, def)
	}
}

// decodeKind decodes n into a field whose type has no JSON form of its own.
func (f *decoder) decodeKind(n *jsontree.Node, dst, def reflect.Value) {
	switch dst.Kind() {
	case reflect.Pointer:
		if dst.Type().Elem().Kind() != reflect.Struct || f.expectKind(n, jsontree.Object) {
			dst.Set(reflect.New(dst.Type().Elem()))
			f.decode(n, dst.Elem(), reflect.Value{})
		}
	case reflect.Struct:
		f.decodeStruct(n, dst, def)
	case reflect.Slice:
		if !f.expectKind(n, jsontree.List) {
			return
		}

		dst.Set(reflect.MakeSlice(dst.Type(), len(n.Items), len(n.Items)))
		for i, item := range n.Items {
			f.path.PushIndex(i)
			if item.Kind == jsontree.Null {
				f.fault("must not be null")
			} else {
				f.decode(item, dst.Index(i), reflect.Value{})
			}
			f.path.Pop()
		}
	case reflect.String:
		if f.expectKind(n, jsontree.String) {
			f.checkString(n.Text)
			dst.SetString(n.Text)
		}
	case reflect.Bool:
		if f.expectKind(n, jsontree.Bool) {
			dst.SetBool(n.Text == "true")
		}
	case reflect.Int:
		if f.expectKind(n, jsontree.Number) {
			i, err := strconv.ParseInt(n.Text, 10, 32)
			if err != nil {
				f.fault("must be a whole number below 2^31")
			}
			dst.SetInt(i)
		}
	case reflect.Uint64:
		if f.expectKind(n, jsontree.Number) {
			u, err := strconv.ParseUint(n.Text, 10, 64)
			if err != nil {
				f.fault("must be a whole number, not negative")
			}
			dst.SetUint(u)
		}
	default:
		panic(fmt.Sprintf("store: a document cannot hold a %s", dst.Type()))
	}
}

// decodeStruct decodes the members of n into the fields of a struct.
func (f *decoder) decodeStruct(n *jsontree.Node, dst, def reflect.Value) {
	if !f.expectKind(n, jsontree.Object) {
		return
	}

	fields := fieldsOf(dst.Type())
	for _, m := range n.Members {
		f.path.PushMember(m.Name)
		i := slices.IndexFunc(fields, func(x field) bool { return x.name == m.Name })
		if i < 0 && len(f.faults) > maxFaults {
			// Enough faults are listed: do not search for a similar name.
		} else if i < 0 {
			f.unknownField(m.Name, fieldNames(dst.Type()))
		} else {
			d := def
			if d.IsValid() {
				d = d.FieldByIndex(fields[i].index)
			}
			f.decode(m.Value, dst.FieldByIndex(fields[i].index), d)
		}
		f.path.Pop()
	}
}

// unknownField adds the fault for a member that the document does not have.
func (f *decoder) unknownField(name string, fields []string) {
	near := didYouMean(name, fields)
	if near == "" && f.patch && len(f.path) == 1 && contains(fields, "settings") {
		near = "; what this version has no field for can stand in settings"
	}
	f.fault("%s%s", errtext.UnknownField, near)
}

func (f *decoder) decodeTime(n *jsontree.Node, t *Time) {
	if n.Kind != jsontree.String || len(n.Text) > maxValueText {
		f.fault("must be a time such as 2026-01-05T10:00:00Z")
	} else if err := t.UnmarshalJSON(jsontree.AppendString(nil, n.Text)); err != nil {
		f.fault("%v", err)
	}
}

func (f *decoder) decodeDuration(n *jsontree.Node, d *Duration) {
	if n.Kind != jsontree.String && n.Kind != jsontree.Number || len(n.Text) > maxValueText {
		f.fault("must be a duration such as 15m, or whole seconds")
		return
	}

	f.expectKind(n, n.Kind)
	text := []byte(n.Text)
	if n.Kind == jsontree.String {
		text = jsontree.AppendString(nil, n.Text)
	}
	if err := d.UnmarshalJSON(text); err != nil {
		f.fault("%v", err)
	}
}

// mergeStrings merges labels or annotations into m. In a patch null removes a key.
func (f *decoder) mergeStrings(n *jsontree.Node, m *map[string]string) {
	if !f.expectKind(n, jsontree.Object) {
		return
	}

	all := map[string]string{}
	maps.Copy(all, *m)
	for _, x := range n.Members {
		f.path.PushMember(x.Name)
		switch {
		case x.Value.Kind == jsontree.Null && f.patch:
			delete(all, x.Name)
		case f.expectKind(x.Value, jsontree.String):
			f.checkString(x.Value.Text)
			all[x.Name] = x.Value.Text
		}

		f.path.Pop()
	}

	*m = all
}

// checkString refuses control characters and those that change the direction of
// writing. They could mislead people who see the string on a terminal or on a consent
// page. Annotations are for machines and may contain line breaks.
func (f *decoder) checkString(s string) {
	multiline := f.path.First() == "annotations"
	if r, bad := firstControlChar(s, multiline); bad {
		if r == '\n' {
			f.fault("has the control character U+000A, a line break; it must be one line")
			return
		}
		f.fault("has the control character U+%04X", r)
	}
}

// firstControlChar returns the first character that checkString refuses. multiline
// allows line breaks and tabs.
func firstControlChar(s string, multiline bool) (rune, bool) {
	if visibleASCII(s) {
		return 0, false
	}

	for _, r := range s {
		if multiline && (r == '\n' || r == '\t') {
			continue
		}
		if unicode.IsControl(r) || unicode.Is(unicode.Bidi_Control, r) || r == '\u2028' || r == '\u2029' {
			return r, true
		}
	}

	return 0, false
}

// visibleASCII reports whether a string has only visible ASCII characters and spaces,
// as most have.
func visibleASCII(s string) bool {
	for i := range len(s) {
		if c := s[i]; c < ' ' || c > '~' {
			return false
		}
	}
	return true
}

// cloneValue returns a deep copy. Nil lists and maps become empty ones, but for those of
// optional members, so that two documents with the same encoding are also deeply equal.
func cloneValue(v reflect.Value) reflect.Value {
	c := reflect.New(v.Type()).Elem()
	c.Set(v)
	switch v.Kind() {
	case reflect.Struct:
		for _, f := range fieldsOf(v.Type()) {
			value := v.FieldByIndex(f.index)
			if f.optional && absent(value) {
				c.FieldByIndex(f.index).SetZero()
				continue
			}
			c.FieldByIndex(f.index).Set(cloneValue(value))
		}
	case reflect.Pointer:
		if !v.IsNil() {
			c.Set(cloneValue(v.Elem()).Addr())
		}
	case reflect.Slice:
		if v.Type() == reflect.TypeFor[json.RawMessage]() {
			if !v.IsNil() {
				c.SetBytes(slices.Clone(v.Bytes()))
			}
			break
		}

		c.Set(reflect.MakeSlice(v.Type(), v.Len(), v.Len()))
		for i := range v.Len() {
			c.Index(i).Set(cloneValue(v.Index(i)))
		}
	case reflect.Map:
		c.Set(reflect.MakeMapWithSize(v.Type(), v.Len()))
		for _, k := range v.MapKeys() {
			c.SetMapIndex(k, cloneValue(v.MapIndex(k)))
		}
	}

	return c
}

// cloneDoc returns a deep copy of a document.
func cloneDoc[T any](doc *T) *T {
	c := cloneValue(reflect.ValueOf(doc).Elem()).Interface().(T)
	return &c
}
