package unlock

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/pkg/store"
)

func utf16(s string) string {
	b := []byte{0xff, 0xfe}
	for i := range len(s) {
		b = append(b, s[i], 0)
	}
	return string(b)
}

func wrap(s string, width int) string {
	return string(bytes.Join(slices.Collect(slices.Chunk([]byte(s), width)), []byte("\n"))) + "\n"
}

func TestParseAcceptsEveryKeyEncoding(t *testing.T) {
	random := rand.NewChaCha8([32]byte{45})
	x, b64, url := hex.EncodeToString, base64.StdEncoding.EncodeToString, base64.RawURLEncoding.EncodeToString
	for round := range 500 {
		both := make([]byte, 64)
		random.Read(both)
		switch round % 5 { // generate binary keys whose first or last bytes look like text
		case 1:
			both[31], both[63] = '\n', '\n'
		case 2:
			both[0], both[1] = 0xff, 0xfe
		case 3:
			both[0], both[1] = ' ', 0
		}
		a, b := both[:32], both[32:]

		one := []string{string(a), string(a) + "\n", string(a) + "\r\n", x(a), x(a) + "\n", strings.ToUpper(x(a)) + "\r\n", wrap(x(a), 60),
			b64(a), b64(a) + "\n", url(a), "\ufeff" + b64(a) + "\r\n", utf16(x(a) + "\r\n"), "\n " + b64(a) + " \n\n"}
		two := []string{string(both), string(both) + "\n", x(a) + "\n" + x(b) + "\n", x(a) + x(b), b64(a) + b64(b),
			b64(a) + "\r\n" + x(b), wrap(b64(both), 76), wrap(x(a), 60) + wrap(x(b), 60), utf16(b64(a) + "\r\n" + b64(b))}
		for i, content := range slices.Concat(one, two) {
			want := a
			if i >= len(one) {
				want = both
			}
			keys, err := Parse("f", []byte(content))
			if err != nil {
				t.Fatalf("Parse(%q): %v", content, err)
			}
			var got []byte
			for _, k := range keys.keys {
				got = append(got, k.secret[:]...)
			}
			if !bytes.Equal(got, want) {
				t.Fatalf("%q: got %x, want %x", content, got, want)
			}
		}
	}
}

func TestParseErrorsDescribeTheProblem(t *testing.T) {
	key := strings.Repeat("5c", 32) + "\n"
	for content, want := range map[string]string{
		"":                                 "is empty",
		" \n":                              "is empty",
		"correct horse battery staple 123": "contains text", // this text is exactly as long as a key
		key[:32]:                           "contains text", // this is only half of a key in hex
		key[1:]:                            "contains text",
		key + key + key:                    "contains text",
		key + "oops\n":                     "contains text",
		strings.Repeat("\x80", 31):         "has 31 bytes",
		strings.Repeat("\x80", 33):         "has 33 bytes",
		strings.Repeat("\x80", 96):         "has 96 bytes",
	} {
		_, err := Parse("f", []byte(content))
		if !errors.Is(err, store.ErrInvalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", content, err, want)
		} else if len(content) > 8 && strings.Contains(err.Error(), content[:8]) {
			t.Errorf("the error reveals the content: %v", err)
		}
	}
}

func mustParse(t *testing.T, hexByte string) *Keys {
	t.Helper()
	keys, err := Parse(hexByte+".key", []byte(strings.Repeat(hexByte, 32)))
	if err != nil {
		t.Fatal(err)
	}
	return keys
}

func TestDecryptRejectsAWrongKeyOrPurposeAndCorruptData(t *testing.T) {
	a, b := mustParse(t, "aa"), mustParse(t, "bb")
	stored, err := a.Encrypt(TLSKey, []byte("secret"))
	if err != nil {
		t.Fatal(err)
	}

	for _, keys := range []*Keys{a, b.Append(a), a.DecryptOnly()} {
		if plain, err := keys.Decrypt(TLSKey, "f", stored); err != nil || string(plain) != "secret" {
			t.Errorf("got %q, %v", plain, err)
		}
		if keys.IsCurrent(stored) != (keys == a) {
			t.Errorf("%s: IsCurrent is %v", keys.describe(), keys != a)
		}
	}
	for _, keys := range []*Keys{nil, b} {
		if _, err := keys.Decrypt(TLSKey, "f", stored); !errors.Is(err, store.ErrInvalid) {
			t.Errorf("without the key: %v", err)
		}
	}
	if _, err := a.Decrypt(ClusterKey, "f", stored); !errors.Is(err, store.ErrIntegrity) {
		t.Errorf("for another purpose: %v", err)
	}
	for bit := 8 * len(prefix); bit < 8*len(stored); bit++ {
		damaged := slices.Clone(stored)
		damaged[bit/8] ^= 1 << (bit % 8)
		if plain, err := a.Decrypt(TLSKey, "f", damaged); err == nil {
			t.Errorf("with bit %d flipped: got %q", bit, plain)
		}
	}
}

func TestKeysAreNotPrinted(t *testing.T) {
	keys := mustParse(t, "aa")
	if got := fmt.Sprintf("%v %+v %#v", keys, keys, keys); strings.Contains(got, "170 170") || strings.Contains(got, "0xaa, 0xaa") {
		t.Errorf("the printed keys reveal their bytes: %s", got)
	}
}
