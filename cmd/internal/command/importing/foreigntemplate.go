package importing

import (
	"bytes"
	"regexp"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/manifest"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/internal/base/lazy"
)

// Files of other programs are often templates, whose unquoted placeholders are not valid JSON or YAML.

const (
	hashKeywordPattern    = `##\w+##`
	anyPlaceholderPattern = hashKeywordPattern + `|@@\w+@@|@[A-Za-z_][\w.-]*@|\{\{[^{}\n]*\}\}|\$\{[^{}\n]*\}|\$\([^()\n]*\)`
)

var (
	hashKeyword    = lazy.Regexp(hashKeywordPattern)
	anyPlaceholder = lazy.Regexp(anyPlaceholderPattern)

	// blockPrefix matches what precedes a value in a line: indentation, list markers and a key.
	blockPrefix = lazy.Regexp(`^\s*(?:- +)*(?:[\w.#/-]+: +)?`)
	// blockValue matches an unquoted value, up to a comment.
	blockValue = lazy.Regexp(`^(?:\s*(?:` + anyPlaceholderPattern + `|[^\s#])\S*)+`)
	// flowToken matches a quoted string, a comment or an unquoted value in JSON or in YAML's flow style.
	flowToken = lazy.Regexp(`"(?:[^"\\]|\\.)*"|'[^']*'|(?:` + anyPlaceholderPattern + `|[^\s,\[\]{}"'#:])(?:` +
		anyPlaceholderPattern + `|[^\s,\[\]{}])*|#.*`)
	// directive matches a line that starts with a statement of a template language, such as {{ if }}.
	directive = lazy.Regexp(`^\s*(?:\{\{|\{%|<%)`)
)

// quotePlaceholders puts quotes around the unquoted values that contain a match of placeholder. It
// keeps the line numbers.
func quotePlaceholders(content []byte, placeholder *regexp.Regexp) []byte {
	if !placeholder.Match(content) {
		return content
	}
	isJSON := manifest.StartsLikeJSON(content)
	var quoted bytes.Buffer
	for line := range strings.Lines(string(content)) {
		quoted.WriteString(quoteLine(line, placeholder, isJSON))
	}
	return quoted.Bytes()
}

func quoteLine(line string, placeholder *regexp.Regexp, isJSON bool) string {
	if !placeholder.MatchString(line) {
		return line
	}
	quote := func(value string) string {
		isQuoted := strings.HasPrefix(value, `"`) || strings.HasPrefix(value, "'")
		isComment := strings.HasPrefix(value, "#") && !strings.HasPrefix(value, "##")
		if isQuoted || isComment || !placeholder.MatchString(value) {
			return value
		}
		return string(output.Quoted(value))
	}

	prefix := blockPrefix().FindString(line)
	rest := line[len(prefix):]
	startsFlow := strings.ContainsAny(rest[:min(len(rest), 1)], `[{"`) && !strings.HasPrefix(rest, "{{")
	switch {
	case isJSON || startsFlow:
		return prefix + flowToken().ReplaceAllStringFunc(rest, quote)
	case strings.TrimSpace(prefix) == "": // a comment, a directive, or the continuation of a string
		return line
	}
	value := blockValue().FindString(rest)
	return prefix + quote(value) + rest[len(value):]
}

// templateError explains why a file that could not be parsed is a template. It returns nil if it is none.
// placeholdersAccepted is true if the values with placeholders are not the cause.
func templateError(name string, content []byte, placeholdersAccepted bool) error {
	isJSON := manifest.StartsLikeJSON(content)
	number := 0
	for line := range strings.Lines(string(content)) {
		number++
		isDirective := directive().MatchString(line)
		isInvalidValue := !placeholdersAccepted && breaksSyntax(line, isJSON)
		if !isDirective && !isInvalidValue {
			continue
		}

		hint := "render it with the tool that deploys it, and import the result"
		switch {
		case strings.Contains(line, "{{"):
			hint = "render it first, for example with \"helm template\" or \"authelia config template\""
		case strings.Contains(line, "@@"):
			hint = "replace its keywords with the values in AUTH0_KEYWORD_REPLACE_MAPPINGS, or run \"a0deploy export\" without them"
		}
		if !isDirective {
			hint += "; or use --placeholders to keep its variables"
		}
		return cli.Usagef("%s:%d: the file is a template, so it is not valid JSON or YAML yet", name, number).WithHint("%s", hint)
	}
	return nil
}

// breaksSyntax reports whether a line has an unquoted placeholder where the parser cannot accept one.
func breaksSyntax(line string, isJSON bool) bool {
	if quoteLine(line, anyPlaceholder(), isJSON) == quoteLine(line, hashKeyword(), isJSON) {
		return false
	}
	// An unquoted string in YAML's block style can contain anything, but cannot start with { or @.
	value := line[len(blockPrefix().FindString(line)):]
	return isJSON || strings.ContainsAny(value[:1], "[{@")
}
