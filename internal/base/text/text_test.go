package text

import (
	"bytes"
	"encoding/binary"
	"errors"
	"testing"
	"unicode/utf16"
	"unicode/utf8"
)

func encode(s string, order binary.AppendByteOrder) (b []byte) {
	for _, u := range utf16.Encode([]rune(s)) {
		b = order.AppendUint16(b, u)
	}
	return b
}

func TestDecodeAcceptsUTF8AndUTF16(t *testing.T) {
	const want = "name: Zoë 😀\r\n"
	for _, tt := range []struct {
		fact string
		file []byte
	}{
		{"UTF-8", []byte(want)},
		{"UTF-8 with a mark", append([]byte("\xEF\xBB\xBF"), want...)},
		{"UTF-16, little endian", append([]byte("\xFF\xFE"), encode(want, binary.LittleEndian)...)},
		{"UTF-16, big endian", append([]byte("\xFE\xFF"), encode(want, binary.BigEndian)...)},
	} {
		t.Run(tt.fact, func(t *testing.T) {
			got, err := Decode(tt.file)
			if err != nil || string(got) != want {
				t.Errorf("got %q, %v; want %q", got, err, want)
			}
		})
	}
}

func TestDecodeRejectsOtherEncodings(t *testing.T) {
	for _, tt := range []struct {
		fact string
		file string
		want error
	}{
		{"a code page", "name: Zo\xEB\n", ErrNotUTF8},
		{"UTF-32", "\xFF\xFE\x00\x00a\x00\x00\x00", ErrNUL},
		{"UTF-32, big endian", "\x00\x00\xFE\xFF\x00\x00\x00a", ErrNUL},
		{"UTF-16 without a mark, little endian", "Z\x00o\x00\xEB\x00", ErrNUL},
		{"UTF-16 without a mark, big endian", "\x00a\x00b", ErrNUL},
		{"a NUL in UTF-8", "name: a\x00b\n", ErrNUL},
		{"a code page after a mark", "\xEF\xBB\xBFname: Zo\xEB\n", ErrNotUTF8},
		{"DER", "\x30\x03\x02\x01\x00", ErrDER},
		{"half a surrogate pair", "\xFF\xFEa\x00\x3D\xD8", ErrCut},
		{"three bytes of a surrogate pair", "\xFE\xFF\x00a\xD8\x3D\xDE", ErrCut},
		{"half a character", "\xFF\xFEa\x00\n", ErrCut},
	} {
		t.Run(tt.fact, func(t *testing.T) {
			got, err := Decode([]byte(tt.file))
			if !errors.Is(err, tt.want) {
				t.Errorf("got %q, %v; want %v", got, err, tt.want)
			}
		})
	}
}

func TestDecodeKeepsAReplacementCharacterInUTF8(t *testing.T) {
	const want = "name: Zo\uFFFD"
	if got, err := Decode([]byte(want)); err != nil || string(got) != want {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}

func TestLinesNormalizesLineEndings(t *testing.T) {
	got := string(Lines([]byte("a\r\nb\rc\n\r\n")))
	if want := "a\nb\nc\n\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// FuzzDecode checks that decoded text is valid UTF-8 and round-trips through UTF-16.
func FuzzDecode(f *testing.F) {
	f.Add([]byte("client_id: web\n"))
	f.Add([]byte("\xFF\xFEw\x00"))
	f.Add([]byte("\xEF\xBB\xBF\xEF\xBB\xBF"))
	f.Fuzz(func(t *testing.T, b []byte) {
		got, err := Decode(b)
		if err != nil {
			return
		}
		if !utf8.Valid(got) {
			t.Fatalf("%q is read as %q, which is not UTF-8", b, got)
		}

		got = append(got, '\n') // in UTF-16, a final U+FFFD counts as a truncated character
		wide := append([]byte("\xFE\xFF"), encode(string(got), binary.BigEndian)...)
		again, err := Decode(wide)
		if err != nil || !bytes.Equal(again, got) {
			t.Fatalf("%q in UTF-16 is read as %q, %v", got, again, err)
		}
	})
}
