package output

import (
	"bytes"
	"fmt"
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
