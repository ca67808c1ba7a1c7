package output

import (
	"encoding/json"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"github.com/cpctl/cpctl/internal/base/jsontree"
)

// requireSameAsLibrary checks that YAML returns what the library writes for the whole document.
func requireSameAsLibrary(t *testing.T, doc []byte) {
	t.Helper()
	got, err := YAML(doc)
	root, parseErr := Node(doc)
	if parseErr != nil {
		require.Error(t, err, "YAML(%s)", doc)
		return
	}
	require.NoError(t, err, "YAML(%s)", doc)
	want, err := encode(root)
	require.NoError(t, err)
	require.Equal(t, string(want), string(got), "YAML(%s)", doc)
}

// Random strings consist of these pieces.
var (
	wordPieces = []string{
		"a", "Z", "y", "No", "true", "null", "ON", "0", "7", "1e3", "0x1F", "0o7", "0b1", "1_0", "12:30", "2026-01-05",
		"T10:00:00Z", "15m", ".inf", "settings", "annotations", "https://a.example/?b=c#d", " ", "\n", "a\n\nb",
	}
	awkwardPieces = []string{
		" ", "\n", "\t", "\r", ":", ": ", "#", " #", "-", "- ", "?", ",", "[", "]", "{", "}", "&", "*", "!", "|", ">",
		"'", `"`, "%", "@", "`", `\`, "/", "//", "<<", "=", "~", "---", "...",
		"é", "中", "٣", "İ", "\u212a", "😀", "𝒜", "\u00a0", "\u0085", "\u00ad", "\u2028", "\u202e", "\ufeff", "\ufffd", "\x7f", "\x00",
		strings.Repeat("k", maxPlainKey-1), strings.Repeat("é", maxPlainKey/2), strings.Repeat("long line ", 30),
	}
)

func pick[T any](r *rand.Rand, from []T) T { return from[r.IntN(len(from))] }

func randomString(r *rand.Rand) string {
	var s strings.Builder
	for range r.IntN(5) {
		pieces := wordPieces
		if r.IntN(3) == 0 {
			pieces = awkwardPieces
		}
		s.WriteString(pick(r, pieces))
	}
	return s.String()
}

// randomValue returns a JSON value with at most the given depth.
func randomValue(r *rand.Rand, depth int) any {
	kind := pick(r, []string{"object", "object", "list", "string", "string", "literal"})
	switch {
	case kind == "object" && depth > 0:
		object := map[string]any{}
		for range r.IntN(5) {
			object[randomString(r)] = randomValue(r, depth-1)
		}
		return object
	case kind == "list" && depth > 0:
		list := []any{}
		for range r.IntN(4) {
			list = append(list, randomValue(r, depth-1))
		}
		return list
	case kind == "literal":
		return json.RawMessage(pick(r, []string{"null", "true", "false", "0", "-1.50", "1E400", "123456789012345678901234"}))
	}
	return randomString(r)
}

// A long list is encoded in parts, which must add up to the same text.
func TestYAMLOfALongListAgreesWithTheLibrary(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 40 {
		list := make([]any, maxShortList+1)
		for i := range list {
			list[i] = randomValue(r, 2)
		}
		object := map[string]any{
			"items":         list,
			"settings":      list, // may have texts that end in a newline
			"other":         randomValue(r, 2),
			randomString(r): list,
		}
		for _, value := range []any{list, object} {
			doc, err := json.Marshal(value)
			require.NoError(t, err)
			requireSameAsLibrary(t, doc)
		}
	}
}

func TestYAMLKeepsValues(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 4))
	var texts []any
	for range 3000 {
		texts = append(texts, randomString(r), map[string]any{randomString(r): randomString(r)})
	}
	want := map[string]any{"items": texts, "settings": texts, "continue": "no"}
	doc, err := json.Marshal(want)
	require.NoError(t, err)
	encoded, err := YAML(doc)
	require.NoError(t, err)

	var got map[string]any
	require.NoError(t, yaml.Unmarshal(encoded, &got))
	require.Equal(t, want, got)
}

// Ruby reads such a text as a symbol unless it is quoted.
func TestYAMLQuotesALeadingColon(t *testing.T) {
	got, err := YAML([]byte(`{"listen": ":8080", ":key": ["::1"], "scope": "orders:read"}`))
	require.NoError(t, err)
	require.Equal(t, "listen: \":8080\"\n\":key\":\n  - \"::1\"\nscope: orders:read\n", string(got))
}

func FuzzYAML(f *testing.F) {
	for _, doc := range []string{
		`{"kind": "client", "client_id": "web", "settings": {"a": [1.50, -1e3, true, null, "no", {}, [], "a\n\nb\n"]}}`,
		`[[["a: b", "a #b", "12:30"], {"*": {"a": "\u00e9\n"}}], {"a\nb": [1]}]`,
		`{"` + strings.Repeat("k", maxPlainKey+1) + `": {"a": "b"}}`,
		strings.Repeat("[", 40) + strings.Repeat("]", 40),
		`{"slug": "\ud800"}`, `{"a": 1, "a": 2}`, `{"kind": `, `"a"`, `[]`, ``,
	} {
		f.Add([]byte(doc))
	}
	f.Fuzz(requireSameAsLibrary)
}

// The library needs over 100 KB for each client in a document.
func TestYAMLEncodesALongListOneItemAtATime(t *testing.T) {
	const items = 2000
	list := "[" + strings.Repeat(`{"kind": "client"},`, items-1) + `{"kind": "client"}]`
	for _, doc := range []string{list, `{"kind": "list", "items": ` + list + `, "continue": ""}`} {
		tree, faults := jsontree.Parse([]byte(doc))
		require.Empty(t, faults)
		parts := splitLongLists(tree)
		require.GreaterOrEqual(t, len(parts), items)
		for _, part := range parts {
			require.Less(t, len(part.doc.Append(nil, 0)), 100, "bytes in a part")
		}
	}
}
