package files

import (
	"encoding/base64"
	"encoding/hex"
	"strings"
	"testing"
)

func TestSecretSearchFindsEveryEncoding(t *testing.T) {
	secret := []byte("0123456789abcdefghijklmnopqrstu\xff")
	for _, around := range []string{"", "x", "xy", "xyz"} {
		plain := []byte(around + string(secret) + around)
		for name, b := range map[string][]byte{
			"as it is":            plain,
			"in hex":              []byte(hex.EncodeToString(plain)),
			"in upper-case hex":   []byte(strings.ToUpper(hex.EncodeToString(plain))),
			"in base64":           []byte(base64.StdEncoding.EncodeToString(plain)),
			"in base64url":        []byte(base64.URLEncoding.EncodeToString(plain)),
			"in base64, unpadded": []byte(base64.RawStdEncoding.EncodeToString(plain)),
		} {
			if !ContainsAny(b, Encodings(secret)) {
				t.Errorf("%s, between %q: not found in %q", name, around, b)
			}
			if ContainsAny(b, Encodings([]byte("another secret of 32 characters."))) {
				t.Errorf("%s: found what is not there", name)
			}
		}
	}
}
