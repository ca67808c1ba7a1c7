package manifest

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"slices"
	"sync/atomic"
	"unicode/utf8"

	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/internal/base/jsontree"
	"github.com/cpctl/cpctl/internal/base/parallel"
)

// splitJSON splits text into consecutive JSON values, as in JSON Lines. After a syntax error, it
// resumes at the next line that starts with an object.
func splitJSON(text []byte) ([]*part, []parseError) {
	if parts := splitLines(text); parts != nil {
		return parts, nil
	}

	var parts []*part
	var parseErrs []parseError
	at := position{1, 1}
	// Invalid values can overlap, so the same text may be scanned repeatedly. Limit the total.
	rereads := 2*len(text) + 64<<10
	for {
		// 1. Find the start of the next value.
		rest := bytes.TrimLeft(text, " \t\n")
		at = at.after(text[:len(text)-len(rest)])
		text = rest
		if len(text) == 0 {
			return parts, parseErrs
		}

		// 2. Find its end, or the syntax error.
		length, err := valueLength(text, at.column == 1)
		if err == nil {
			parts = append(parts, &part{text: text[:length], isJSON: true, start: at})
		} else {
			offset, why := jsonSyntaxError(text)
			parseErrs = append(parseErrs, parseError{at.after(text[:offset]), why})
			rereads -= offset
			length = bytes.Index(text, []byte("\n{"))
			if length < 0 || rereads < 0 || len(parseErrs) > defaultDocuments {
				return parts, parseErrs
			}
		}

		at = at.after(text[:length])
		text = text[length:]
	}
}

// splitLines is a parallel fast path of splitJSON for long text with one object per line. It
// returns nil for other text.
func splitLines(text []byte) []*part {
	const few = 256 // minimum number of lines per goroutine
	lines := bytes.Split(bytes.TrimRight(text, "\n"), []byte("\n"))
	if len(lines) < few {
		return nil
	}
	parts := make([]*part, len(lines))
	var broken atomic.Bool
	parallel.Parts(len(lines), few, func(_, from, to int) {
		for i := from; i < to && !broken.Load(); i++ {
			line := bytes.TrimRight(lines[i], " \t")
			if !bytes.HasPrefix(line, []byte("{")) || !json.Valid(line) {
				broken.Store(true)
			}
			parts[i] = &part{text: line, isJSON: true, start: position{i + 1, 1}}
		}
	})
	if broken.Load() {
		return nil
	}
	return parts
}

// valueLength returns the length of the JSON value at the start of text.
func valueLength(text []byte, startsLine bool) (int, error) {
	if startsLine { // try this only at the start of a line, so that each line is scanned once
		end := bytes.IndexByte(text, '\n')
		if end > 0 && json.Valid(text[:end]) { // the value is exactly one line, as in JSON Lines
			return end, nil
		}
	}

	var value json.RawMessage
	dec := json.NewDecoder(bytes.NewReader(text))
	if err := dec.Decode(&value); err != nil {
		return 0, err
	}
	return int(dec.InputOffset()), nil
}

// jsonSyntaxError returns the offset and the message of the first syntax error in text.
func jsonSyntaxError(text []byte) (int, string) {
	var v json.RawMessage
	err := json.NewDecoder(bytes.NewReader(text)).Decode(&v)
	if errors.Is(err, io.ErrUnexpectedEOF) {
		return max(0, len(text)-1), "unexpected end of JSON input"
	}

	message, offset, ok := jsontree.SyntaxError(text, err)
	if !ok {
		return 0, "invalid JSON"
	}
	return offset, message
}

// lists holds the kinds of `list` output that can be used as manifests.
var lists = []string{"tenant_list", "client_list", "scope_list"}

// itemsOf returns the elements of value if it is an array or the output of `list -o json`.
func itemsOf(value []byte) ([]json.RawMessage, bool) {
	list := json.RawMessage(value)
	if value[0] == '{' {
		if !bytes.Contains(value, []byte(`_list"`)) {
			return nil, false
		}

		members, err := output.Members(value)
		if err != nil {
			return nil, false // Document.open reports the error later
		}
		items, found := output.Lookup(members, "items")
		if !found || !slices.Contains(lists, output.RefOfMembers(members).Kind) {
			return nil, false
		}
		list = items
	}

	var items []json.RawMessage
	if list[0] != '[' || json.Unmarshal(list, &items) != nil {
		return nil, false
	}
	return items, true
}

// withoutComments replaces //, /* */ and # comments with spaces, which preserves positions. The
// result slashes reports whether there were // or /* */ comments. Use the returned text only if it is
// valid JSON, because YAML has different comment rules.
func withoutComments(src []byte) (plain []byte, slashes bool) {
	start := bytes.TrimLeft(src, " \t\r\n")
	if len(start) == 0 || bytes.IndexByte([]byte("{[/#"), start[0]) < 0 {
		return src, false
	}

	plain = make([]byte, 0, len(src))
	for len(src) > 0 {
		n, comment := jsonToken(src)
		if !comment {
			plain = append(plain, src[:n]...)
		} else {
			plain = appendBlank(plain, src[:n])
			slashes = slashes || src[0] == '/'
		}
		src = src[n:]
	}

	return plain, slashes
}

// jsonToken returns the length of the string or comment at the start of src, or 1 for any other
// byte.
func jsonToken(src []byte) (length int, comment bool) {
	switch {
	case src[0] == '"':
		return 1 + quotedLength(src[1:]), false
	case src[0] == '#', bytes.HasPrefix(src, []byte("//")):
		if end := bytes.IndexByte(src, '\n'); end >= 0 {
			return end, true
		}
		return len(src), true
	case bytes.HasPrefix(src, []byte("/*")):
		if end := bytes.Index(src[2:], []byte("*/")); end >= 0 {
			return end + 4, true
		}
		return len(src), false // unterminated comment: the rest of the input is invalid JSON
	}

	return 1, false
}

// appendBlank appends a space for every character but line breaks.
func appendBlank(b, comment []byte) []byte {
	for len(comment) > 0 {
		r, size := utf8.DecodeRune(comment)
		if r == '\n' {
			b = append(b, '\n')
		} else {
			b = append(b, ' ')
		}
		comment = comment[size:]
	}

	return b
}

// quotedLength returns the length of text up to and including the closing quote, or len(text) if
// there is none.
func quotedLength(text []byte) int {
	for i := 0; i < len(text); i++ {
		switch text[i] {
		case '\\':
			i++
		case '"':
			return i + 1
		}
	}
	return len(text)
}
