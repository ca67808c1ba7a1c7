// Package text decodes text files as editors and shells save them: UTF-8, or UTF-16 with a byte order
// mark. It works on whole files in memory and does no I/O. Start with [Decode].
package text

import (
	"bytes"
	"encoding/asn1"
	"errors"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Errors returned by [Decode]. Each message is worded to follow the file's name.
var (
	ErrNotUTF8 = errors.New("is not valid UTF-8")
	ErrNUL     = errors.New("contains a NUL byte, so it may be binary, UTF-32, or UTF-16 without a byte order mark")
	ErrCut     = errors.New("is truncated in the middle of a UTF-16 character")
	ErrDER     = errors.New("is in the binary DER format instead of PEM")
)

// Decode converts a file's content to UTF-8 without a byte order mark. Content without a mark must be
// UTF-8. Line breaks are preserved. The result is always a copy.
func Decode(b []byte) ([]byte, error) {
	// The usual fallback, a UTF-8 decoder, would silently replace the letters of a Windows code page with U+FFFD.
	decoded, _, err := transform.Bytes(unicode.BOMOverride(transform.Nop), b)
	if err != nil {
		return nil, err
	}

	switch {
	case bytes.IndexByte(decoded, 0) >= 0:
		err = ErrNUL
	case !utf8.Valid(decoded):
		err = ErrNotUTF8
	case bytes.HasSuffix(decoded, []byte("\uFFFD")) && !utf8.Valid(b): // the UTF-16 decoder replaces half a character
		err = ErrCut
	default:
		return decoded, nil
	}
	if isDER(b) { // a common mistake, which has a remedy of its own
		err = ErrDER
	}
	return nil, err
}

// isDER reports whether b consists of ASN.1 sequences, as a binary certificate, chain or key does.
func isDER(b []byte) bool {
	const sequence = 0x30
	for len(b) > 0 && b[0] == sequence {
		var err error
		if b, err = asn1.Unmarshal(b, new(asn1.RawValue)); err != nil {
			return false
		}
	}
	return len(b) == 0
}

// Lines replaces each CRLF or CR line break in b with LF.
func Lines(b []byte) []byte {
	if bytes.IndexByte(b, '\r') < 0 {
		return b
	}
	b = bytes.ReplaceAll(b, []byte("\r\n"), []byte("\n"))
	return bytes.ReplaceAll(b, []byte("\r"), []byte("\n"))
}
