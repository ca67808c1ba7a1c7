package explain

import (
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/internal/fields"
)

func TestExplanationsFitTheirWidth(t *testing.T) {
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
