package manifest

import (
	"slices"
	"strings"
	"sync"

	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/internal/base/lazy"
	"github.com/cpctl/cpctl/internal/state/fields"
	"github.com/cpctl/cpctl/pkg/store"
)

// Errors end up in CI logs, and a file may contain plaintext secrets. A typo can make a secret
// unrecognizable, so errors show only what is known to be public: punctuation, keys, and the
// well-formed values of public fields.

const (
	// hidden replaces the text that is not known to be public.
	hidden = "[hidden]"

	// punctuation has the characters between keys and values.
	punctuation = " \t[]{},-"
)

var (
	// leadingKey matches a YAML or JSON key, up to the start of its value.
	leadingKey = lazy.Regexp(`^["']?([\w./-]+)(?:["'][ \t]*:|[ \t]*:(?:[ \t]|$))[ \t]*`)

	// leadingValue captures a quoted or plain value, if a delimiter follows it.
	leadingValue = lazy.Regexp(`^("[^"]*"?|'[^']*'?|(?:\$\{\w+\}|[^"#,\[\]{}]|\b#)+?)[ \t]*(?:[,\]}]| #|$)`)

	// suspectValue matches a value that may have swallowed another field, or a URL with a password.
	suspectValue = lazy.Regexp(`:\s|:["']?$|:.*@`)

	// secretSource matches a reference to a secret, such as {file: PATH}, which is safe to show.
	secretSource = lazy.Regexp(`^\{ *["']?(?:file|env)["']?: *["']?[\w./-]*["']? *(?:\}|$)`)

	// innerWord captures a word that is followed by more text.
	innerWord = lazy.Regexp(`([\w./-]+)[^\w./-]`)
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

// publicScanner finds the public start of each line in a text that may have syntax errors.
type publicScanner struct {
	// hiding is set after text that may be secret. It ends at a key that is outside that text: one that
	// is indented by at most hidingIndent, with no openBraces left.
	hiding       bool
	hidingIndent int
	openBraces   int

	// inFreeMap is set inside a field of freeNames, whose line is indented by freeIndent.
	inFreeMap  bool
	freeIndent int

	// inList is set after an opening bracket, where values need no key.
	inList bool
}

// scan reads the next line, and returns the length of its public start.
func (s *publicScanner) scan(line string) (length int) {
	text := strings.TrimLeft(line, punctuation)
	indent := len(line) - len(strings.TrimLeft(line, " \t-"))
	key := leadingKey().FindString(text)
	if key != "" {
		s.hiding = s.hiding && (indent > s.hidingIndent || s.openBraces > 0)
		s.inFreeMap = s.inFreeMap && indent > s.freeIndent
	}

	switch {
	case !s.hiding:
		length = s.scanFields(line, indent)
	case key != "" && !strings.ContainsAny(key, "0123456789"): // with digits, it may be a part of a secret
		length = indent + len(leadingKey().FindString(line[indent:]))
	default:
		length = indent
	}

	rest := line[length:]
	// A comment does not affect later lines, unless it may be a key that was commented out.
	isRemark := strings.HasPrefix(strings.TrimSpace(rest), "#") && !strings.Contains(rest, ":")
	if s.hiding && text != "" && !isRemark {
		s.hidingIndent = min(s.hidingIndent, indent)
	} else if !s.hiding && rest != "" && !isRemark {
		s.hide(indent)
	}
	s.openBraces += strings.Count(rest, "{") - strings.Count(rest, "}")
	return length
}

func (s *publicScanner) hide(indent int) { *s = publicScanner{hiding: true, hidingIndent: indent} }

// scanFields returns the length of the public keys and values at the start of line.
func (s *publicScanner) scanFields(line string, indent int) (length int) {
	isItem, afterKey := strings.Contains(line[:indent], "- "), false
	for length < len(line) {
		rest := line[length:]
		if c := rest[0]; strings.IndexByte(punctuation, c) >= 0 {
			s.inList = c == '[' || (s.inList && c != ']' && c != '{')
			s.inFreeMap = s.inFreeMap && c != '}'
			afterKey = afterKey && c == '-' // the sign of a number
			length++
			continue
		}

		key := leadingKey().FindStringSubmatch(rest)
		if key == nil {
			value := publicValue(rest)
			isListed := (isItem || s.inList) && !strings.Contains(value, " ") // with a space, it may be a field without a colon
			if value == "" || (!afterKey && !isListed) {
				return length + len(knownName(rest))
			}
			length += len(value)
			continue
		}

		length += len(key[0])
		isItem, s.inList, afterKey = false, false, true
		switch name, source := key[1], secretSource().FindString(line[length:]); {
		case name == secretMember && source != "":
			length, afterKey = length+len(source), false
		case slices.Contains(freeNames, name):
			s.inFreeMap, s.freeIndent = true, indent
		case isPrivateName(name), !s.inFreeMap && !publicNames()[name]:
			s.hide(indent)
			return length
		}
	}
	return length
}

func isPrivateName(name string) bool {
	return store.SecretKey(name) || slices.Contains(privateNames, name)
}

// publicValue returns the value at the start of text, or "" if it is malformed or may include a secret.
func publicValue(text string) string {
	value := leadingValue().FindStringSubmatch(text)
	if value == nil || value[1] == secretMember || suspectValue().MatchString(value[1]) || mentionsSecret(strings.Trim(value[1], `"'`)) {
		return ""
	}
	return value[1]
}

// mentionsSecret reports whether text continues after the name of a secret, as in password=VALUE.
func mentionsSecret(text string) bool {
	return slices.ContainsFunc(innerWord().FindAllStringSubmatch(text, -1), func(word []string) bool { return store.SecretKey(word[1]) })
}

// knownName returns the start of a malformed field: its name and the next character. It returns "" unless
// the name is that of a manifest field.
func knownName(text string) string {
	at := innerWord().FindStringSubmatchIndex(text + " ")
	if at == nil || at[0] > len(`"`) {
		return ""
	}
	if name := text[at[2]:at[3]]; !publicNames()[name] && name != secretMember && !slices.Contains(privateNames, name) {
		return ""
	}
	return text[:min(at[1], len(text))]
}
