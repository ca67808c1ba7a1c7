package unlock

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/internal/base/text"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// keySize is the size of an unlock key in bytes.
const keySize = len(pki.ClusterKey{})

// MaxFile is the maximum size of an unlock file in bytes.
const MaxFile = 4 << 10

// Parse parses the content of the named unlock file: one or two keys of 32 bytes, either raw or in
// hex or base64. Errors never contain the content.
func Parse(file string, content []byte) (*Keys, error) {
	// Random bytes are practically never all printable. Text is therefore never taken as a raw key,
	// which also rejects a password that happens to have 32 characters.
	var material []byte
	var problem string
	if decoded, err := text.Decode(content); err == nil && isPrintable(decoded) {
		material = decodeText(string(decoded))
		problem = "contains text that is not one or two keys in hex or base64"
		if len(bytes.TrimSpace(decoded)) == 0 {
			problem = "is empty"
		}
	} else {
		material = trimLineBreak(content)
		problem = fmt.Sprintf("has %d bytes of binary data, but must have 32, or 64 for two keys", len(content))
	}
	if !hasKeySize(material) {
		return nil, store.Errorf(store.CodeInvalid, "the unlock file %s %s", file, problem).
			WithHint("a key is 32 random bytes; to generate one for a node that has none: openssl rand -hex 32")
	}

	k := new(Keys)
	for secret := range slices.Chunk(material, keySize) {
		k.keys = append(k.keys, key{secret: new(pki.ClusterKey(secret)), file: file})
	}
	return k, nil
}

// hasKeySize reports whether b has the size of one or two keys.
func hasKeySize(b []byte) bool { return len(b) == keySize || len(b) == 2*keySize }

func isPrintable(b []byte) bool {
	return !slices.ContainsFunc(b, func(c byte) bool {
		isSpace := c == '\t' || c == '\n' || c == '\r'
		return !isSpace && (c < ' ' || c > '~')
	})
}

// trimLineBreak removes a line break that follows complete raw keys.
func trimLineBreak(b []byte) []byte {
	if rest := string(b[len(b)-len(b)%keySize:]); rest == "\n" || rest == "\r\n" {
		return b[:len(b)-len(rest)]
	}
	return b
}

// decodeText decodes one key per word. Failing that, it decodes all words as one value, because
// base64(1) and xxd(1) wrap long lines. It returns nil if s is invalid.
func decodeText(s string) (material []byte) {
	words := strings.Fields(strings.ReplaceAll(s, "=", " ")) // padding also ends a key
	for _, word := range words {
		secret := decodeWord(word)
		if len(secret) != keySize {
			return decodeWord(strings.Join(words, ""))
		}
		material = append(material, secret...)
	}
	return material
}

// decodeWord decodes hex, or unpadded base64 in either alphabet. It returns nil if s is invalid.
func decodeWord(s string) []byte {
	if b, err := hex.DecodeString(s); err == nil {
		return b
	}
	for _, encoding := range []*base64.Encoding{base64.RawStdEncoding, base64.RawURLEncoding} {
		if b, err := encoding.Strict().DecodeString(s); err == nil {
			return b
		}
	}
	return nil
}
