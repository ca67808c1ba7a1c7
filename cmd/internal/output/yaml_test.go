package output

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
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
	want, err := encode(root, false)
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

func TestYAMLAgreesWithTheLibrary(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 3000 {
		doc, err := json.Marshal(map[string]any{
			"items":    randomValue(r, 4),
			"settings": randomValue(r, 2), // may have texts that end in a newline
		})
		require.NoError(t, err)
		requireSameAsLibrary(t, doc)
	}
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

// allocatedBy returns the number of bytes that f allocates. No other test may run at the same time.
func allocatedBy(f func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

// A command encodes its result as JSON, and converts that for -o yaml. An entry that needs the library
// must not send the whole list there.
func TestYAMLOfALongListAllocatesLittleMoreThanJSON(t *testing.T) {
	const client = `{
		"kind": "client", "tenant": "acme", "client_id": "c%[1]d", "uid": "01932c4e-7b1a-7c3d-9a54-3f6f0c1d2e4b",
		"client_name": "Application %[1]d of the customer portal", "description": %[2]q, "enabled": true, "logo_uri": "",
		"redirect_uris": ["https://app-%[1]d.customers.example.com/oauth/callback"], "contacts": [], "jwks": null,
		"grant_types": ["authorization_code", "refresh_token"], "token_endpoint_auth_method": "client_secret_basic",
		"labels": {}, "revision": %[1]d, "created_at": "2026-01-05T10:00:00Z", "updated_by": "unix/0"
	}`
	var items []json.RawMessage
	for i := range 2000 {
		description := "Shows orders and invoices."
		if i%100 == 0 {
			description = "Note: this text\nhas two lines."
		}
		items = append(items, fmt.Appendf(nil, client, i, description))
	}

	var doc []byte
	var err error
	forJSON := allocatedBy(func() { doc, err = JSON(map[string]any{"items": items}) })
	require.NoError(t, err)
	forYAML := allocatedBy(func() { _, err = YAML(doc) })
	require.NoError(t, err)
	t.Logf("JSON allocates %d KiB, and YAML %d KiB", forJSON>>10, forYAML>>10)
	assert.LessOrEqual(t, forYAML, 3*forJSON, "bytes allocated for YAML")
}
