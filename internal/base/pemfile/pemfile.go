// Package pemfile prepares the PEM files that a user names. [pem.Decode] silently skips a block that it cannot
// parse, so a server could otherwise run with only a part of its chain, or trust only some of its CAs.
//
// It is not for PEM that cpctl has stored or received, or that Go reads itself, such as SSL_CERT_FILE.
package pemfile

import (
	"bytes"
	"encoding/asn1"
	"encoding/pem"
	"errors"

	"github.com/cpctl/cpctl/internal/base/lazy"
)

// ErrDamaged is the error of [Normalize]. Its message is worded to follow the file's name.
var ErrDamaged = errors.New("has a damaged PEM block")

// These match only at the start of a line, so a block that is commented out stays ignored.
var (
	joinedBlocks = lazy.Regexp(`(?m)^(-----END [^-\n]+-----)(-----BEGIN)`)
	marker       = lazy.Regexp(`(?m)^[ \t]*-----(?:BEGIN|END)`)
)

// Normalize returns a copy of UTF-8 text in which every PEM block can be decoded. It separates files that were
// joined with their byte order marks, or without a final line break. Text between the blocks is allowed.
func Normalize(text []byte) ([]byte, error) {
	withoutMarks := bytes.ReplaceAll(text, []byte("\ufeff"), nil)
	defer clear(withoutMarks) // it may have a key, and the caller can clear only the result
	text = joinedBlocks().ReplaceAll(withoutMarks, []byte("$1\n$2"))

	intact := 0
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != "CERTIFICATE" || isComplete(block.Bytes) {
			intact++
		}
		clear(block.Bytes)
	}
	if len(marker().FindAllIndex(text, -1)) != 2*intact {
		clear(text)
		return nil, ErrDamaged
	}
	return text, nil
}

// isComplete reports whether der is one whole ASN.1 value. A certificate that has lost a line is still valid
// base64, and crypto/tls parses only the first one of a chain.
func isComplete(der []byte) bool {
	rest, err := asn1.Unmarshal(der, new(asn1.RawValue))
	return err == nil && len(rest) == 0
}
