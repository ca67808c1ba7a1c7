package output

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"
)

// Pair is the key and the value of one line of key-value output.
type Pair [2]any

// Aligned formats key-value lines with the values aligned. An empty value is shown as "-". columns is
// the terminal width at which values are wrapped, or 0 for no wrapping.
func Aligned(lines []Pair, columns int) string {
	width := 0
	for _, l := range lines {
		width = max(width, len([]rune(fmt.Sprint(l[0]))))
	}

	var b bytes.Buffer
	for _, l := range lines {
		value := Clean(fmt.Sprint(l[1]))
		if value == "" {
			value = "-"
		}
		key := Clean(fmt.Sprint(l[0]))
		at := width + len(Gap)
		if columns > 0 { // shift the value left if a long word would not fit
			at = max(min(at, columns-longestWord(value)), utf8.RuneCountInString(key)+len(Gap))
		}
		lines := []string{value}
		if columns > at {
			lines = wrapWords(strings.Split(value, " "), columns-at, 0)
		}
		fmt.Fprintf(&b, "%-*s%s\n", at, key, strings.Join(lines, "\n"+strings.Repeat(" ", at)))
	}

	return b.String()
}

// Fields is like [Aligned], but for a terminal: keys are bold, states are colored, and all values
// start in the same column. A value with a word that does not fit there goes below its key instead,
// and so does the value of a key that takes more than half of the line.
// Lines with an empty key continue the list above them, and move with it.
func (u Painter) Fields(lines []Pair, columns int) string {
	type field struct {
		key    string
		values []string
	}
	var fields []field
	at := 0
	for _, l := range lines {
		key := Clean(fmt.Sprint(l[0]))
		if key != "" || len(fields) == 0 {
			fields = append(fields, field{key: key})
		}
		last := &fields[len(fields)-1]
		last.values = append(last.values, cmp.Or(Clean(fmt.Sprint(l[1])), "-"))
		if end := width(key) + len(Gap); columns == 0 || end <= columns/2 {
			at = max(at, end)
		}
	}

	var b strings.Builder
	for _, f := range fields {
		tooWide := columns > 0 && slices.ContainsFunc(f.values, func(v string) bool { return at+longestWord(v) > columns })
		b.WriteString(u.Title(f.key))
		indent, used := at, width(f.key)
		if tooWide || at == 0 {
			indent = continuationIndent
		}
		if tooWide || used+len(Gap) > at {
			b.WriteByte('\n')
			used = 0
		}
		for _, value := range f.values {
			wrapped := []string{u.Value(f.key, value)}
			if columns > 0 {
				wrapped = wrapWords(joinAges(strings.Split(wrapped[0], " ")), columns-indent, 0)
			}
			for _, line := range wrapped {
				b.WriteString(strings.Repeat(" ", indent-used) + line + "\n")
				used = 0
			}
		}
	}
	return b.String()
}
