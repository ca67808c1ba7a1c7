package manifest

import (
	"bytes"
	"errors"
	"fmt"
	"regexp"
	"sort"
	"strconv"
	"strings"
	"unicode/utf16"

	"go.yaml.in/yaml/v3"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/internal/lazy"
)

// This file refuses YAML that reads as something other than its author meant, and explains
// the faults of text that is no YAML.

// nameTrap says why a name is not what was written, "" if it is.
func nameTrap(key *yaml.Node) string {
	if key.Style != 0 { // in quotes it is a name
		return ""
	}
	if isSlashComment(key.Value) {
		return slashComment(key.Value)
	}

	tag := key.ShortTag()
	if tag != "!!int" && tag != "!!float" || strings.ContainsAny(key.Value, "eE") && !strings.HasPrefix(key.Value, "0x") {
		return ""
	}
	read, isNumber := readNumber(key.Value, tag)
	if !isNumber || read == "" || read == key.Value {
		return ""
	}
	return fmt.Sprintf("the name %s reads as the number %s; write it in quotes", key.Value, read)
}

func isSlashComment(s string) bool { return strings.HasPrefix(s, "//") || strings.HasPrefix(s, "/*") }

func slashComment(s string) string { return "a comment in YAML begins with #, not " + s[:2] }

// repairs are for text that other readers take and the parser does not. Places stay as
// they are.
var repairs = []struct {
	form func() *regexp.Regexp
	with func(found []byte) []byte
}{
	{lazy.Regexp(`(?m)^%YAML 1\.[0-9]+`), func(b []byte) []byte { return append([]byte("#"), b[1:]...) }},
	{lazy.Regexp(`(?m)^ *(?:-[ \t]+)+`), func(b []byte) []byte { return bytes.ReplaceAll(b, []byte("\t"), []byte(" ")) }},
	{lazy.Regexp(`\$\{[A-Za-z_][A-Za-z0-9_]*\}`), hideBraces},
	{lazy.Regexp(`\\u[dD][89abAB][0-9a-fA-F]{2}\\u[dD][c-fC-F][0-9a-fA-F]{2}`), joinSurrogates},
}

// joinSurrogates writes a character that JSON escapes in two halves as YAML does.
func joinSurrogates(pair []byte) []byte {
	high, _ := strconv.ParseUint(string(pair[2:6]), 16, 32)
	low, _ := strconv.ParseUint(string(pair[8:12]), 16, 32)
	return fmt.Appendf(nil, `\U%08X`, utf16.DecodeRune(rune(high), rune(low)))
}

// In a list such as [https://${HOST}/cb] the braces of a placeholder would begin an object. These
// characters, which no text uses, stand for them until the text is parsed.
var hiddenBraces = [...]string{"{", "\uefe1", "}", "\uefe2"}

func hideBraces(placeholder []byte) []byte {
	name := placeholder[len("${") : len(placeholder)-len("}")]
	return []byte("$" + hiddenBraces[1] + string(name) + hiddenBraces[3])
}

// restoreBraces undoes what hideBraces did in everything below a node.
func restoreBraces(n *yaml.Node) {
	if n == nil {
		return
	}
	if strings.Contains(n.Value, hiddenBraces[1]) {
		n.Value = strings.ReplaceAll(strings.ReplaceAll(n.Value, hiddenBraces[1], "{"), hiddenBraces[3], "}")
	}
	for _, below := range n.Content {
		restoreBraces(below)
	}
}

// repaired returns a text that the parser refused with what can be mended.
func repaired(text []byte) []byte {
	for _, r := range repairs {
		text = r.form().ReplaceAllFunc(text, r.with)
	}
	return text
}

// parserMessages are errors of the parser in words that say what to do.
var parserMessages = []struct{ parser, message string }{
	{"found a tab character", "a tab cannot indent YAML; use spaces"},
	{"found unexpected end of stream", "the text in quotes that begins here has no end"},
	{"did not find expected ',' or ']'", "the list in brackets lacks a comma or its end"},
	{"did not find expected ',' or '}'", "the object in braces lacks a comma or its end"},
	{"mapping values are not allowed", "a colon cannot stand here; put text with a colon in quotes, and check the indent"},
	{"did not find expected key", "a name was expected here; check the quotes and the indent"},
	{"did not find expected '-' indicator", "a \"-\" was expected here; check the indent"},
	{"could not find expected ':'", "a colon is missing behind this name"},
}

// noBreakSpace is a space from a web page, behind the colon of a name.
var noBreakSpace = lazy.Regexp(`(?m)^[ -]*[A-Za-z0-9_."'-]+:\x{a0}`)

// syntaxTrap says where and why a text is no YAML. It parses about limit bytes at most to
// find the position.
func syntaxTrap(text []byte, err error, limit int) trap {
	if errors.Is(err, errTagDirectives) {
		return trap{place{1, 1}, err.Error()}
	}
	if found := noBreakSpace().FindIndex(text); found != nil {
		return trap{place{1, 1}.after(text[:found[0]]), "a no-break space (U+00A0) stands behind the colon; use a space"}
	}

	length := faultyPrefix(text, err, limit)
	at := place{1, 1}.after([]byte(string(text[:max(0, length-1)])))
	message := parserMessage(err)
	found := string(text[max(0, length-1):])
	switch {
	case isSlashComment(found):
		message = slashComment(found)
	case strings.HasPrefix(message, "found character that cannot start any token") && found[0] == '\t':
		message = parserMessages[0].message
	case strings.HasPrefix(message, "found character that cannot start any token"):
		message = "a text that begins with " + strconv.Quote(found[:1]) + " needs quotes"
	}

	for _, known := range parserMessages {
		if strings.HasPrefix(message, known.parser) {
			message = known.message
		}
	}
	if name, unknown := strings.CutPrefix(message, "unknown anchor '"); unknown {
		message = "could not find alias " + strconv.Quote(strings.TrimSuffix(name, "' referenced"))
	}
	return trap{at, message}
}

var lineNumber = lazy.Regexp(`^yaml: (?:line [0-9]+: )?`)

// parserMessage is the message of a parser's error without a line, which is that of the
// beginning as often as not.
func parserMessage(err error) string { return lineNumber().ReplaceAllString(err.Error(), "") }

// maxSearch limits the text that is parsed to find the position of an error, in bytes. A
// node uses maxInlineSearch, because other requests wait meanwhile.
const (
	maxSearch       = 32 << 20
	maxInlineSearch = 4 << 20
)

// faultyPrefix returns the length of the shortest text that has the fault: its last
// character is where reading stops. The parser gives no better place.
func faultyPrefix(text []byte, err error, limit int) int {
	// 1. The parser stops reading a few characters behind the fault.
	r := bytes.NewReader(text)
	_, _ = parseFrom(cli.SingleByteReader{In: r}) // fails as before
	length := len(text) - r.Len()
	searched := length

	fails := func(length int) bool {
		if searched >= limit {
			return false
		}
		searched += length
		_, again := parseFrom(bytes.NewReader(text[:length]))
		return again != nil && parserMessage(again) == parserMessage(err)
	}

	// 2. Every shorter text that has the fault, too, is one without a gap.
	step := 1
	for length > step && fails(length-step) {
		length -= step
		step *= 2
	}

	low := max(0, length-step) // has it not
	return low + sort.Search(length-low, func(more int) bool { return fails(low + more) })
}
