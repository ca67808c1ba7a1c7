package importing

import (
	"cmp"
	"embed"
	"path"
	"slices"
	"strings"
	"sync"
)

//go:embed tables/*.md
var pages embed.FS

// format is a row of tables/README.md, with the tables of its page.
type format struct {
	name, title      string
	places, fullPage []string // where a configuration has its clients; the sizes of a full page
	scopes, allPages string   // the place of scopes; the command that gets all clients
	emptyIsMissing   bool

	around, client, scope *table
}

// table is what a page says of the fields of a client, of a scope, or around the clients.
type table struct {
	rows          []row
	known, within map[string]bool // fields, and the objects that they are in, by plainName

	// For recognizing a server: by plainName a field weighs 10 and an id 20, and one that is spelled the same 1 more.
	weight, spelled map[string]int
}

// row says what becomes of a field. docs/moving-in.md explains the cells.
type row struct {
	fields  []string // its path in the export; several: its names in other versions
	missing []source // what the server does without it: the first one whose conditions are met

	verb    string            // "" carries the value; else nothing or refused
	codes   []string          // members of the document here; of nothing and refused: values that change nothing
	values  map[string]string // what the members get, by the value of the field; "on": if it says something
	without []string          // patterns of items that the members do not keep
	when    []condition       // else the row does not count
	text    string            // for the report, if there is no place for the field

	star, isSwitch, isLifetime, minor, decide bool
}

// decide begins the text of a loss that makes logins weaker or longer.
const decide = "**Decide:** "

// source is a value, or the field that has it.
type source struct {
	value, field string
	when         []condition
}

// condition is what another field has to say: one of the values, or that it is on.
type condition struct {
	not    bool
	field  string
	values []string
}

var formats = sync.OnceValue(func() (all []*format) {
	for _, cells := range readPage("README")["Servers"] {
		of := func(column int) string { return strings.Trim(cells[column], "`") }
		f := &format{name: of(0), title: of(1), places: codes(cells[2]), scopes: of(3), emptyIsMissing: of(4) == "missing",
			fullPage: codes(cells[5]), allPages: of(6)}
		page := readPage(f.name)
		f.around, f.scope = newTable(page["Around the clients"]), newTable(page["Each scope"])
		f.client = newTable(page[f.title], page["Each client"], page["Further registered members"], page["Kubernetes resources"])
		all = append(all, f)
	}
	return all
})

// readPage returns the cells of a page's tables, by their headings. Each row begins with a backtick.
func readPage(name string) map[string][][]string {
	text, _ := pages.ReadFile("tables/" + name + ".md") // TestTables misses a page that is not there
	sections := map[string][][]string{}
	heading := ""
	for line := range strings.Lines(string(text)) {
		if title, is := strings.CutPrefix(line, "## "); is {
			heading = strings.TrimSpace(title)
		}
		if strings.HasPrefix(line, "| `") {
			cells := strings.Split(line, "|")[1:]
			for i := range cells {
				cells[i] = strings.TrimSpace(cells[i])
			}
			sections[heading] = append(sections[heading], cells)
		}
	}
	return sections
}

func newTable(sections ...[][]string) *table {
	t := &table{known: map[string]bool{}, within: map[string]bool{}, weight: map[string]int{}, spelled: map[string]int{}}
	for _, cells := range slices.Concat(sections...) {
		r := readRow(cells)
		t.rows = append(t.rows, r)
		for _, field := range r.fields {
			t.known[plainName(field)] = true
			for at := strings.LastIndexByte(field, '.'); at > 0; at = strings.LastIndexByte(field, '.') {
				field = field[:at]
				t.within[plainName(field)] = true
			}
			t.spelled[field] = 1
			t.weight[plainName(field)] = max(t.weight[plainName(field)], 10+10*strings.Count(cells[2], "`client_id`"))
		}
	}
	return t
}

// codes returns what stands in backticks.
func codes(cell string) (all []string) {
	for i, part := range strings.Split(cell, "`") {
		if i%2 == 1 {
			all = append(all, part)
		}
	}
	return all
}

// cutConditions cuts off what follows ", if ".
func cutConditions(cell string) (before string, all []condition) {
	parts := strings.Split(cell, ", if ")
	for _, part := range parts[1:] {
		if found := codes(part); len(found) > 0 { // else it is for people
			all = append(all, condition{strings.HasPrefix(part, "not "), found[0], found[1:]})
		}
	}
	return parts[0], all
}

// readRow reads the cells Field, When missing, Here and What to know.
func readRow(cells []string) row {
	r := row{fields: codes(cells[0]), values: map[string]string{}}
	r.text, r.decide = strings.CutPrefix(cells[3], decide)
	r.text, r.minor = strings.CutPrefix(r.text, "Minor: ")
	r.isSwitch = !r.minor && (strings.HasPrefix(cells[1], "`true`") || strings.HasPrefix(cells[1], "`false`"))
	for part := range strings.SplitSeq(cells[1], ", else ") {
		switch value, when := cutConditions(part); { // other words are for people
		case strings.HasPrefix(value, "`"):
			r.missing = append(r.missing, source{value: codes(value)[0], when: when})
		case strings.HasPrefix(value, "as `"):
			r.missing = append(r.missing, source{field: codes(value)[0], when: when})
		}
	}

	here, star := strings.CutSuffix(cells[2], " *")
	here, r.when = cutConditions(here)
	here, without, _ := strings.Cut(here, ", without ")
	here, values, _ := strings.Cut(here, ": ")
	r.verb, r.codes, r.without, r.star = here[:strings.IndexAny(here+",", "`,")], codes(here), codes(without), star
	for part := range strings.SplitSeq(values, ", ") {
		if pair := append([]string{"on"}, codes(part)...); len(pair) > 1 {
			r.values[strings.ToLower(pair[len(pair)-2])] = pair[len(pair)-1]
		}
	}
	r.isLifetime = !r.star && values == "" && strings.HasSuffix(here, "_ttl`")
	return r
}

// matches reports whether a word is one of the patterns, in which * stands for any text without a slash.
func matches(patterns []string, word string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		is, _ := path.Match(pattern, word)
		return is
	})
}

// knows reports whether there is a row for a field, for an object that it is in, or for one of its own members.
func (t *table) knows(name string) bool {
	for at := len(name); at > 0; at = strings.LastIndexByte(name[:at], '.') {
		if t.known[name[:at]] {
			return true
		}
	}
	return t.within[name]
}

// changesNothing reports whether a value is none that matters, or one of those that the row excepts.
func (r *row) changesNothing(value any) bool {
	if list, isList := value.([]any); isList {
		return !slices.ContainsFunc(list, func(item any) bool { return !r.changesNothing(item) })
	}
	return !isOn(value) && !slices.Contains(r.codes, "true") || slices.Contains(r.codes, textOf(value))
}

// valueFor returns what the members get for the value of the field, nil if nothing.
func (r *row) valueFor(value any) any {
	if r.values["on"] != "" && !isOn(value) {
		return nil
	}
	if text := cmp.Or(r.values["on"], r.values[strings.ToLower(textOf(value))], r.values["*"]); text != "" {
		return text
	}
	return value
}
