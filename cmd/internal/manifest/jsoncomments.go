package manifest

import (
	"bytes"
	"unicode/utf8"
)

// withoutComments replaces //, /* */ and # comments with spaces, which preserves positions. The
// result slashes reports whether there were // or /* */ comments. Use the returned text only if it is
// valid JSON, because YAML has different comment rules.
func withoutComments(src []byte) (plain []byte, slashes bool) {
	start := bytes.TrimLeft(src, " \t\r\n")
	if len(start) == 0 || bytes.IndexByte([]byte("{[/#"), start[0]) < 0 {
		return src, false
	}

	plain = make([]byte, 0, len(src))
	for len(src) > 0 {
		n, comment := jsonToken(src)
		if !comment {
			plain = append(plain, src[:n]...)
		} else {
			plain = appendBlank(plain, src[:n])
			slashes = slashes || src[0] == '/'
		}
		src = src[n:]
	}

	return plain, slashes
}

// jsonToken returns the length of the string or comment at the start of src, or 1 for any other
// byte.
func jsonToken(src []byte) (length int, comment bool) {
	switch {
	case src[0] == '"':
		return 1 + quotedLength(src[1:], '"'), false
	case src[0] == '#', bytes.HasPrefix(src, []byte("//")):
		if end := bytes.IndexByte(src, '\n'); end >= 0 {
			return end, true
		}
		return len(src), true
	case bytes.HasPrefix(src, []byte("/*")):
		if end := bytes.Index(src[2:], []byte("*/")); end >= 0 {
			return end + 4, true
		}
		return len(src), false // unterminated comment: the rest of the input is invalid JSON
	}

	return 1, false
}

// appendBlank appends a space for every character but line breaks.
func appendBlank(b, comment []byte) []byte {
	for len(comment) > 0 {
		r, size := utf8.DecodeRune(comment)
		if r == '\n' {
			b = append(b, '\n')
		} else {
			b = append(b, ' ')
		}
		comment = comment[size:]
	}

	return b
}
