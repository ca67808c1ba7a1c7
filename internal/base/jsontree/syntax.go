package jsontree

import (
	"bytes"
	"encoding/json"
	"errors"
	"strings"
	"unicode/utf8"
)

// SyntaxError returns the message of a [json.SyntaxError] in text, and the offset of the byte at which the
// error begins. ok is false for other errors.
//
// Each Go release quotes a different amount of the text, which may be a secret. The message therefore quotes
// only JSON's own punctuation.
func SyntaxError(text []byte, err error) (message string, offset int, ok bool) {
	syntax, ok := errors.AsType[*json.SyntaxError](err)
	if !ok {
		return "", 0, false
	}
	message = syntax.Error()
	end := min(int(syntax.Offset), len(text))
	_, size := utf8.DecodeLastRune(text[:end])
	offset = end - size

	if strings.Contains(message, "escape") || strings.Contains(message, "surrogate") {
		return "invalid escape sequence in string", max(0, bytes.LastIndexByte(text[:end], '\\')), true
	}
	quoted, isCharacter := strings.CutPrefix(message, "invalid character ")
	if isCharacter && offset < len(text) && !strings.ContainsRune("{}[],:\"\n\r\t", rune(text[offset])) {
		_, where, _ := strings.Cut(quoted[len("'x"):], " ") // the character may be a space
		message = "invalid character " + where
	}
	return message, offset, true
}
