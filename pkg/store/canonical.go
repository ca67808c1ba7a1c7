package store

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"sync"

	"github.com/cpctl/cpctl/internal/base/jsontree"
	"github.com/cpctl/cpctl/internal/base/kinds"
)

// Size limits for a document in canonical form, in bytes.
const (
	MaxDocument = 64 << 10  // a tenant, client or scope
	MaxKeyset   = 128 << 10 // a keyset or jwks.json
)

// Encode returns the canonical form of a document: fields in declaration order, two-space
// indentation, no HTML escaping, and a final newline. Lists and maps are never null. In embedded
// raw JSON, fields are sorted and numbers are left unchanged. A JWK (an object with a "kty" field)
// starts with the fields in jwkOrder, as in RFC 7517.
//
// Encode panics if a [json.RawMessage] field holds invalid JSON. The decoder rejects such
// documents, so external input cannot cause the panic.
func Encode(doc any) []byte {
	buf := encodeBuffers.Get().(*[]byte)
	defer encodeBuffers.Put(buf)
	*buf = append(appendValue((*buf)[:0], reflect.ValueOf(doc), 0), '\n')
	return bytes.Clone(*buf)
}

// encodeBuffers holds scratch buffers for [Encode], which does not know a document's size in
// advance.
var encodeBuffers = sync.Pool{New: func() any { return new([]byte) }}

// appendValue appends the canonical form of v at the given nesting depth.
func appendValue(b []byte, v reflect.Value, depth int) []byte {
	switch v.Type() {
	case timeType:
		return Time(v.Int()).appendJSON(b)
	case durationType:
		return jsontree.AppendString(b, Duration(v.Int()).String())
	case rawType:
		return appendRaw(b, v.Bytes(), depth)
	}

	switch v.Kind() {
	case reflect.Pointer:
		if v.IsNil() {
			return append(b, "null"...)
		}
		return appendValue(b, v.Elem(), depth)
	case reflect.String:
		return jsontree.AppendString(b, v.String())
	case reflect.Bool:
		return strconv.AppendBool(b, v.Bool())
	case reflect.Int, reflect.Int64:
		return strconv.AppendInt(b, v.Int(), 10)
	case reflect.Uint64:
		return strconv.AppendUint(b, v.Uint(), 10)
	case reflect.Struct:
		return appendStruct(b, v, depth)
	case reflect.Slice:
		return jsontree.AppendBlock(b, '[', ']', v.Len(), depth, func(b []byte, i int) []byte {
			return appendValue(b, v.Index(i), depth+1)
		})
	case reflect.Map:
		keys := v.MapKeys()
		slices.SortFunc(keys, func(x, y reflect.Value) int { return cmp.Compare(x.String(), y.String()) })
		return jsontree.AppendBlock(b, '{', '}', len(keys), depth, func(b []byte, i int) []byte {
			b = jsontree.AppendString(b, keys[i].String())
			return appendValue(append(b, ": "...), v.MapIndex(keys[i]), depth+1)
		})
	}

	panic(fmt.Sprintf("store: a document cannot hold a %s", v.Type()))
}

// appendStruct appends a struct's fields in declaration order, omitting unset optional fields.
func appendStruct(b []byte, v reflect.Value, depth int) []byte {
	b = append(b, '{')
	for _, f := range fieldsOf(v.Type()) {
		value := v.FieldByIndex(f.index)
		if f.optional && absent(value) {
			continue
		}

		if b[len(b)-1] != '{' {
			b = append(b, ',')
		}
		b = jsontree.AppendIndent(b, depth+1)
		b = append(b, f.key...)
		b = appendValue(b, value, depth+1)
	}

	b = jsontree.AppendIndent(b, depth)
	return append(b, '}')
}

// Types with a custom JSON encoding.
var (
	timeType     = reflect.TypeFor[Time]()
	durationType = reflect.TypeFor[Duration]()
	rawType      = reflect.TypeFor[json.RawMessage]()
)

// IsLiteral reports whether text is ASCII and needs no escaping in a JSON string.
func IsLiteral[T ~string | ~[]byte](text T) bool { return jsontree.IsLiteral(text) }

// appendRaw appends the canonical form of raw JSON, or null if raw is empty.
func appendRaw(b []byte, raw json.RawMessage, depth int) []byte {
	if len(raw) == 0 {
		return append(b, "null"...)
	}

	var errs fieldErrors
	n := parse(raw, len(raw), &errs)
	if len(errs) > 0 {
		panic("store: invalid raw JSON in document: " + errs[0].Message)
	}
	return sortMembers(n).Append(b, depth)
}

// Stamp sets create_revision and revision in a canonical document, where both must be 0. It
// replaces the two lines instead of encoding the document again. The search is safe because only
// top-level fields are indented by exactly two spaces, and strings contain no raw newlines.
func Stamp(payload []byte, create, revision uint64) ([]byte, error) {
	before, after, err := cutRevisions(payload)
	if err != nil {
		return nil, err
	}

	var buf [128]byte
	revisions := append(buf[:0], "\n  \"create_revision\": "...)
	revisions = strconv.AppendUint(revisions, create, 10)
	revisions = append(revisions, ",\n  \"revision\": "...)
	revisions = strconv.AppendUint(revisions, revision, 10)
	revisions = append(revisions, ",\n"...)
	return slices.Concat(before, revisions, after), nil
}

// cutRevisions splits a document around the two revision lines that [Stamp] replaces.
func cutRevisions(payload []byte) (before, after []byte, err error) {
	const mark = "\n  \"create_revision\": 0,\n  \"revision\": 0,\n"
	at := indexText(payload, mark, 'v')
	if at < 0 || hasText(payload[at+1:], mark, 'v') {
		return nil, nil, Errorf(CodeInternal,
			"the payload must contain create_revision and revision exactly once, both set to 0")
	}
	return payload[:at], payload[at+len(mark):], nil
}

// DecodeDoc decodes the document at path from an archive or a mutation. It returns a *Tenant,
// *Client, *Scope, *Keyset or *JWKS.
//
// The input must be exactly the output of [Encode], for a document that matches the path and is
// valid on its own. Both revisions may still be 0. The error is an [*Error]. Its code is CodeNewer
// if the format version is above [FormatVersion]. Otherwise the code is CodeInvalid and the error
// lists every invalid field.
func DecodeDoc(path string, b []byte) (any, error) {
	ref, err := ParsePath(path)
	if err != nil {
		return nil, Errorf(CodeInvalid, "%v", err)
	}
	doc := newDocument(ref.Kind)
	if len(b) <= DocumentLimit(ref.Kind) && decodeCanonical(b, reflect.ValueOf(doc).Elem()) {
		var errs fieldErrors
		doc.checkIdentity(ref, &errs)
		doc.checkStored(&errs)
		if len(errs) == 0 && bytes.Equal(Encode(doc), b) {
			return doc, nil
		}
	}

	return parseDoc(ref, b) // reports every error, and handles documents that are not plain ASCII
}

// newDocument returns an empty document of the given kind.
func newDocument(kind string) document {
	switch kind {
	case kinds.Tenant:
		return new(Tenant)
	case kinds.Client:
		return new(Client)
	case kinds.Scope:
		return new(Scope)
	case kinds.Keyset:
		return new(Keyset)
	}

	return new(JWKS)
}

// DocumentLimit returns the maximum size in bytes of a document of the given kind.
func DocumentLimit(kind string) int {
	if kind == kinds.Keyset || kind == kinds.JWKS {
		return MaxKeyset
	}
	return MaxDocument
}

// parseDoc is the slow path of [DecodeDoc]. It handles any input and reports every error.
func parseDoc(ref Ref, b []byte) (any, error) {
	doc := newDocument(ref.Kind)
	dec := new(decoder)
	n := parse(b, DocumentLimit(ref.Kind), &dec.fieldErrors)
	if n != nil && ref.Kind != kinds.JWKS {
		if v := n.Get("format_version"); hasKind(v, jsontree.String) && newerFormat(v.Text) {
			return nil, Errorf(CodeNewer, "%s has format version %s; this version of cpctl supports up to %s",
				ref, quote(v.Text), FormatVersion)
		}
	}
	if n != nil {
		dec.decode(n, reflect.ValueOf(doc).Elem(), reflect.Value{})
	}
	if len(dec.fieldErrors) == 0 {
		doc.checkIdentity(ref, &dec.fieldErrors)
		doc.checkStored(&dec.fieldErrors)
	}
	if len(dec.fieldErrors) > 0 {
		return nil, Invalid(ref.String(), dec.fieldErrors)
	}
	if !bytes.Equal(Encode(doc), b) {
		return nil, Errorf(CodeInvalid, "%s is not in canonical form", ref)
	}
	return doc, nil
}

// document is implemented by every type that [DecodeDoc] returns.
type document interface {
	checkIdentity(Ref, *fieldErrors) // checks that the document matches the Ref of its path
	checkStored(*fieldErrors)        // validates the document on its own, including server-set fields
}

// newerFormat reports whether the version s ("major.minor") is above FormatVersion. A
// new minor version adds fields, so this build cannot read it either.
func newerFormat(s string) bool {
	if s == FormatVersion {
		return false
	}
	var major, minor, ourMajor, ourMinor int
	if n, _ := fmt.Sscanf(s, "%d.%d", &major, &minor); n != 2 {
		return false
	}
	fmt.Sscanf(FormatVersion, "%d.%d", &ourMajor, &ourMinor)
	return major > ourMajor || (major == ourMajor && minor > ourMinor)
}

// jwkOrder lists the fields that come first in a canonical JWK.
var jwkOrder = []string{"kty", "crv", "x", "y", "n", "e", "kid", "use", "alg"}

// sortMembers recursively sorts the fields of n into canonical order and returns n.
func sortMembers(n *jsontree.Node) *jsontree.Node {
	rank := func(string) int { return 0 }
	if n.Get("kty") != nil {
		rank = func(name string) int {
			if i := slices.Index(jwkOrder, name); i >= 0 {
				return i - len(jwkOrder)
			}
			return 0
		}
	}

	slices.SortFunc(n.Members, func(x, y jsontree.Member) int {
		return cmp.Or(cmp.Compare(rank(x.Name), rank(y.Name)), cmp.Compare(x.Name, y.Name))
	})
	for _, m := range n.Members {
		sortMembers(m.Value)
	}
	for _, item := range n.Items {
		sortMembers(item)
	}
	return n
}

// canonicalJSON returns n as compact JSON with its fields in canonical order. Documents hold raw
// JSON in this form.
func canonicalJSON(n *jsontree.Node) json.RawMessage {
	return sortMembers(n).Append(nil, jsontree.Compact)
}
