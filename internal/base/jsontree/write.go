package jsontree

import (
	"fmt"
	"unicode"
	"unicode/utf8"
)

// Append appends the JSON encoding of n to b, keeping the order of its members. depth is the
// nesting depth, which determines the indentation.
func (n *Node) Append(b []byte, depth int) []byte {
	colon := ": "
	if depth < 0 {
		colon = ":"
	}
	switch n.Kind {
	case String:
		return AppendString(b, n.Text)
	case List:
		return AppendBlock(b, '[', ']', len(n.Items), depth, func(b []byte, i int) []byte {
			return n.Items[i].Append(b, depth+1)
		})
	case Object:
		return AppendBlock(b, '{', '}', len(n.Members), depth, func(b []byte, i int) []byte {
			m := n.Members[i]
			return m.Value.Append(append(AppendString(b, m.Name), colon...), depth+1)
		})
	}

	return append(b, n.Text...)
}

// Compact can be passed as the depth to [Node.Append] to disable white space. Any negative depth has
// that effect, and this one stays negative however deeply the values are nested.
const Compact = -1 << 20

// AppendBlock appends a list or object with n elements, one per line. The parameters first and last
// are the opening and closing brackets. An empty block is "[]" or "{}". The function part appends the
// element with the given index.
func AppendBlock(b []byte, first, last byte, n, depth int, part func([]byte, int) []byte) []byte {
	b = append(b, first)
	for i := range n {
		if i > 0 {
			b = append(b, ',')
		}
		b = part(AppendIndent(b, depth+1), i)
	}

	if n > 0 {
		b = AppendIndent(b, depth)
	}
	return append(b, last)
}

// AppendIndent appends a newline and the indentation for depth. It does nothing if depth is
// negative.
func AppendIndent(b []byte, depth int) []byte {
	if depth < 0 {
		return b
	}
	b = append(b, '\n')
	for range depth {
		b = append(b, "  "...)
	}
	return b
}

// AppendString appends s as a JSON string. The output is identical to that of encoding/json with
// HTML escaping disabled.
func AppendString(b []byte, s string) []byte {
	b = append(b, '"')
	if IsLiteral(s) {
		return append(append(b, s...), '"')
	}

	for _, r := range s {
		switch {
		case r == '"' || r == '\\':
			b = append(b, '\\', byte(r))
		case r == '\n':
			b = append(b, `\n`...)
		case r == '\r':
			b = append(b, `\r`...)
		case r == '\t':
			b = append(b, `\t`...)
		case r == '\b':
			b = append(b, `\b`...)
		case r == '\f':
			b = append(b, `\f`...)
		case r < ' ' || r == '\u2028' || r == '\u2029':
			b = fmt.Appendf(b, `\u%04x`, r)
		default:
			b = utf8.AppendRune(b, r)
		}
	}

	return append(b, '"')
}

const ellipsis = "…"

// AppendPrintable appends a JSON string of at most maxLen bytes of s. It escapes all control
// characters, so that a log can safely be shown on a terminal.
func AppendPrintable(b []byte, s string, maxLen int) []byte {
	if len(s) > maxLen {
		s = s[:maxLen-len(ellipsis)]
		for len(s) > 0 && !utf8.RuneStart(s[len(s)-1]) {
			s = s[:len(s)-1]
		}
		if len(s) > 0 && s[len(s)-1] >= utf8.RuneSelf { // the string now ends with the first byte of a multibyte character
			s = s[:len(s)-1]
		}
		s += ellipsis
	}

	b = append(b, '"')
	for _, r := range s { // invalid bytes arrive as U+FFFD
		switch {
		case r == '"' || r == '\\':
			b = append(b, '\\', byte(r))
		case !unicode.IsPrint(r):
			if r > 0xffff {
				r = utf8.RuneError // too rare to be worth encoding as a surrogate pair
			}
			const digits = "0123456789abcdef"
			b = append(b, '\\', 'u', digits[r>>12], digits[r>>8&15], digits[r>>4&15], digits[r&15])
		default:
			b = utf8.AppendRune(b, r)
		}
	}

	return append(b, '"')
}

// IsLiteral reports whether text is ASCII and needs no escaping in a JSON string.
func IsLiteral[T ~string | ~[]byte](text T) bool {
	for i := range len(text) {
		if c := text[i]; c < ' ' || c >= utf8.RuneSelf || c == '"' || c == '\\' {
			return false
		}
	}
	return true
}
