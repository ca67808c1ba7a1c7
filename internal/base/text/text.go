// Package text decodes text files saved by editors: UTF-8 or UTF-16, with or without a byte-order
// mark. It works on whole files in memory and does no I/O. Start with [Decode].
package text

import (
	"bytes"
	"encoding/asn1"
	"encoding/binary"
	"errors"
	"unicode/utf16"
	"unicode/utf8"
)

// Errors returned by [Decode]. Each message is worded to follow the file's name.
var (
	ErrNotUTF8 = errors.New("is not valid UTF-8")
	ErrUTF32   = errors.New("is encoded in UTF-32")
	ErrCut     = errors.New("is truncated in the middle of a UTF-16 character")
	ErrDER     = errors.New("is in the binary DER format instead of PEM")
)

// Byte-order marks.
var (
	markUTF8    = []byte{0xEF, 0xBB, 0xBF}
	markUTF16BE = []byte{0xFE, 0xFF}
	markUTF16LE = []byte{0xFF, 0xFE}
	markUTF32BE = []byte{0x00, 0x00, 0xFE, 0xFF}
	markUTF32LE = []byte{0xFF, 0xFE, 0x00, 0x00}
)

// Decode converts a file's content to UTF-8 without a byte-order mark. It detects UTF-16 by its
// mark, or by a zero byte next to the first ASCII character (YAML 1.2, section 5.2). Line breaks
// are preserved. UTF-8 input is not copied.
func Decode(b []byte) ([]byte, error) {
	switch {
	case bytes.HasPrefix(b, markUTF32BE), bytes.HasPrefix(b, markUTF32LE):
		return nil, ErrUTF32
	case bytes.HasPrefix(b, markUTF16BE):
		return fromUTF16(b[2:], binary.BigEndian)
	case bytes.HasPrefix(b, markUTF16LE):
		return fromUTF16(b[2:], binary.LittleEndian)
	case len(b) > 1 && b[0] == 0 && b[1] != 0:
		return fromUTF16(b, binary.BigEndian)
	case len(b) > 1 && b[0] != 0 && b[1] == 0:
		return fromUTF16(b, binary.LittleEndian)
	}

	b = bytes.TrimPrefix(b, markUTF8)
	switch {
	case utf8.Valid(b):
		return b, nil
	case isDER(b):
		return nil, ErrDER
	}
	return nil, ErrNotUTF8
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

func fromUTF16(b []byte, order binary.ByteOrder) ([]byte, error) {
	if len(b)%2 != 0 {
		return nil, ErrCut
	}

	units := make([]uint16, len(b)/2)
	for i := range units {
		units[i] = order.Uint16(b[2*i:])
	}

	out := make([]byte, 0, len(b))
	for _, r := range utf16.Decode(units) {
		out = utf8.AppendRune(out, r)
	}
	return out, nil
}

// Lines replaces each CRLF or CR line break in b with LF.
func Lines(b []byte) []byte {
	if bytes.IndexByte(b, '\r') < 0 {
		return b
	}
	b = bytes.ReplaceAll(b, []byte("\r\n"), []byte("\n"))
	return bytes.ReplaceAll(b, []byte("\r"), []byte("\n"))
}
