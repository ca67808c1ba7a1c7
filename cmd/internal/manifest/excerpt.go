package manifest

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"unicode/utf8"

	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/internal/fields"
	"github.com/cpctl/cpctl/internal/lazy"
	"github.com/cpctl/cpctl/pkg/store"
)

// excerptWidth is how many characters of a line are shown: a terminal has room for them. A line of
// JSON Lines has thousands.
const excerptWidth = 68

// maxExcerptLine is the longest line, in bytes, that is searched for secrets to hide. Errors
// in or just after a longer line have a position but no excerpt.
const maxExcerptLine = 128 << 10

// excerpt shows the line of a place, with a caret below the column. What may be a secret is
// not shown.
func (s *source) excerpt(at place) string {
	lines := s.allLines()
	if at.line < 1 || at.line > len(lines) {
		return ""
	}

	// 1. The line without secrets. One may have begun some lines before.
	lines = lines[max(0, at.line-secretLines-1):at.line]
	if slices.ContainsFunc(lines, func(line string) bool { return len(line) > maxExcerptLine }) {
		return ""
	}
	line, column := hideSecrets(lines, at.column)

	// 2. The part of a long line around the column.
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

const (
	// hidden stands in the place of a secret.
	hidden = "[hidden]"

	// secretLines is how many lines before an excerpt a secret may have begun that continues
	// there.
	secretLines = 200
)

var (
	// nameAndValue is a name with its colon, in YAML or JSON, and the start of its value. JSON
	// may be in a string, with its quotes escaped.
	nameAndValue = lazy.Regexp(`(\\*["']?)([A-Za-z0-9_./-]+)\\*["']?[ \t]*:([ \t]*)`)

	// secretSource is what may stand in the place of a secret: it names one, and is none.
	secretSource = lazy.Regexp(`^[ \t]*\{?[ \t]*["']?(?:file|env|sealed)["']?[ \t]*:[ \t]*["']?[A-Za-z0-9_./-]*["']?[ \t]*(?:\}|$)`)

	// harmless is a value that can be no secret, or none.
	harmless = lazy.Regexp(`^(?:[-+0-9.]{1,12}|true|false|null)?[ \t]*(?:[\]},]|$)`)

	// userinfo is the user and the password in an address.
	userinfo = lazy.Regexp(`://[^/\s"'@]*:[^/\s"'@]*@`)
)

// publicNames are the fields of manifests whose values are no secrets. Any other may be one: a
// setting, a part of a key, or a secret whose name has a typing error.
var publicNames = sync.OnceValue(func() map[string]bool {
	names := map[string]bool{"scope": true}
	for _, kind := range []string{"tenant", "client", "scope"} {
		for _, f := range fields.Of(kind) {
			if !strings.Contains(f.Path, "secrets") { // also ended_secrets
				names[f.Last()] = !store.SecretKey(f.Last())
			}
		}
	}
	delete(names, "settings")
	delete(names, "jwks")
	return names
})

// freeNames are the fields whose members have names of the user's choice, and public values.
var freeNames = []string{"labels", "annotations", "localized"}

// hideSecrets returns the last line without the values that may be secrets, and where a column of
// it is. The lines before it tell what it belongs to.
func hideSecrets(lines []string, column int) (shown string, at int) {
	quote := byte(0) // of a secret that continues in the next line
	below := -1      // the column of a name whose value may continue in the lines below
	missing := false // there is nothing of that value yet
	list := -1       // the column of a name that may be one of a secret, with its members or items in the lines below
	free := -1       // the column of one of freeNames, with its members in the lines below
	open := 0        // brackets of a hidden list that continues in the next line
	var h hider
	for i, whole := range lines {
		line := whole
		h = hider{}
		if i == len(lines)-1 {
			h.column = column
		}

		start := strings.TrimLeft(line, " \t")
		indent := len(line) - len(start)
		isIn := func(column int) bool {
			return column >= 0 && (indent > column || start == "" || indent == column && strings.HasPrefix(start, "- "))
		}
		isBelow := isIn(below) || open > 0 || strings.HasPrefix(start, ": ") || below >= 0 && missing && strings.IndexByte("\"'", start[0]) >= 0
		switch {
		case quote != 0:
			end := closing(line, quote)
			h.hide(line[:end])
			line = line[end:]
			if line != "" {
				quote = 0
			}
		case isBelow && !secretSource().MatchString(line):
			if open > 0 {
				open += strings.Count(line, "[") - strings.Count(line, "]")
			}
			h.hide(line)
			line = ""
			missing = missing && start == ""
		default:
			below = -1
		}
		if !isIn(list) {
			list = -1
		}
		if !isIn(free) {
			free = -1
		}

		named := false
		freeUntil := 0 // how much of the line is left where the members of freeNames end
		for line != "" {
			found := nameAndValue().FindStringSubmatchIndex(line)
			if found == nil {
				break
			}
			name := line[found[4]:found[5]]
			secret := store.SecretKey(name)
			isQuoted, hasSpace := found[3] > found[2], found[7] > found[6] || found[1] == len(line)
			isName := secret || isQuoted || hasSpace // else it is the scheme of an address, or a time
			column := len(whole) - len(line) + found[0]
			end := found[1]
			if !isName && strings.HasPrefix(line[end:], "//") {
				end += len(line[end:]) - len(strings.TrimLeftFunc(line[end:], func(r rune) bool { return !strings.ContainsRune(" \t\"'", r) }))
			}
			h.show(line[:end])
			line = line[end:]
			if !isName {
				continue
			}

			named = true
			switch {
			case secret && line != "" && secretSource().MatchString(line):
				continue
			case slices.Contains(freeNames, name):
				if strings.Trim(line, " \t{") == "" {
					free = column
				}
				freeUntil = len(line) - max(strings.IndexByte(line, '}'), 0)
				continue
			case !secret && (publicNames()[name] || free >= 0 || len(line) > freeUntil && freeUntil > 0):
				if line != "" && (line[0] == '"' || line[0] == '\'') {
					end := closing(line[1:], line[0]) + 1
					h.show(line[:end])
					line = line[end:]
				}
				continue
			case !secret && line == "":
				list = column
				continue
			case !secret && (line[0] == '{' || harmless().MatchString(line)): // the members of an object have names
				continue
			}

			switch {
			case line == "":
				below = column
				missing = true
			case line[0] == '"' || line[0] == '\'':
				end := closing(line[1:], line[0]) + 1
				if end == len(line) && (len(line) == 1 || line[end-1] != line[0]) {
					quote = line[0]
				}
				h.hide(line[:end])
				line = line[end:]
			default: // up to the end of the line: a secret may have commas
				if line[0] == '[' {
					open = strings.Count(line, "[") - strings.Count(line, "]")
				}
				h.hide(line)
				line = ""
				below = column
				missing = false
			}
		}

		if list >= 0 && !named {
			h.hide(line)
		} else {
			h.show(line)
		}
	}

	if h.at == 0 { // behind the line
		h.at = h.column - h.read + h.written
	}
	return h.b.String(), h.at
}

// closing returns how much of a text is in quotes, with the quote that ends it.
func closing[T ~string | ~[]byte](text T, quote byte) int {
	for i := 0; i < len(text); i++ {
		switch {
		case text[i] == '\\' && quote == '"':
			i++
		case text[i] == quote:
			return i + 1
		}
	}
	return len(text)
}

// hider writes a line, and follows a column of it.
type hider struct {
	b             strings.Builder
	read, written int // characters
	column        int // that is followed, from 1
	at            int // where it is shown; 0 until it is passed
}

// show writes a text without the passwords of addresses.
func (h *hider) show(text string) {
	if at := userinfo().FindStringIndex(text); at != nil {
		h.show(text[:at[0]+len("://")])
		h.hide(text[at[0]+len("://") : at[1]-len("@")])
		h.show(text[at[1]-len("@"):])
		return
	}

	length := utf8.RuneCountInString(text)
	h.pass(length, length)
	h.b.WriteString(text)
}

// hide writes a word in place of a text.
func (h *hider) hide(text string) {
	if text != "" {
		h.pass(utf8.RuneCountInString(text), len(hidden))
		h.b.WriteString(hidden)
	}
}

func (h *hider) pass(read, written int) {
	if h.at == 0 && h.column > h.read && h.column <= h.read+read {
		h.at = h.written + min(h.column-h.read, written)
	}
	h.read += read
	h.written += written
}
