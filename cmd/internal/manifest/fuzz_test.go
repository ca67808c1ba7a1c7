package manifest

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/pkg/store"
)

// oddTexts are strings that some YAML parser would read as another type or as syntax.
var oddTexts = []string{
	"", " ", "a", "no", "Yes", "y", "N", "on", "OFF", "null", "~", "true", "1.0", "1e3", ".5", ".inf", "-.INF", ".nan", "0x1F", "0x1", "010", "0o7", "0b1", "1_000",
	"12:30", "190:20:30", "2026-01-05", "2026-01-05T10:00:00Z", "<<", "=", "+1", "-", "--- a", "---", "...", "- a", "? a", ": a", "a: b", "a:", "a #b", "#", "@x", "`x", "%x", "!t", "&a", "*a",
	"|", ">", "'", "\"", "\\", "{a}", "[b", "a, b", "//", "/* a", " lead", "trail ", "two\nlines", "two\nlines\n", "\n", "\n\n", "a\n\n", "\nb", "a \nb", "a\n b", " a\nb", "a\n\tb", "a\tb", "\t",
	"\u001b[2J", "\u009b\u202e", "\u2028", "\ufeff", "\u00a0", "é", "😀", "\r", "a\rb", "\u0085", "\x00", strings.Repeat("long ", 60),
}

// anyValue returns a random JSON value built from oddTexts and unusual numbers.
func anyValue(r *rand.Rand, depth int) any {
	kinds := 8
	if depth > 4 {
		kinds = 6
	}
	switch r.IntN(kinds) {
	case 0:
		return r.IntN(2) == 0
	case 1:
		return nil
	case 2:
		return json.Number([]string{"0", "-0", "1.50", "1e3", "1E-7", "12345678901234567890123", "-17", "0.1"}[r.IntN(8)])
	case 6:
		list := make([]any, r.IntN(4))
		for i := range list {
			list[i] = anyValue(r, depth+1)
		}
		return list
	case 7:
		return anyObject(r, depth)
	}
	return oddTexts[r.IntN(len(oddTexts))]
}

func anyObject(r *rand.Rand, depth int) map[string]any {
	object := map[string]any{}
	for range r.IntN(5) {
		object[oddTexts[r.IntN(len(oddTexts))]] = anyValue(r, depth+1)
	}
	if r.IntN(4) == 0 {
		object["annotations"] = map[string]any{"note": oddTexts[r.IntN(len(oddTexts))]}
	}
	return object
}

// YAML output must parse back to the same JSON, and a second YAML library must be able
// to read it.
func TestYAMLOutputRoundTrips(t *testing.T) {
	const seed = 7
	r := rand.New(rand.NewPCG(seed, seed))
	for range 5000 {
		doc, err := json.Marshal(anyObject(r, 0))
		if err != nil {
			t.Fatal(err)
		}
		wantTheSame(t, doc)
		if t.Failed() {
			return
		}
	}
}

func wantTheSame(t *testing.T, doc []byte) {
	t.Helper()
	text, err := output.YAML(doc)
	if err != nil {
		t.Fatalf("%q cannot be written: %v", doc, err)
	}
	if plain := strings.ReplaceAll(string(text), "\n", ""); output.Clean(plain) != plain {
		t.Errorf("%q commands a terminal", text)
	}

	docs, parseErrs := (&part{text: text, start: position{1, 1}}).documents(nil, 0)
	if len(parseErrs) > 0 || len(docs) != 1 {
		t.Fatalf("%q is written as\n%s\nand read as %d documents, %v", doc, text, len(docs), parseErrs)
	}
	if !sameJSON(t, docs[0].JSON, doc) {
		t.Errorf("%q is written as\n%s\nand read as\n%q", doc, text, docs[0].JSON)
	}

	var other yaml.Node
	if err := yaml.Unmarshal(text, &other); err != nil {
		t.Errorf("yaml.Unmarshal(%q) = %v, want no error", text, err)
	}
	wantNoOldWords(t, &other)
}

// oldNumber matches the YAML 1.1 numbers and timestamps that start with a digit.
var oldNumber = regexp.MustCompile(`^(?:` + strings.Join([]string{
	`[0-9][0-9_]*(?:\.[0-9_]*)?(?:[eE][-+]?[0-9]+)?`,
	`0[xX][0-9a-fA-F_]+`,
	`0b[01_]+`,
	`[0-9][0-9_]*(?::[0-5]?[0-9])+(?:\.[0-9_]*)?`,
	`[0-9]{4}-[0-9]{1,2}-[0-9]{1,2}`,
	`[0-9]{4}-[0-9]{1,2}-[0-9]{1,2}(?:[Tt]|[ \t]+)[0-9]{1,2}:[0-9]{2}:[0-9]{2}(?:\.[0-9]*)?(?:[ \t]*(?:Z|[-+][0-9]{1,2}(?::[0-9]{2})?))?`,
}, "|") + `)$`)

// wantNoOldWords fails if an unquoted string would have another type in YAML 1.1. It
// follows yaml.org/type, except for the cases that the library already quotes.
func wantNoOldWords(t *testing.T, n *yaml.Node) {
	t.Helper()
	if n.Kind == yaml.ScalarNode && n.Style == 0 && n.ShortTag() == "!!str" {
		first := strings.ContainsAny(n.Value[:min(1, len(n.Value))], "+-.=~<") || oldNumber.MatchString(n.Value)
		word := strings.Contains(" y n yes no on off true false null ", " "+strings.ToLower(n.Value)+" ")
		assert.NotEmpty(t, n.Value, "an empty string needs quotes")
		assert.False(t, first, "%q needs quotes: it starts like a number or a special value", n.Value)
		assert.False(t, word, "%q needs quotes: it is a keyword", n.Value)
	}
	for _, part := range n.Content {
		wantNoOldWords(t, part)
	}
}

// sameJSON reports whether two JSON values are equal. Numbers are compared by their
// literal text.
func sameJSON(t *testing.T, a, b []byte) bool {
	t.Helper()
	values := make([]any, 2)
	for i, doc := range [][]byte{a, b} {
		dec := json.NewDecoder(bytes.NewReader(doc))
		dec.UseNumber()
		if err := dec.Decode(&values[i]); err != nil {
			t.Fatalf("cannot decode %q: %v", doc, err)
		}
	}
	return reflect.DeepEqual(values[0], values[1])
}

// FuzzDocuments checks that each parsed document is valid JSON that round-trips
// through YAML, and that each error has a valid position in the file.
func FuzzDocuments(f *testing.F) {
	for _, s := range []string{"a: 1\nb: [x, {c: null}]\n", "- yes\n- 1e3\n- .inf\n- 0x10\n- 010\n", "a: &x {b: 1}\nc: *x\n", "a: |\n  two\n  lines\n", "? [a]\n: b\n", "a: 1\na: 2\n", "- \n-", "---\n--- {}\n",
		`{"a": "\u0000 \u2028", "": ["", " x", "#", "- a"], "y": -0.0}`, "a: !!binary AAAA\n", "a: 2026-01-05\n", "<<: {a: 1}\n", "\"\\uD800\"", "a:\n\tb: 1", "%YAML 9", "{ // x\na: 1}", "\"//\": a\n",
		"{\"a\":1}\n{\"b\":}\n{\"c\":2}", `{"kind":"client_list","items":[{"a":1}]}`, "a: x\n...\n%TAG ! x\n---\nb: \"x\n", "client_secret: x\nb: 1\nb: 2\n",
		"a: [0000-0-5), 2026-1-5, \"2026-1-5\\t1:00:00 Z\", \"2026-01-05T10:00:00+1:30\"]\n"} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, src []byte) {
		if len(src) > 4<<10 || !utf8.Valid(src) || bytes.IndexByte(src, '\r') >= 0 {
			return
		}

		file := &source{name: "stdin", text: src}
		docs, faults := file.documents()
		for _, fault := range faults {
			printed := fault.String()
			require.NotEmpty(t, fault.Message, "source %q", src)
			require.NotContains(t, printed, "\x00", "source %q", src)
			maybeSecret := fault.Excerpt == nil && strings.HasPrefix(fault.Message, "the document ") // a bare value is not quoted
			if fault.Line > 0 {
				require.Positive(t, fault.Column, "source %q: %s", src, printed)
				require.LessOrEqual(t, fault.Line, bytes.Count(src, []byte("\n"))+1, "source %q: %s", src, printed)
				if !maybeSecret {
					require.NotEmpty(t, fault.Excerpt(), "no excerpt of %q: %s", src, printed)
				}
			}
		}

		for _, doc := range docs {
			if !json.Valid(doc.JSON) {
				t.Fatalf("%q is read as %q, which is not JSON", src, doc.JSON)
			}
			if _, err := output.Node(doc.JSON); err != nil || doc.members == nil {
				continue // rejected before use, by the CLI or by the server
			}
			wantTheSame(t, doc.JSON)
			for _, m := range doc.members {
				at, exact := doc.find(fieldAt(m.Name))
				if !exact {
					t.Fatalf("%q: %q is not found, but %v", src, m.Name, at)
				}
			}
		}
	})
}

func fieldAt(name string) store.Field { return store.Field{Path: fmt.Sprintf("[%q]", name)} }
