package difference

import (
	"fmt"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/internal/state/drift"
	"github.com/cpctl/cpctl/pkg/store"
)

// hasDrift reports whether r, which may be nil, lists any drift.
func hasDrift(r *drift.Report) bool { return r != nil && r.Total > 0 }

// Drift formats a drift report. It returns "" if r is nil or has nothing to report. The function when
// formats the time of a change.
func Drift(u output.Painter, r *drift.Report, when func(store.Time) string) string {
	if r == nil {
		return ""
	}

	var b strings.Builder
	if hasDrift(r) {
		fmt.Fprintf(&b, "%s\n", u.Color(output.Yellow, "drift in "+output.Plural(r.Total, "object")+", which apply leaves alone:"))
	}
	for _, o := range r.Objects {
		name := output.Clean(o.Name)
		if o.Unmanaged {
			name += "  (no manifest, no owner)"
		}
		fmt.Fprintf(&b, "%s\n", u.Color(output.Yellow, "? "+name))
		for _, f := range o.Fields {
			line := output.Clean(f.Path) + ": " + valueOrNone(f.Value)
			if !isNone(f.Default) {
				line += "  (default: " + value(f.Default) + ")"
			}
			fmt.Fprintf(&b, "    %s\n", line)
		}
		fmt.Fprintf(&b, "    last changed by %s, %s\n", output.Clean(o.UpdatedBy), when(o.UpdatedAt))
	}
	if more := r.Total - len(r.Objects); more > 0 {
		fmt.Fprintf(&b, "and %s\n", output.Plural(more, "more object"))
	}

	var others []string
	if r.Registered > 0 {
		others = append(others, output.Plural(r.Registered, "self-registered client"))
	}
	if r.Ignored > 0 {
		others = append(others, output.Plural(r.Ignored, "object")+" with an ignored label")
	}
	if len(others) > 0 {
		fmt.Fprintf(&b, "not counted as drift: %s\n", strings.Join(others, ", "))
	}
	return b.String()
}

func valueOrNone(raw []byte) string {
	if isNone(raw) {
		return "null"
	}
	return value(raw)
}

// driftMarkdown appends the drift to a pull request comment, as far as it fits.
func driftMarkdown(b *strings.Builder, r *drift.Report) {
	const most = 3_000 // bytes; with maxComment, this stays below GitHub's limit
	text := Drift(output.Painter{}, r, store.Time.String)
	if len(text) > most {
		text = text[:strings.LastIndexByte(text[:most], '\n')+1] + "...\n"
	}
	if text != "" {
		writeFenced(b, "text", text)
	}
}
