package listing

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/pkg/store"
)

var layout = Layout{Kind: "client", Document: store.Client{}, Columns: []Column{
	{Title: "ID", Field: "client_id", Shown: Always},
	{Title: "SCOPES>", Field: "scopes", Shown: Always, Count: true},
	{Title: "VERIFY UNTIL", Field: "verify_until", Shown: Wide},
	{Title: "AGE>", Field: "created_at", Shown: Plain, Moment: true, Age: true},
	{Title: "UPPER", Field: "client_id", Rewrite: strings.ToUpper},
}}

func TestFindAcceptsColumnAndFieldNames(t *testing.T) {
	for _, c := range []struct{ name, field, title string }{
		{"ID", "client_id", "ID"},
		{"id", "client_id", "ID"},
		{"SCOPES", "scopes", "SCOPES>"}, // the column shows the count
		{"scopes", "scopes", "SCOPES"},  // the field shows the names
		{"verify_until", "verify_until", "VERIFY UNTIL"},
		{"grant_types", "grant_types", "GRANT_TYPES"},
		{"revision", "revision", "REVISION"}, // a field of the embedded store.Meta
		{"labels.example.org/team", "labels.example.org/team", "LABELS.EXAMPLE.ORG/TEAM"},
		{"settings.deep.value", "settings.deep.value", "SETTINGS.DEEP.VALUE"},
	} {
		got, found := layout.Find(c.name)
		assert.True(t, found, "Find(%q)", c.name)
		assert.Equal(t, c.field, got.Field, c.name)
		assert.Equal(t, c.title, got.Title, c.name)
	}

	for _, name := range []string{"", "nope", "client_id.x", "grant_types.0", "labels.", ".labels", "created_at.x"} {
		if got, found := layout.Find(name); found {
			t.Errorf("%q is %+v, want nothing", name, got)
		}
	}
}

func TestDocumentsBecomeRows(t *testing.T) {
	when := func(t store.Time) string { return "at " + t.String() }
	for _, c := range []struct{ fact, column, doc, want string }{
		{"a text", "client_id", `{"client_id":"web"}`, "web"},
		{"a list by its elements", "scopes", `{"scopes":["a","b"]}`, "a,b"},
		{"a list by its length", "SCOPES", `{"scopes":["a","b"]}`, "2"},
		{"a list that is missing has no elements", "SCOPES", `{}`, "0"},
		{"a switch", "enabled", `{"enabled":false}`, "no"},
		{"a number", "revision", `{"revision":12}`, "12"},
		{"labels, sorted", "labels", `{"labels":{"b":"2","a":"1"}}`, "a=1,b=2"},
		{"one label, with dots", "labels.x.example/team", `{"labels":{"x.example/team":"shop"}}`, "shop"},
		{"a nested setting", "settings.a.b", `{"settings":{"a":{"b":[1,{"c":2}]}}}`, `1,{"c":2}`},
		{"null", "jwks", `{"jwks":null}`, ""},
		{"a member that is missing", "labels.team", `{"labels":{}}`, ""},
		{"a moment", "AGE", `{"created_at":"2026-01-01T00:00:00Z"}`, "at 2026-01-01T00:00:00Z"},
		{"a moment as a field", "created_at", `{"created_at":"2026-01-01T00:00:00Z"}`, "2026-01-01T00:00:00Z"},
		{"what a column makes of a value", "upper", `{"client_id":"web"}`, "WEB"},
	} {
		t.Run(c.fact, func(t *testing.T) {
			column, found := layout.Find(c.column)
			if !found {
				t.Fatalf("there is no %s", c.column)
			}
			table, err := Table([]Column{column}, []json.RawMessage{json.RawMessage(c.doc)}, when)
			if err != nil || table.Rows[0][0] != c.want {
				t.Errorf("got %q and the error %v, want %q", table.Rows, err, c.want)
			}
		})
	}
}

func TestSortOrderOfValues(t *testing.T) {
	for _, c := range []struct {
		fact, column string
		member       string
		values       string // a JSON list, in input order
		up, down     []int
	}{
		{"numbers", "revision", "revision", `[10, 9, 100]`, []int{1, 0, 2}, []int{2, 0, 1}},
		{"texts", "client_id", "client_id", `["b", "a", "C"]`, []int{2, 1, 0}, []int{0, 1, 2}},
		{"durations", "access_token_ttl", "access_token_ttl", `["1h", "5m", "90m"]`, []int{1, 0, 2}, []int{2, 0, 1}},
		{"moments, also within a second", "created_at", "created_at", `["2026-01-01T00:00:00.5Z", "2026-01-01T00:00:00Z"]`, []int{1, 0}, []int{0, 1}},
		{"the youngest has the lowest age", "AGE", "created_at", `["2026-01-01T00:00:00Z", "2026-01-02T00:00:00Z"]`, []int{1, 0}, []int{0, 1}},
		{"lists by their length", "scopes", "scopes", `[["z"], [], ["a", "b"]]`, []int{1, 0, 2}, []int{2, 0, 1}},
		{"switches", "enabled", "enabled", `[true, false]`, []int{1, 0}, []int{0, 1}},
		{"nothing comes last in both directions", "created_at", "created_at", `[null, "2026-01-02T00:00:00Z", "2026-01-01T00:00:00Z"]`, []int{2, 1, 0}, []int{1, 2, 0}},
		{"equal ones stay as they are", "client_name", "client_name", `["b", "a", "b", "a"]`, []int{1, 3, 0, 2}, []int{0, 2, 1, 3}},
		{"what a column makes of a value", "upper", "client_id", `["b", "A"]`, []int{1, 0}, []int{0, 1}},
	} {
		t.Run(c.fact, func(t *testing.T) {
			var values, docs []json.RawMessage
			if err := json.Unmarshal([]byte(c.values), &values); err != nil {
				t.Fatal(err)
			}
			for _, v := range values {
				docs = append(docs, json.RawMessage(`{"`+c.member+`":`+string(v)+`}`))
			}

			by, _ := layout.Find(c.column)
			up, err := Order(docs, by, false)
			if err != nil || !slices.Equal(up, c.up) {
				t.Errorf("ascending: got %v and the error %v, want %v", up, err, c.up)
			}
			down, err := Order(docs, by, true)
			if err != nil || !slices.Equal(down, c.down) {
				t.Errorf("descending: got %v and the error %v, want %v", down, err, c.down)
			}
		})
	}
}

func TestDefaultColumns(t *testing.T) {
	titles := func(shown Tables) (all []string) {
		for _, c := range layout.Default(shown) {
			all = append(all, c.Title)
		}
		return all
	}

	if got, want := titles(Plain), []string{"ID", "SCOPES>", "AGE>"}; !slices.Equal(got, want) {
		t.Errorf("plain: got %q, want %q", got, want)
	}
	if got, want := titles(Wide), []string{"ID", "SCOPES>", "VERIFY UNTIL"}; !slices.Equal(got, want) {
		t.Errorf("wide: got %q, want %q", got, want)
	}
}

func TestLongTableKeepsTheOrder(t *testing.T) {
	var docs []json.RawMessage
	var want []string
	for i := range 600 {
		docs, want = append(docs, fmt.Appendf(nil, `{"client_id":"%d"}`, i)), append(want, fmt.Sprint(i))
	}
	docs, want = append(docs, []byte(`{}`)), append(want, "") // must not show the previous row's field
	table, err := Table(layout.Columns[:1], docs, nil)
	if got := slices.Concat(table.Rows...); err != nil || !slices.Equal(got, want) {
		t.Errorf("Table = %q, %v; want %q", got, err, want)
	}
}
