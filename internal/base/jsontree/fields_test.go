package jsontree

import (
	"bytes"
	"encoding/json"
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/stretchr/testify/require"
)

// checkFields compares EachField and Field with encoding/json, for a canonical and a compact document.
func checkFields(t *testing.T, object map[string]any) {
	t.Helper()
	canonical, _ := json.MarshalIndent(object, "", "  ")
	compact, _ := json.Marshal(object)
	for _, doc := range [][]byte{append(canonical, '\n'), compact} {
		var want map[string]json.RawMessage
		if err := json.Unmarshal(doc, &want); err != nil {
			t.Fatal(err)
		}
		got := map[string]json.RawMessage{}
		err := EachField(doc, func(name, value []byte) error {
			got[string(name)] = value
			return nil
		})
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("EachField(%q) yields %q, %v; want %q", doc, got, err, want)
		}
		for _, name := range fieldNames {
			if got, want := string(Field(doc, name)), string(want[name]); got != want {
				t.Fatalf("Field(%q, %q) = %q, want %q", doc, name, got, want)
			}
		}
	}
}

var fieldNames = []string{"id", "uid", "uids"}

func TestFieldsMatchEncodingJSON(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	values := []any{nil, 1, "a,", "\n  \"uid\": ", []any{}}
	for range 500 {
		object := map[string]any{}
		for range random.IntN(4) {
			object[fieldNames[random.IntN(len(fieldNames))]] = values[random.IntN(len(values))]
		}
		checkFields(t, object)
		if len(values) < 30 { // later objects nest the same names
			values = append(values, object, []any{"uid", object})
		}
	}
}

func FuzzFields(f *testing.F) {
	f.Add([]byte("{\n  \"uid\": [\n    1\n  ],\n  \"id\": 2\n}\n"))
	f.Add([]byte("{\n  \"\n}\n"))
	f.Fuzz(func(t *testing.T, text []byte) {
		// Arbitrary text must not cause a panic.
		Field(text, "uid")
		_ = EachField(text, func(_, _ []byte) error { return nil })

		var value any
		if len(text) < 4096 && json.Unmarshal(text, &value) == nil {
			checkFields(t, map[string]any{"id": value, "uids": value})
		}
	})
}

func TestCutNameAndCutValueMatchBytesCut(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	pieces := []string{`"`, ":", " ", "  ", "\n", "a", `": `, "\n  \""}
	for separator, cut := range map[string]func([]byte) ([]byte, []byte, bool){`": `: cutName, "\n  \"": cutValue} {
		for range 5000 {
			var text []byte
			for range random.IntN(8) {
				text = append(text, pieces[random.IntN(len(pieces))]...)
			}
			before, after, found := cut(text)
			wantBefore, wantAfter, wantFound := bytes.Cut(text, []byte(separator))
			require.Equal(t, string(wantBefore), string(before), "cutting %q at %q: before", text, separator)
			require.Equal(t, string(wantAfter), string(after), "cutting %q at %q: after", text, separator)
			require.Equal(t, wantFound, found, "cutting %q at %q: found", text, separator)
		}
	}
}
