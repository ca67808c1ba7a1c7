package manifest

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"sort"
	"strconv"
	"strings"
	"unicode/utf16"

	"go.yaml.in/yaml/v3"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/internal/base/lazy"
)

// This file rejects YAML that would be parsed differently than its author intended, and explains
// syntax errors.

// checkKey returns an error message if YAML would misinterpret key, or "" otherwise.
func checkKey(key *yaml.Node) string {
	if key.Style != 0 { // quoted keys are taken literally
		return ""
	}
	if isSlashComment(key.Value) {
		return slashComment(key.Value)
	}

	tag := key.ShortTag()
	isNumeric := tag == "!!int" || tag == "!!float"
	hasExponent := strings.ContainsAny(key.Value, "eE") && !strings.HasPrefix(key.Value, "0x")
	if !isNumeric || hasExponent {
		return ""
	}
	read, isNumber := readNumber(key.Value, tag)
	if !isNumber || read == "" || read == key.Value {
		return ""
	}
	return fmt.Sprintf("key %s would be parsed as the number %s; put it in quotes", key.Value, read)
}

func isSlashComment(s string) bool { return strings.HasPrefix(s, "//") || strings.HasPrefix(s, "/*") }

func slashComment(s string) string { return "a comment in YAML begins with #, not " + s[:2] }

// repairs lists the rewrites for input that other YAML parsers accept but ours rejects. No rewrite
// changes the line or column of the remaining text.
var repairs = []struct {
	form func() *regexp.Regexp
	with func(found []byte) []byte
}{
	{lazy.Regexp(`(?m)^%YAML 1\.[0-9]+`), func(b []byte) []byte { return append([]byte("#"), b[1:]...) }},
	{lazy.Regexp(`(?m)^ *(?:-[ \t]+)+`), func(b []byte) []byte { return bytes.ReplaceAll(b, []byte("\t"), []byte(" ")) }},
	{lazy.Regexp(`\$\{[A-Za-z_][A-Za-z0-9_]*\}`), hideBraces},
	{lazy.Regexp(`\\u[dD][89abAB][0-9a-fA-F]{2}\\u[dD][c-fC-F][0-9a-fA-F]{2}`), joinSurrogates},
}

// joinSurrogates converts a JSON surrogate pair to a YAML \U escape.
func joinSurrogates(pair []byte) []byte {
	high, _ := strconv.ParseUint(string(pair[2:6]), 16, 32)
	low, _ := strconv.ParseUint(string(pair[8:12]), 16, 32)
	return fmt.Appendf(nil, `\U%08X`, utf16.DecodeRune(rune(high), rune(low)))
}

// hiddenBraces maps braces to private-use characters during parsing. Otherwise the braces in a list
// such as [https://${HOST}/cb] would start an object.
var hiddenBraces = [...]string{"{", "\uefe1", "}", "\uefe2"}

func hideBraces(placeholder []byte) []byte {
	name := placeholder[len("${") : len(placeholder)-len("}")]
	return []byte("$" + hiddenBraces[1] + string(name) + hiddenBraces[3])
}

// restoreBraces reverses hideBraces in n and its descendants.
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

// repaired returns text with all repairs applied.
func repaired(text []byte) []byte {
	for _, r := range repairs {
		text = r.form().ReplaceAllFunc(text, r.with)
	}
	return text
}

// missingColon is the parser's error for a key without a colon.
const missingColon = "could not find expected ':'"

// [withCause] replaces these messages if it finds a more specific cause.
const (
	keyWithoutColon = "missing colon after this key"
	unexpectedColon = "unexpected colon; quote strings that contain a colon, and check the indentation"
	expectedKey     = "expected a key; check the quotes and the indentation"
)

// parserMessages maps parser errors to more helpful messages.
var parserMessages = []struct{ parser, message string }{
	{"found a tab character", "YAML cannot be indented with tabs; use spaces"},
	{"found unexpected end of stream", "the quoted string that starts here is not closed"},
	{"did not find expected ',' or ']'", "the list is missing a comma or a closing bracket"},
	{"did not find expected ',' or '}'", "the object is missing a comma or a closing brace"},
	{"mapping values are not allowed", unexpectedColon},
	{"did not find expected key", expectedKey},
	{"did not find expected '-' indicator", "expected \"-\"; check the indentation"},
	{missingColon, keyWithoutColon},
	{"block sequence entries are not allowed", "misplaced list item; start it on a new line, and check the indentation"},
	{"did not find expected alphabetic", `a string that starts with "*" or "&" must be quoted`},
	{"unknown anchor", `could not find alias; a string that starts with "*" must be quoted`}, // its name may be a secret
}

// noBreakSpace matches a no-break space after a key, which is common in text copied from a web
// page.
var noBreakSpace = lazy.Regexp(`(?m)^[ -]*[A-Za-z0-9_."'-]+:\x{a0}`)

// yamlSyntaxError returns the position and an explanation of a parser error. It parses at most
// about limit bytes to find the position.
func yamlSyntaxError(text []byte, err error, limit int) parseError {
	if errors.Is(err, errTagDirectives) {
		return parseError{position{1, 1}, err.Error()}
	}
	if found := noBreakSpace().FindIndex(text); found != nil {
		return parseError{position{1, 1}.after(text[:found[0]]), "found a no-break space (U+00A0) after the colon; use a regular space"}
	}

	length := failingPrefix(text, limit)
	at := position{1, 1}.after([]byte(string(text[:max(0, length-1)])))
	message := parserMessage(err)
	if message == missingColon { // the key may be a string that was left open on an earlier line
		above := text[:bytes.LastIndexByte(text[:max(0, length-1)], '\n')+1]
		if _, err := parseFrom(bytes.NewReader(above)); err != nil && parserMessage(err) != missingColon {
			return yamlSyntaxError(above, err, limit)
		}
	}
	found := string(text[max(0, length-1):])
	switch {
	case isSlashComment(found):
		message = slashComment(found)
	case strings.HasPrefix(message, "found character that cannot start any token") && found[0] == '\t':
		message = parserMessages[0].message
	case strings.HasPrefix(message, "found character that cannot start any token"):
		message = "a string that starts with " + strconv.Quote(found[:1]) + " must be quoted"
	}

	for _, known := range parserMessages {
		if strings.HasPrefix(message, known.parser) {
			message = known.message
		}
	}
	return parseError{at, message}
}

var lineNumber = lazy.Regexp(`^yaml: (?:line [0-9]+: )?`)

// parserMessage returns a parser error without its line number, which often points to the start of
// the enclosing block instead of the error.
func parserMessage(err error) string { return lineNumber().ReplaceAllString(err.Error(), "") }

// maxSearch limits the bytes that are parsed to find the position of an error. For HTTP requests, a
// node uses maxInlineSearch instead, because other requests have to wait during the search.
const (
	maxSearch       = 32 << 20
	maxInlineSearch = 4 << 20
)

// failingPrefix returns the length of the shortest prefix of text that fails like the whole text. The
// end of that prefix is the error position, which the parser does not report accurately.
func failingPrefix(text []byte, limit int) int {
	// Errors are compared with their line numbers, because a prefix that ends inside an earlier key also
	// lacks a colon. The parser names the line on which the faulty key, string or list starts, unless that
	// is the first line, so an empty line is added.
	errorOf := func(r io.Reader) string {
		_, err := parseFrom(io.MultiReader(strings.NewReader("\n"), r))
		return fmt.Sprint(err)
	}

	// 1. Find where the parser stops reading, which is shortly after the error.
	r := bytes.NewReader(text)
	want := errorOf(cli.SingleByteReader{In: r})
	length := len(text) - r.Len()
	searched := length

	fails := func(length int) bool {
		if searched >= limit {
			return false
		}
		searched += length
		return errorOf(bytes.NewReader(text[:length])) == want
	}

	// 2. Search backward. The prefixes that fail with the same error have consecutive lengths.
	step := 1
	for length > step && fails(length-step) {
		length -= step
		step *= 2
	}

	low := max(0, length-step) // this prefix does not fail
	return low + sort.Search(length-low, func(more int) bool { return fails(low + more) })
}
