package output

import (
	"bytes"
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/assert"
)

// FuzzMembers compares the fields that Members returns with those that encoding/json's
// tokenizer finds.
func FuzzMembers(f *testing.F) {
	for _, text := range []string{
		`{}`, ` { "a" : 1 , "b":[{"c":"]}"}],"d":{"e":null},"f":-1.5e3,"g":true}` + "\n", `{"a\"\\":"\\\"","b":""}`,
		`{"a":1,"a":2}`, `{"a":1,"\u0061":2}`, `{"é":"ü"}`, "{\"a\":\"\xff\"}", `[1]`, `"a"`, `1`, ``, `{"a":1} x`, `{"a":1`, `{"a" 1}`, `{"a":1,}`,
	} {
		f.Add([]byte(text))
	}

	f.Fuzz(func(t *testing.T, doc []byte) {
		got, err := Members(doc)
		want, valid := membersByToken(doc)
		if (err == nil) != valid {
			t.Fatalf("%q: %v, want valid: %v", doc, err, valid)
		}
		if err != nil {
			return
		}
		if len(got) != len(want) {
			t.Fatalf("%q: %d members, want %d", doc, len(got), len(want))
		}
		for i := range want {
			if got[i].Name != want[i].Name || !bytes.Equal(got[i].Value, want[i].Value) {
				t.Errorf("%q: %s: %s, want %s: %s", doc, got[i].Name, got[i].Value, want[i].Name, want[i].Value)
			}
		}
	})
}

func membersByToken(doc []byte) (all []Member, valid bool) {
	dec := json.NewDecoder(bytes.NewReader(doc))
	if t, err := dec.Token(); !json.Valid(doc) || err != nil || t != json.Delim('{') {
		return nil, false
	}
	for dec.More() {
		name, err := dec.Token()
		if err != nil {
			return nil, false
		}
		var value json.RawMessage
		if err := dec.Decode(&value); err != nil {
			return nil, false
		}
		if _, twice := Lookup(all, name.(string)); twice {
			return nil, false
		}
		all = append(all, Member{name.(string), value})
	}
	return all, true
}

func TestTextAcceptsOnlyCompleteJSONStrings(t *testing.T) {
	for value, want := range map[string]string{`"a b"`: "a b", `"\u00e9\n"`: "é\n", `""`: "", `"`: "-", `"a`: "-", `a"`: "-", `"\"`: "-", `1`: "-", ``: "-"} {
		got, isText := Text(json.RawMessage(value))
		assert.Equal(t, want != "-", isText, "whether %s is a string", value)
		if isText {
			assert.Equal(t, want, got, "Text(%s)", value)
		}
	}
}

// The shortcut for long lists and exports agrees with RefOf.
func FuzzRefOfStored(f *testing.F) {
	for _, doc := range []string{
		`{"kind": "client", "tenant": "acme", "client_id": "web", "settings": {"a": [1.50, -1e3, true, null, "no", {}, []]}}`,
		`{"kind": "client", "client_id": "web", "tenant": "acme"}`,
		`{"client_id": "web", "kind": "scope", "tenant": "acme", "name": "\u00e9\n"}`,
		`{"kind": "tenant", "slug": "\ud800"}`, `{"a": 1, "a": 2}`, `{"kind": `, `[]`, ``,
	} {
		f.Add([]byte(doc))
	}
	f.Fuzz(func(t *testing.T, doc []byte) {
		if _, err := Members(doc); err == nil || !json.Valid(doc) { // a stored document has no duplicate keys
			if got, want := RefOfStored(doc), RefOf(doc); got != want {
				t.Errorf("RefOfStored = %v, want %v", got, want)
			}
		}
	})
}
