package manifest

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"unicode/utf8"

	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/internal/base/lazy"
	"github.com/cpctl/cpctl/internal/state/fields"
	"github.com/cpctl/cpctl/pkg/store"
)

// excerptWidth is the maximum number of characters shown from a source line, chosen to fit a
// terminal. In a JSON Lines file, a line can have thousands of characters.
const excerptWidth = 68

// maxExcerptLine is the longest line, in bytes, that is searched for secrets to hide. Errors
// in or just after a longer line have a position but no excerpt.
const maxExcerptLine = 128 << 10

// excerpt returns the source line at a position, with a caret under the column. Possible secrets
// are redacted.
func (s *source) excerpt(at position) string {
	lines := s.allLines()
	if at.line < 1 || at.line > len(lines) {
		return ""
	}

	// 1. Redact secrets, including those that start on an earlier line.
	lines = lines[max(0, at.line-secretLines-1):at.line]
	if slices.ContainsFunc(lines, func(line string) bool { return len(line) > maxExcerptLine }) {
		return ""
	}
	line, column := hideSecrets(lines, at.column)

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

const (
	// hidden replaces a redacted value.
	hidden = "[hidden]"

	// secretLines is the number of preceding lines searched for the start of a multiline secret.
	secretLines = 200
)

var (
	// nameAndValue matches a YAML or JSON key up to the start of its value. It allows escaped
	// quotes, for JSON embedded in a string.
	nameAndValue = lazy.Regexp(`(\\*["']?)([A-Za-z0-9_./-]+)\\*["']?[ \t]*:([ \t]*)`)

	// secretSource matches a reference to a secret, such as {file: PATH}, which is safe to show.
	secretSource = lazy.Regexp(`^[ \t]*\{?[ \t]*["']?(?:file|env|sealed)["']?[ \t]*:[ \t]*["']?[A-Za-z0-9_./-]*["']?[ \t]*(?:\}|$)`)

	// harmless matches an empty value, a short number, a boolean or null.
	harmless = lazy.Regexp(`^(?:[-+0-9.]{1,12}|true|false|null)?[ \t]*(?:[\]},]|$)`)

	// swallowedField matches what looks like a further field inside a quoted string.
	swallowedField = lazy.Regexp(`[,{][ \t]*\\*["']?[A-Za-z0-9_./-]+\\*["']?[ \t]*:(?:[^/]|/[^/])`)

	// plainURI matches an unquoted URL.
	plainURI = lazy.Regexp(`^[A-Za-z][A-Za-z0-9+.-]*://[^\s,"'\]}]*`)

	// userinfo matches the user name and password in a URL.
	userinfo = lazy.Regexp(`://[^/\s"'@]*:[^/\s"'@]*@`)
)

// publicNames returns the manifest fields that never hold secrets. Any other field might: it could
// be a setting, part of a key, or a misspelled secret field.
var publicNames = sync.OnceValue(func() map[string]bool {
	names := map[string]bool{"scope": true}
	for _, kind := range []string{kinds.Tenant, kinds.Client, kinds.Scope} {
		for _, f := range fields.Of(kind) {
			if !strings.Contains(f.Path, "secrets") { // skips secrets and ended_secrets
				names[f.Last()] = !store.SecretKey(f.Last())
			}
		}
	}
	delete(names, "settings")
	delete(names, "jwks")
	return names
})

// freeNames lists the fields that are maps with user-defined keys and public values.
var freeNames = []string{"labels", "annotations", "localized"}

// privateNames lists the fields in which any value may be a secret, whatever its key.
var privateNames = []string{"settings", "jwks"}

// publicItems returns the length of the string or list items at the start of text, which belongs to a
// public field. A colon in these does not start another field.
//
// The text may have syntax errors, so publicItems stops at anything that could be another field. That
// includes a string whose closing quote is missing or may belong to a later value.
func publicItems(text string) (length int) {
	for {
		rest := strings.TrimLeft(text[length:], " \t[,-")
		if rest == "" {
			return length
		}

		var end int
		if quote := rest[0]; quote == '"' || quote == '\'' {
			end = 1 + quotedLength(rest[1:], quote)
			isClosed := end > 1 && rest[end-1] == quote && endsValue(rest[end:])
			if !isClosed || swallowedField().MatchString(rest[:end]) {
				return length
			}
		} else if end = len(plainURI().FindString(rest)); end == 0 {
			return length
		}
		length = len(text) - len(rest) + end
	}
}

// endsValue reports whether rest may follow a complete value on its line.
func endsValue(rest string) bool {
	rest = strings.TrimLeft(rest, " \t")
	return rest == "" || strings.IndexByte(",]}#", rest[0]) >= 0
}

// bracketedLength returns the length of the object or list at the start of text, given that depth
// brackets are already open. If it does not end on this line, the results are len(text) and the number
// of brackets that are still open.
func bracketedLength(text string, depth int) (length, open int) {
	for i := 0; i < len(text); i++ {
		switch text[i] {
		case '"', '\'':
			i += quotedLength(text[i+1:], text[i])
		case '{', '[':
			depth++
		case '}', ']':
			depth--
			if depth <= 0 {
				return i + 1, 0
			}
		}
	}
	return len(text), depth
}

// hideSecrets redacts possible secrets in the last element of lines and returns that line. The
// earlier lines are needed to recognize secrets that span several lines. The result at is the
// position to which the given column has moved in the redacted line.
func hideSecrets(lines []string, column int) (shown string, at int) {
	quote := byte(0) // opening quote of a secret that continues on the next line
	below := -1      // column of a key whose redacted value may continue on later lines
	missing := false // that value has not started yet
	list := -1       // column of a possibly secret key whose children are on later lines
	free := -1       // column of a key in freeNames whose children are on later lines
	public := -1     // column of a public key whose list items may be on later lines
	private := -1    // column of a key in privateNames whose children may be on later lines
	open := 0        // unclosed brackets of a redacted list

	// JSON and YAML's flow style need not indent the children of a key in privateNames.
	privateOpen := 0        // unclosed brackets of its value
	privateMissing := false // its value has not started yet

	var h redactor
	for i, whole := range lines {
		line := whole
		h = redactor{}
		if i == len(lines)-1 {
			h.column = column
		}

		start := strings.TrimLeft(line, " \t")
		indent := len(line) - len(start)
		isBlank := start == "" || start[0] == '#'
		isIn := func(column int) bool {
			return column >= 0 && (indent > column || isBlank || (indent == column && strings.HasPrefix(start, "- ")))
		}
		isBelow := isIn(below) || open > 0 || strings.HasPrefix(start, ": ") ||
			(below >= 0 && missing && strings.IndexByte("\"'", start[0]) >= 0)
		switch {
		case quote != 0:
			end := quotedLength(line, quote)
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
		if !isIn(public) {
			public = -1
		}
		if !isIn(private) {
			private = -1
		}

		named := false
		if end := publicItems(line); public >= 0 && end > 0 {
			h.show(line[:end])
			line = line[end:]
		}
		inBrackets := privateOpen > 0 || (privateMissing && strings.HasPrefix(start, "{"))
		if inBrackets {
			_, privateOpen = bracketedLength(start, privateOpen)
		}
		privateMissing = privateMissing && isBlank
		inPrivate := private >= 0 || inBrackets
		privateUntil := len(whole) // bytes left in the line after an inline value such as settings: {...}
		freeUntil := 0             // bytes left in the line after an inline map such as labels: {...}
		for line != "" {
			found := nameAndValue().FindStringSubmatchIndex(line)
			if found == nil {
				break
			}
			name := line[found[4]:found[5]]
			secret := store.SecretKey(name)
			isQuoted, hasSpace := found[3] > found[2], found[7] > found[6] || found[1] == len(line)
			isName := secret || isQuoted || hasSpace // otherwise the colon is part of a URL or a time
			column := len(whole) - len(line) + found[0]
			end := found[1]
			if !isName && strings.HasPrefix(line[end:], "//") {
				end += len(line[end:]) - len(strings.TrimLeftFunc(line[end:], func(r rune) bool { return !strings.ContainsRune(" \t\"'", r) }))
			}
			if !isName && !named && inPrivate { // a list item, such as the URL of a webhook
				h.hide(line[:end])
			} else {
				h.show(line[:end])
			}
			line = line[end:]
			if !isName {
				continue
			}

			named = true
			isPrivate := inPrivate || len(line) > privateUntil
			if slices.Contains(privateNames, name) && !isPrivate {
				length, unclosed := bracketedLength(line, 0)
				private, privateUntil = column, len(line)-length
				privateOpen, privateMissing = unclosed, line == ""
			}
			switch {
			case secret && line != "" && secretSource().MatchString(line):
				continue
			case !isPrivate && slices.Contains(freeNames, name):
				if strings.Trim(line, " \t{") == "" {
					free = column
				}
				freeUntil = len(line) - max(strings.IndexByte(line, '}'), 0)
				continue
			case !secret && !isPrivate && (publicNames()[name] || free >= 0 || (len(line) > freeUntil && freeUntil > 0)):
				if line == "" || line[0] == '[' {
					public = column
				}
				end := publicItems(line)
				h.show(line[:end])
				line = line[end:]
				continue
			case !secret && line == "":
				list, public = column, -1
				continue
			case !secret && (line[0] == '{' || harmless().MatchString(line)): // an object's fields are checked one by one
				continue
			}

			switch {
			case line == "":
				below = column
				missing = true
			case line[0] == '"' || line[0] == '\'':
				end := quotedLength(line[1:], line[0]) + 1
				if end == len(line) && (len(line) == 1 || line[end-1] != line[0]) {
					quote = line[0]
				}
				if !endsValue(line[end:]) { // a syntax error: the string may be the key of a secret
					end = len(line)
				}
				h.hide(line[:end])
				line = line[end:]
			default: // redact the rest of the line, since a secret may contain commas
				if line[0] == '[' {
					open = strings.Count(line, "[") - strings.Count(line, "]")
				}
				h.hide(line)
				line = ""
				below = column
				missing = false
			}
		}

		if (list >= 0 || inPrivate) && !named {
			h.hide(line)
		} else {
			h.show(line)
		}
	}

	if h.at == 0 { // the column is past the end of the line
		h.at = h.column - h.read + h.written
	}
	return h.b.String(), h.at
}

// quotedLength returns the length of text up to and including the closing quote, or len(text) if
// there is none.
func quotedLength[T ~string | ~[]byte](text T, quote byte) int {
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

// redactor builds a redacted line and tracks where one input column ends up.
type redactor struct {
	b             strings.Builder
	read, written int // numbers of characters consumed and produced so far
	column        int // input column to track, 1-based
	at            int // matching output column; 0 until it is reached
}

// show writes text, redacting credentials in URLs.
func (h *redactor) show(text string) {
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

// hide writes a marker instead of text.
func (h *redactor) hide(text string) {
	if text != "" {
		h.pass(utf8.RuneCountInString(text), len(hidden))
		h.b.WriteString(hidden)
	}
}

func (h *redactor) pass(read, written int) {
	if h.at == 0 && h.column > h.read && h.column <= h.read+read {
		h.at = h.written + min(h.column-h.read, written)
	}
	h.read += read
	h.written += written
}
