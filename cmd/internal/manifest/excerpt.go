package manifest

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/cpctl/cpctl/cmd/internal/output"
)

// excerptWidth is the maximum number of characters shown from a source line, chosen to fit a
// terminal. In a JSON Lines file, a line can have thousands of characters.
const excerptWidth = 68

// maxExcerptLine is the longest line, in bytes, that is searched for secrets to hide. Errors
// in or just after a longer line have a position but no excerpt.
const maxExcerptLine = 128 << 10

// secretLines is the number of preceding lines searched for the start of a multiline secret.
const secretLines = 200

// excerpt returns the source line at a position, with a caret under the column. It shows the line
// only as far as it is known to be public.
func (s *source) excerpt(at position) string {
	lines := s.allLines()
	if at.line < 1 || at.line > len(lines) {
		return ""
	}

	// 1. Cut off the text that may be secret, which depends on the earlier lines.
	lines = lines[max(0, at.line-secretLines-1):at.line]
	if slices.ContainsFunc(lines, func(line string) bool { return len(line) > maxExcerptLine }) {
		return ""
	}
	scanner := publicScanner{hiding: len(lines) < at.line, hidingIndent: math.MaxInt}
	line, column, length := "", at.column, 0
	for _, line = range lines {
		length = scanner.scan(line)
	}
	if secret := generatedForm().FindStringIndex(line); secret != nil {
		length = min(length, secret[0])
	}
	if strings.Trim(line[length:], punctuation) != "" {
		line, column = line[:length]+hidden, min(column, utf8.RuneCountInString(line[:length])+1)
	}

	// 2. Trim a long line to the part around the column.
	from := 0
	if column > excerptWidth {
		from = column - excerptWidth/2
	}
	runes := []rune(strings.ReplaceAll(line, "\t", " "))
	runes = runes[min(from, len(runes)):]
	if len(runes) > excerptWidth {
		runes = append(runes[:excerptWidth:excerptWidth], []rune("...")...)
	}

	var b strings.Builder
	fmt.Fprintf(&b, "> %2d | %s\n", at.line, output.Clean(string(runes)))
	fmt.Fprintf(&b, "  %*s%s^\n", len(fmt.Sprintf("%2d | ", at.line)), "", strings.Repeat(" ", max(0, column-from-1)))
	return b.String()
}
