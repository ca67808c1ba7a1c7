package store

import (
	"bytes"
	"encoding/json"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// FuzzCompacted checks that compacted matches json.Compact.
func FuzzCompacted(f *testing.F) {
	for _, text := range []string{"[\n    \"a b\",\n    \"c\\\\\\\" d\"\n  ]", "{\n \"a\": [ 1 , {\t} ],\r\n \"b c\" : null }", `"a b"`, "5", "[]"} {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, value []byte) {
		value = bytes.TrimSpace(value)
		var want bytes.Buffer
		if json.Compact(&want, value) != nil {
			return
		}
		if got := compacted(value); !bytes.Equal(got, want.Bytes()) {
			t.Errorf("%q becomes %q, want %q", value, got, want.Bytes())
		}
	})
}

func TestDiffOfANewDocumentListsTheGivenFields(t *testing.T) {
	client := sampleClient()
	client.Labels = map[string]string{"env": "prod", "team": "a"}
	named := []string{"redirect_uris", "labels.team", "client_name", "nothing", "kind"} // in manifest order
	fields, err := DifferenceOf(nil, Encode(client), named)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, f := range fields {
		got = append(got, f.Path)
	}
	if want := named[:3]; !slices.Equal(got, want) || string(fields[1].New) != `"a"` {
		t.Errorf("it has %v, want %v", fields, want)
	}
}

func TestDifferenceListsEachFieldOfARotation(t *testing.T) {
	fields, err := Difference([]byte(`{"keys":[]}`), []byte(`{"keys":[],"rotation":{"kid":"k","effective_at":"2026-06-01T00:00:00Z"}}`))
	require.NoError(t, err)
	require.Len(t, fields, 2)
	assert.Equal(t, "rotation.effective_at", fields[0].Path)
	assert.Equal(t, "rotation.kid", fields[1].Path)
}

func TestDifferenceShowsNoSecrets(t *testing.T) {
	withSecret := func(sealed string) []byte {
		c := sampleClient()
		c.Settings["password"] = json.RawMessage(sealed)
		return Encode(c)
	}
	moreKeys := sampleKeyset(t)
	moreKeys.More = []Key{{KID: "k", State: KeyActive, PrivateKey: sampleSealed()}}
	for _, tt := range []struct {
		name         string
		old, updated []byte
		want         string
	}{
		{"new document", nil, withSecret(sealedA), `[{"path":"settings.password","new":{"sealed":true}}]`},
		{"same secret", withSecret(sealedA), withSecret(sealedA), `null`},
		{"other secret", withSecret(sealedA), withSecret(sealedB), `[{"path":"settings.password","note":"secret changed"}]`},
		{"removed secret", withSecret(sealedA), Encode(sampleClient()), `[{"path":"settings.password","old":{"sealed":true}}]`},
		{"new key", Encode(sampleKeyset(t)), Encode(moreKeys), `[{"path":"keys.k","new":"active"}]`},
	} {
		fields, err := DifferenceOf(tt.old, tt.updated, []string{"settings.password"})
		if got, _ := json.Marshal(fields); err != nil || string(got) != tt.want {
			t.Errorf("%s: DifferenceOf = %s, %v; want %s", tt.name, got, err, tt.want)
		}
	}
}

func TestDifferenceListsAddedAndRemovedItems(t *testing.T) {
	old, updated := sampleScope(), sampleScope()
	old.Claims, updated.Claims = []string{"a", "b"}, []string{"b", "c"}
	const want = `[{"path":"claims","old":["a","b"],"new":["b","c"],"added":["c"],"removed":["a"]}]`
	fields, err := Difference(Encode(old), Encode(updated))
	if got, _ := json.Marshal(fields); err != nil || string(got) != want {
		t.Errorf("Difference = %s, %v; want %s", got, err, want)
	}
}

func TestValueEnd(t *testing.T) {
	for _, value := range []string{`12`, `null`, `"a\"}"`, `{"a": [1, {"b": "]"}]}`, `[[], []]`} {
		if got := ValueEnd([]byte(value + `, "next": {}}`)); got != len(value) {
			t.Errorf("ValueEnd(%s) = %d, want %d", value, got, len(value))
		}
	}
}
