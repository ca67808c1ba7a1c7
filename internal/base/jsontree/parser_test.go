package jsontree

import (
	"bytes"
	"encoding/json"
	"reflect"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"
)

// texts are edge cases of valid and invalid JSON.
var texts = []string{
	`null`, `true`, `false`, `nul`, `truex`, ` null `, `null,`, ``, ` `, "\x00", `{`, `}`, `[`, `]`, `{}`, `[]`, `[ ]`, `{ }`, `[}`, `{]`,
	`0`, `-0`, `-`, `01`, `1.`, `.5`, `1.5`, `1e5`, `1E+5`, `1e-05`, `1e`, `1e+`, `+1`, `1 2`, `0x1`, `1.5.5`, `-1.25e+17`, `--1`,
	`""`, `"a`, `"`, `"\"`, `"\\"`, `"\x"`, `"\u12"`, `"\u12g4"`, `"\u00e4"`, `"\ud834\udd1e"`, `"\ud834"`, `"` + "\t" + `"`, `"` + "\x7f" + `"`, `"ä"`, "\"\xff\"", `"\u`, `"\`,
	`[1,2]`, `[1,]`, `[,1]`, `[1 2]`, `[1,,2]`, `[[],{}]`, `["a","b"]`, `{"a":1}`, `{"a":1,}`, `{,"a":1}`, `{"a"}`, `{"a":}`, `{"a" 1}`, `{a:1}`, `{"a":1 "b":2}`, `{"a":1,"b":[{"c":null}]}`, `{"a":1}}`,
	strings.Repeat("[", MaxDepth) + strings.Repeat("]", MaxDepth),
	strings.Repeat("[", MaxDepth+1) + strings.Repeat("]", MaxDepth+1),
	strings.Repeat(`{"a":`, 40), strings.Repeat("[", 1000),
}

// document contains a value of every JSON type, in the stored format.
const document = `{
  "kind": "client",
  "client_name": "Zoë \"Web\"",
  "enabled": true,
  "jwks": null,
  "labels": {
    "example.com/team": "a\u0062"
  },
  "redirect_uris": [
    "https://app.example/cb",
    "http://127.0.0.1:8080/cb"
  ],
  "revision": 12
}
`

// FuzzParser checks that the parser accepts the same inputs as encoding/json and
// produces the same values.
func FuzzParser(f *testing.F) {
	for _, s := range texts {
		f.Add([]byte(s))
	}
	f.Add([]byte(document))
	f.Fuzz(func(t *testing.T, b []byte) { sameAsTheLibrary(t, b) })
}

// The inputs are every prefix of a document, and the document with each single byte
// removed.
func TestParserMatchesEncodingJSONOnDamagedInput(t *testing.T) {
	b := []byte(document)
	for i := range b {
		sameAsTheLibrary(t, b[:i])
		sameAsTheLibrary(t, append(bytes.Clone(b[:i]), b[i+1:]...))
	}
}

func sameAsTheLibrary(t *testing.T, b []byte) {
	t.Helper()
	n, faults := Parse(b)
	if want := utf8.Valid(b) && !exceedsDepth(b, MaxDepth) && json.Valid(b); (n != nil) != want {
		t.Fatalf("%q: parsed: %t, want %t (%v)", b, n != nil, want, faults)
	}
	if n == nil {
		require.Len(t, faults, 1, "%q", b)
	} else if len(faults) > 0 && faults[0].Path == "" {
		require.Regexp(t, `more than once|U\+FFFD`, faults[0].Message, "%q: an error without a path", b)
	}
	if n == nil || len(faults) > 0 {
		return
	}
	if got, want := meaning(t, n.Append(nil, 0)), meaning(t, b); !reflect.DeepEqual(got, want) {
		t.Fatalf("%q is read as %v, want %v", b, got, want)
	}
}

func meaning(t *testing.T, b []byte) (v any) {
	t.Helper()
	d := json.NewDecoder(bytes.NewReader(b))
	d.UseNumber()
	if err := d.Decode(&v); err != nil {
		t.Fatalf("decoding %q: %v", b, err)
	}
	return v
}

func TestParseErrorsIncludeThePath(t *testing.T) {
	for _, c := range []struct{ text, path, message string }{
		{`{"a":1,"a":2}`, "a", "is specified more than once"},
		{`{"list":[{},{"x y":{"b":1,"b":2}}]}`, `list[1]["x y"].b`, "is specified more than once"},
		{`{"a":["\ud834"]}`, "a[0]", "contains a character that could not be decoded (U+FFFD)"},
		{`{"a":1`, "", "is not valid JSON: unexpected end of JSON input at byte 6"},
		{"\"\xff\"", "", "is not valid UTF-8"},
		{strings.Repeat("[", MaxDepth+1), "", "is nested deeper than 32 levels"},
	} {
		_, faults := Parse([]byte(c.text))
		if want := []Fault{{c.path, c.message}}; !reflect.DeepEqual(faults, want) {
			t.Errorf("%s: faults %q, want %q", c.text, faults, want)
		}
	}
}
