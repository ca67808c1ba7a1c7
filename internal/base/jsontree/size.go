package jsontree

import (
	"bytes"
	"encoding/json"
)

// SentSize returns the number of bytes that v adds to a list in a message, including its comma.
// Messages are written by encoding/json, which turns each of &, < and > into six bytes, so the size of
// a stored value underestimates that of a page.
func SentSize(v any) int {
	encoded, _ := json.Marshal(v) // an error is reported when the message is encoded
	return len(encoded) + len(",")
}

// SentSizeRaw is like [SentSize] for a value that is already compact JSON. It does not allocate.
func SentSizeRaw(compact []byte) int {
	size := len(compact) + len(",")
	for _, escaped := range []string{"&", "<", ">", "\u2028", "\u2029"} {
		size += bytes.Count(compact, []byte(escaped)) * (len(`\u0000`) - len(escaped))
	}
	return size
}
