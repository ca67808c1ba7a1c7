package output

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/cpctl/cpctl/internal/base/credential"
)

// Wrap breaks text between words into lines of at most width characters. Longer words and suggested
// commands are never split.
func Wrap(text string, width int) []string { return wrapWords(strings.Fields(text), width, 0) }

// Indented is like [Wrap], but preserves spaces and indents continuation lines. columns is the
// terminal width, or 0 for no limit.
func Indented(line string, columns, indent int) string {
	if columns == 0 || width(line) <= columns {
		return line
	}
	return strings.Join(wrapWords(strings.Split(line, " "), columns, indent), "\n"+strings.Repeat(" ", indent))
}

// Paragraphs wraps each paragraph of text. Indented paragraphs are tables or commands, so they keep
// their line breaks. If such a line is too long, it continues under the start of its last column.
func Paragraphs(text string, width int) string {
	text = strings.Trim(text, "\n")
	if width == 0 {
		return text
	}

	paragraphs := strings.Split(text, "\n\n")
	for i, p := range paragraphs {
		if !strings.HasPrefix(p, " ") {
			paragraphs[i] = strings.Join(Wrap(p, width), "\n")
			continue
		}

		lines := strings.Split(p, "\n")
		for j, line := range lines {
			column := strings.LastIndex(strings.TrimRight(line, " "), "  ") + len("  ")
			lines[j] = Indented(line, width, column)
		}
		paragraphs[i] = strings.Join(lines, "\n")
	}
	return strings.Join(paragraphs, "\n\n")
}

// Wrapper is a writer that wraps long lines and preserves their indentation. Each write must
// consist of whole lines.
type Wrapper struct {
	To      io.Writer
	Columns int // terminal width; 0 means no limit
}

func (w Wrapper) Write(p []byte) (int, error) {
	if w.Columns == 0 {
		return w.To.Write(p)
	}

	var b strings.Builder
	for line := range strings.Lines(string(p)) {
		text := strings.TrimLeft(line, " ")
		b.WriteString(Indented(strings.TrimSuffix(line, "\n"), w.Columns, len(line)-len(text)+len("+ ")) + "\n")
	}
	if _, err := io.WriteString(w.To, b.String()); err != nil {
		return 0, err
	}
	return len(p), nil
}

// wrapWords joins words into lines. Lines after the first are shorter by indent.
func wrapWords(words []string, columns, indent int) []string {
	var lines []string
	line, begun := "", false
	for _, word := range joinCommands(words) {
		if begun && width(line)+1+width(word) > columns {
			lines = append(lines, line)
			line, begun = "", false
		}
		if len(lines) == 1 && !begun {
			columns -= indent
		}
		if begun {
			line += " "
		}
		line += word
		begun = true
	}
	if begun {
		lines = append(lines, line)
	}
	return lines
}

// joinCommands merges each suggested command into a single word, so that it stays on one line and
// can be copied. It recognizes commands in quotes and after a colon, as in "see: cpctl cluster
// status; or wait".
func joinCommands(words []string) []string {
	for i := range words {
		length := 0
		switch {
		case words[i] == `"cpctl`:
			length = 1 + slices.IndexFunc(words[i:], func(word string) bool { return strings.LastIndex(word, `"`) > 0 })
		case words[i] == "cpctl" && i > 0 && strings.HasSuffix(words[i-1], ":"):
			length = commandLength(words[i:])
		}
		if length == 0 {
			continue
		}

		joined := append(slices.Clone(words[:i]), strings.Join(words[i:i+length], " "))
		return append(joined, joinCommands(words[i+length:])...)
	}
	return words
}

// joinAges merges the two words of a relative time, as in "3h ago" or "expires_at=in 5d".
func joinAges(words []string) (joined []string) {
	for i, word := range words {
		if i > 0 && (word == "ago" || strings.HasSuffix(words[i-1], "=in")) {
			joined[len(joined)-1] += " " + word
		} else {
			joined = append(joined, word)
		}
	}
	return joined
}

// commandLength returns the number of words in the command at the start of words. The command ends
// at unquoted punctuation or at the end of the text.
func commandLength(words []string) int {
	quotes := 0
	for i, word := range words {
		quotes += strings.Count(word, "'")
		if quotes%2 == 0 && len(word) > 1 && strings.ContainsRune(";,).", rune(word[len(word)-1])) {
			return i + 1
		}
	}
	return len(words)
}

// longestWord returns the width of the longest word.
func longestWord(line string) int {
	longest := 0
	for _, word := range joinCommands(strings.Split(line, " ")) {
		longest = max(longest, width(word))
	}
	return longest
}

// Columns is like [Aligned], but the key column has a fixed width, given by the parameter room, and
// values are wrapped to width. A longer key gets its own line. The function paint colors the keys and
// may be nil.
func Columns(lines []Pair, room, width int, paint func(string) string) string {
	if paint == nil {
		paint = func(s string) string { return s }
	}

	var b strings.Builder
	for _, l := range lines {
		key, value := Clean(l[0].(string)), Clean(l[1].(string))
		b.WriteString(paint(key))
		gap := room - utf8.RuneCountInString(key)
		if gap < 0 {
			b.WriteByte('\n')
			gap = room
		}

		for i, text := range Wrap(value, max(20, width-room-len(Gap))) {
			if i > 0 {
				gap = room
			}
			b.WriteString(strings.Repeat(" ", gap) + Gap + text + "\n")
		}
	}
	return b.String()
}

// Truncate shortens text to at most the given display width, and marks the cut with an ellipsis.
func Truncate(text string, most int) string {
	if width(text) <= most {
		return text
	}
	for i, r := range text {
		if width(text[:i]+string(r)) >= most {
			return strings.TrimRight(text[:i], " ") + "…"
		}
	}
	return text
}

// FoldCommand wraps a long command line with shell continuations, breaking before a flag or a pipe.
func FoldCommand(line string, width int) string {
	const end, indent = ` \`, "      "
	if width == 0 || len(line) <= width {
		return line
	}

	quotes := 0
	at := 0 // last break point that leaves room for the backslash
	for i := range len(line) - 1 {
		switch {
		case line[i] == '\'' || line[i] == '"':
			quotes++
		case i+len(end) > width && at > 0:
			return line[:at] + end + "\n" + FoldCommand(indent+line[at+1:], width)
		case line[i] == ' ' && (line[i+1] == '-' || line[i+1] == '|') && quotes%2 == 0 && strings.TrimSpace(line[:i]) != "":
			at = i
		}
	}
	if at == 0 {
		return line
	}
	return line[:at] + end + "\n" + FoldCommand(indent+line[at+1:], width)
}

// WriteLine writes an indented line of a message, with credentials hidden. If the line exceeds width, it is
// wrapped and the continuation lines are indented by two more spaces.
func WriteLine(w io.Writer, width, indent int, text string) {
	text = strings.Repeat(" ", indent) + ShortenTimes(Clean(credential.Hide(text)))
	fmt.Fprintln(w, Indented(text, width, indent+2))
}
