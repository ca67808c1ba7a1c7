package plan

import "encoding/json"

// These methods exist only for backward compatibility. encoding/json does not need them.

// AppendJSON appends the JSON encoding of w to b.
//
// Deprecated: use json.Marshal.
func (w Wanted) AppendJSON(b []byte) (line []byte, ok bool) { return appendJSON(b, w) }

// AppendJSON appends the JSON encoding of o to b.
//
// Deprecated: use json.Marshal.
func (o Object) AppendJSON(b []byte) (line []byte, ok bool) { return appendJSON(b, o) }

// UnmarshalJSON implements [json.Unmarshaler].
//
// Deprecated: use json.Unmarshal.
func (w *Wanted) UnmarshalJSON(b []byte) error {
	type wanted Wanted
	return json.Unmarshal(b, (*wanted)(w))
}

// UnmarshalJSON implements [json.Unmarshaler].
//
// Deprecated: use json.Unmarshal.
func (o *Object) UnmarshalJSON(b []byte) error {
	type object Object
	return json.Unmarshal(b, (*object)(o))
}

func appendJSON(b []byte, v any) (line []byte, ok bool) {
	text, err := json.Marshal(v)
	if err != nil {
		return b, false
	}
	return append(b, text...), true
}
