package files

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"slices"
	"strings"
)

// Encodings returns the forms in which a secret could appear: raw, hex, and
// base64 at each of the three alignments.
func Encodings(secret []byte) (out [][]byte) {
	lower := hex.EncodeToString(secret)
	out = append(out, secret, []byte(lower), []byte(strings.ToUpper(lower)))
	for _, enc := range []*base64.Encoding{base64.RawStdEncoding, base64.RawURLEncoding} {
		for before := range 3 {
			text := enc.EncodeToString(append(make([]byte, before), secret...))
			text = text[(before*8+5)/6:] // drop characters that depend on preceding bytes
			if rest := (before + len(secret)) % 3; rest != 0 {
				text = text[:len(text)-1] // drop the last character, which depends on the following bytes
			}
			if !slices.ContainsFunc(out, func(b []byte) bool { return string(b) == text }) {
				out = append(out, []byte(text))
			}
		}
	}
	return out
}

// ContainsAny reports whether b contains any of a secret's [Encodings].
func ContainsAny(b []byte, encodings [][]byte) bool {
	return slices.ContainsFunc(encodings, func(s []byte) bool { return bytes.Contains(b, s) })
}
