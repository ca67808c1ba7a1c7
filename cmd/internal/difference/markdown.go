package difference

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/plan"
)

// GitHub takes comments of less than 65,536 characters. Some are left for what others put around it.
const (
	maxComment = 60_000 // bytes
	maxRefusal = 8_000
)

// Markdown returns a difference for the comment of a pull request. refusal is why apply refuses it,
// "" if it does not. a is nil if there is no difference, because the manifests have faults.
//
// Texts of users stand in blocks of code alone, whose fences are longer than any in the texts.
func Markdown(a *cluster.Applied, refusal string) string {
	var b strings.Builder
	heading := "Apply is refused"
	if a != nil {
		heading, _, _ = strings.Cut(Summary(a), " (")
	}
	fmt.Fprintf(&b, "### %s\n", strings.ToUpper(heading[:1])+heading[1:])

	if refusal != "" {
		if a != nil {
			b.WriteString("\nApply is refused:\n")
		}
		if len(refusal) > maxRefusal {
			refusal = strings.ToValidUTF8(refusal[:maxRefusal], "") + " ...\n"
		}
		writeFenced(&b, "text", refusal)
	}
	if a == nil {
		return b.String()
	}

	for _, note := range a.LevelNotes(a.DryRun) {
		fmt.Fprintf(&b, "\nNote: %s\n", note)
	}
	if len(a.Objects) > 0 {
		text, shown := diffLines(a.Objects, maxComment-b.Len())
		writeFenced(&b, "diff", text)
		if missing := len(a.Objects) - shown; missing > 0 {
			fmt.Fprintf(&b, "\nThere is no room here for %s of %d. All of them: `cpctl diff`\n", output.Plural(missing, "object"), len(a.Objects))
		}
	}
	if !a.Changes() && a.LeftTotal > 0 {
		writeFenced(&b, "text", left(a)+"\n")
	}
	return b.String()
}

// writeFenced writes a block of code. text ends with a line break.
func writeFenced(b *strings.Builder, language, text string) {
	fence := "```"
	for strings.Contains(text, fence) {
		fence += "`"
	}
	fmt.Fprintf(b, "\n%s%s\n%s%s\n", fence, language, text, fence)
}

// diffLines returns the objects that fit, each line with its sign in front, by which it gets its
// colour. If not even the first object fits, there is a part of it.
func diffLines(objects []plan.Object, most int) (text string, shown int) {
	var b strings.Builder
	for i := range objects {
		var object bytes.Buffer
		writeObject(&object, output.Painter{}, &objects[i])
		before := b.Len()
		for line := range strings.Lines(object.String()) {
			line = signFirst(line)
			if b.Len()+len(line) <= most {
				b.WriteString(line)
				continue
			}
			if i > 0 {
				return b.String()[:before], i
			}
			return b.String(), 0
		}
	}
	return b.String(), len(objects)
}

// signFirst brings the sign of a line to its beginning. Without one it is a field of a new object.
func signFirst(line string) string {
	text := strings.TrimLeft(line, " ")
	indent := line[:len(line)-len(text)]
	for sign, shown := range map[string]string{"+ ": "+ ", "- ": "- ", "~ ": "! ", "= ": "  "} {
		if rest, found := strings.CutPrefix(text, sign); found {
			return shown + indent + rest
		}
	}
	return "+ " + indent + text
}
