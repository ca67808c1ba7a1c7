package explain

import (
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/internal/state/fields"
)

func TestExplanationsFitTheOutputWidth(t *testing.T) {
	for _, width := range []int{80, 60} {
		view := View{Paint: output.NewPainter(false), Width: width}
		pages := map[string]string{"all kinds": view.Kinds()}
		for _, k := range fields.Kinds() {
			pages[k.Name] = view.Kind(k)
			for _, f := range fields.Of(k.Name) {
				pages[f.Name()] = view.Field(f, nil)
			}
		}

		for name, page := range pages {
			for line := range strings.Lines(page) {
				line = strings.TrimSuffix(line, "\n")
				if n := utf8.RuneCountInString(line); n > width && strings.Contains(strings.TrimSpace(line), " ") {
					t.Errorf("%s: a line of %d characters, and %d are there: %s", name, n, width, line)
				}
				if strings.TrimRight(line, " ") != line {
					t.Errorf("%s: a line ends in a space: %q", name, line)
				}
			}
		}
	}
}

func TestExplainShowsFieldGroups(t *testing.T) {
	f, _ := fields.Lookup("client", "dpop_bound_access_tokens")
	if text := (View{Width: 80}).Field(f, nil); !strings.Contains(text, "rejected. The provider") {
		t.Errorf("the explanation has no group:\n%s", text)
	}
	if got := (Flags{}).Items([]fields.Field{f})[0].Group; got != fields.Rejected {
		t.Errorf("the group in JSON is %q", got)
	}
	page := Flags{}.Page()
	for _, g := range fields.Groups() {
		if !strings.Contains(page, "| "+g.Name+" | "+g.Meaning+" | `"+g.Fields[0]) {
			t.Errorf("the page lacks the group %q", g.Name)
		}
	}
}

func TestListsOfObjectsAreEditedByItem(t *testing.T) {
	for path, want := range map[string]string{
		"resources": "--add resources=JSON, --remove resources=JSON", "resources.uri": "", "server_metadata": "--set server_metadata.KEY=VALUE",
	} {
		f, _ := fields.Lookup("tenant", path)
		if got := (Flags{}).commandLine(f); got != want {
			t.Errorf("%s: got %q, want %q", path, got, want)
		}
	}
	if words, _ := CompletePath("tenant", "resou", true); len(words) != 1 || !strings.HasPrefix(words[0], "resources=") {
		t.Errorf("--add completes to %q", words)
	}
}
