package output

import (
	"strings"
	"testing"
)

func TestTableFitsTheTerminalWidth(t *testing.T) {
	findings := Table{Titles: []string{"OBJECT", "WHAT TO DO"}, Rows: [][]string{
		{"client/acme/web", "use https, or an address on the loopback interface"}, {"tenant/acme", "make keys with: cpctl key rotate -t acme"}}}
	keys := Table{Titles: []string{"KID", "AGE>", "STATE"}, Minor: []string{"AGE"}, Rows: [][]string{{"vTVHq0bTzXq0Zc0tq6zqkR", "3h", "active"}}}
	clients := Table{Titles: []string{"ID", "SCOPES>", "LABELS", "CREATED", "UPDATED"}, Rows: [][]string{
		{"0192f2c8-7b1e-7c55", "1", "", "2026-02-10T21:00:00Z", "2026-02-11T21:00:00Z"}, {"web", "2", "a=b", "2026-02-10T21:00:00Z", ""}}}
	settings := Table{Titles: []string{"SETTING", "FROM"}, Rows: [][]string{{"data-dir", "environment CPCTL_DATA_DIR"}}}
	contexts := Table{Titles: []string{"", "NAME", "SERVERS"}, Rows: [][]string{{"*", "production", "10.0.0.1:7700"}}}
	tenants := Table{
		Titles: []string{"SLUG", "STATE", "ISSUER", "AGE>"},
		Minor:  []string{"AGE", "ISSUER"},
		Rows:   [][]string{{"acme", "active", "https://id.acme.example", "3h"}},
	}
	trusts := Table{
		Titles: []string{"NAME", "CLAIMS"},
		Minor:  []string{"CLAIMS"},
		Rows:   [][]string{{"ci", "project_id=456789, ref=main, ref_type=branch"}},
	}
	wide := func(t Table) Table {
		t.Blocks = true
		return t
	}

	for _, tt := range []struct {
		fact    string
		table   Table
		columns int
		want    string
	}{
		{"any width", findings, 0, `
OBJECT            WHAT TO DO
client/acme/web   use https, or an address on the loopback interface
tenant/acme       make keys with: cpctl key rotate -t acme
`},
		{"wide characters", Table{Titles: []string{"NAME", "AGE>"}, Rows: [][]string{{"日本語", "3h"}, {"Müller", "15m"}}}, 0, `
NAME     AGE
日本語    3h
Müller   15m
`},
		{"texts are wrapped, and a command stays whole", findings, 50, `
OBJECT            WHAT TO DO
client/acme/web   use https, or an address on the
                  loopback interface
tenant/acme       make keys with:
                  cpctl key rotate -t acme
`},
		{"narrow texts are better than blocks", wide(settings), 30, `
SETTING    FROM
data-dir   environment
           CPCTL_DATA_DIR
`},
		{"a minor column is left out", keys, 32, `
KID                      STATE
vTVHq0bTzXq0Zc0tq6zqkR   active
`},
		{"a narrow column returns if a wide one has made room", tenants, 30, `
SLUG   STATE    AGE
acme   active    3h
`},
		{"a minor column is dropped rather than wrapped", trusts, 40, `
NAME
ci
`},
		{"a long row continues on the next line", contexts, 24, `
    NAME         SERVERS
*   production
    10.0.0.1:7700
`},
		{"a wide table that cannot fit becomes blocks", wide(clients), 60, `
ID        0192f2c8-7b1e-7c55
SCOPES    1
LABELS    -
CREATED   2026-02-10T21:00:00Z
UPDATED   2026-02-11T21:00:00Z

ID        web
SCOPES    2
LABELS    a=b
CREATED   2026-02-10T21:00:00Z
UPDATED   -
`},
		{"a block has the minor columns too", wide(keys), 30, `
KID     vTVHq0bTzXq0Zc0tq6zqkR
AGE     3h
STATE   active
`},
		{"a mark stays with its name", wide(contexts), 24, `
NAME      * production
SERVERS   10.0.0.1:7700
`},
	} {
		var b strings.Builder
		if err := tt.table.Write(&b, true, tt.columns); err != nil || "\n"+b.String() != tt.want {
			t.Errorf("%s: %v\n%s\nwant%s", tt.fact, err, b.String(), tt.want)
		}
	}
}

func TestLongValueIsShiftedLeftToFitTheWidth(t *testing.T) {
	got := Aligned([]Pair{{"uid", "01a29ffa-fbd4-7e9d"}, {"a_name_of_some_length", "one two three"}}, 32)
	want := `
uid           01a29ffa-fbd4-7e9d
a_name_of_some_length   one two
                        three
`
	if "\n"+got != want {
		t.Errorf("got\n%s\nwant%s", got, want)
	}
}

func TestFieldsKeepARelativeTimeOnOneLine(t *testing.T) {
	got := Painter{}.Fields([]Pair{{"s", "id=s1 created_at=3h ago"}, {"", "id=s2 expires_at=in 5d"}}, 24)
	const want = "s   id=s1\n    created_at=3h ago\n    id=s2\n    expires_at=in 5d\n"
	if got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}
