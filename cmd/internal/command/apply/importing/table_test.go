package importing

import (
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/internal/fields"
	"github.com/cpctl/cpctl/pkg/store"
)

// Each row of a table can be followed.
func TestTables(t *testing.T) {
	code := ""
	files, _ := filepath.Glob("*.go")
	for _, file := range append(files, "tables/README.md") {
		if strings.HasSuffix(file, "_test.go") {
			continue
		}
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		code += string(text)
	}

	used := map[string]bool{}  // rules
	asked := map[string]bool{} // fields on which rows depend
	for _, f := range formats() {
		for _, r := range slices.Concat(f.around.rows, f.client.rows, f.scope.rows) {
			for _, m := range r.missing {
				asked[m.field] = true
				r.when = append(r.when, m.when...)
			}
			for _, c := range r.when {
				asked[c.field] = true
			}
		}
		if len(f.client.rows) == 0 {
			t.Errorf("%s has no table of clients", f.title)
		}
		for kind, table := range map[string]*table{"tenant": f.around, "client": f.client, "scope": f.scope} {
			for _, r := range table.rows {
				where := f.title + " " + kind + " " + r.fields[0]
				for _, c := range r.when {
					if !table.known[plainName(c.field)] && !f.around.known[plainName(c.field)] {
						t.Errorf("%s: there is no row for %s, on which it depends", where, c.field)
					}
					for _, pattern := range slices.Concat(c.values, r.without) {
						if _, err := path.Match(pattern, ""); err != nil {
							t.Errorf("%s: %s: %v", where, pattern, err)
						}
					}
				}
				used[r.fields[0]] = used[r.fields[0]] || r.star
				lost := r.verb == "nothing" || r.verb == "refused"
				switch {
				case r.star:
					if rules[r.fields[0]] == nil && !asked[r.fields[0]] && !isIn(code, r.fields[0]) {
						t.Errorf("%s: no code looks at it", where)
					}
					continue
				case lost && r.text == "":
					t.Errorf("%s: the report has nothing to say of the loss", where)
				case lost && len(r.text) > 140:
					t.Errorf("%s: %d characters are too long for the report", where, len(r.text))
				case !lost && len(r.codes) == 0:
					t.Errorf("%s: the cell Here cannot be read", where)
				}
				for _, member := range r.codes {
					p, known := fields.Lookup(kind, member)
					if !lost && member != "client_secret" && !known {
						t.Errorf("%s: a %s has no %s", where, kind, member)
					}
					isRead := r.isSwitch || len(r.values) > 0 || len(r.missing) == 1 && r.missing[0].field != ""
					if !lost && p.Type == store.TypeBoolean && !isRead {
						t.Errorf("%s: without a default of true or false any text would turn %s on", where, member)
					}
				}
			}
		}
	}
	for field := range rules {
		if !used[field] {
			t.Errorf("the rule of %s has no row", field)
		}
	}
}

// isIn reports whether code names a field, maybe without the first part of its name.
func isIn(code, field string) bool {
	for !strings.Contains(code, field) && !strings.Contains(code, `"`+field+`"`) {
		_, rest, found := strings.Cut(field, ".")
		if !found {
			_, rest, found = strings.Cut(field, "_")
		}
		if !found || len(rest) < 6 {
			return false
		}
		field = rest
	}
	return true
}

// What the export leaves out is what its server makes of it: the same as if it were written down.
func TestAMissingFieldIsTheDefaultOfItsServer(t *testing.T) {
	for _, f := range formats() {
		for _, r := range f.client.rows {
			if len(r.missing) != 1 || r.missing[0].when != nil || r.missing[0].value == "" || strings.HasPrefix(r.text, "Not a field") {
				continue
			}
			client := smallClient(f)
			without := string(clientOf(t, f, client).Manifest)
			put(client, r.fields[0], r.missing[0].value)
			if with := string(clientOf(t, f, client).Manifest); with != without {
				t.Errorf("%s: without %s it is\n%s, and with %s\n%s", f.title, r.fields[0], without, r.missing[0].value, with)
			}
		}
	}
}

// A switch that is neither on nor off never gives a client a right, and never takes a check away.
func TestASwitchThatCannotBeReadRefusesItsClient(t *testing.T) {
	for _, f := range formats() {
		for _, r := range f.client.rows {
			if !r.isSwitch {
				continue
			}
			client := smallClient(f)
			put(client, r.fields[0], "${SWITCH}")
			if o := clientOf(t, f, client); !strings.Contains(o.Refused, r.fields[0]+` is "${SWITCH}"`) {
				t.Errorf("%s: %s is refused with %q: %s", f.title, r.fields[0], o.Refused, o.Manifest)
			}
		}
	}
}

// smallClient returns a client of a server with an id and a redirect URI.
func smallClient(f *format) map[string]any {
	client := map[string]any{}
	for _, r := range f.client.rows {
		switch {
		case slices.Equal(r.codes, []string{"client_id"}):
			client[r.fields[0]] = "app"
		case slices.Equal(r.codes, []string{"redirect_uris"}):
			client[r.fields[0]] = []any{"https://app.example/cb"}
		}
	}
	return client
}

// put gives a field a value, in the object that it is in.
func put(object map[string]any, path, value string) {
	name, rest, isBelow := strings.Cut(path, ".")
	if !isBelow {
		object[name] = value
		return
	}
	if _, there := object[name]; !there {
		object[name] = map[string]any{}
	}
	object[name].(map[string]any)[rest] = value
}

func clientOf(t *testing.T, f *format, client map[string]any) *Object {
	t.Helper()
	r := &Result{named: map[string]*Object{}, now: now}
	if err := r.addExport(&export{format: f, clients: []any{client}}, "acme"); err != nil {
		t.Fatal(err)
	}
	o := r.Objects[slices.IndexFunc(r.Objects, func(o *Object) bool { return o.Ref.Kind == "client" })]
	o.write()
	return o
}
