package manifest

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"slices"
	"sync/atomic"

	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/internal/parallel"
)

// splitJSON divides a text into the JSON values that stand in it one after the other,
// such as the lines of JSON Lines. After a fault it continues at the next line that
// begins with an object.
func splitJSON(text []byte) ([]*part, []trap) {
	if parts := splitLines(text); parts != nil {
		return parts, nil
	}

	var parts []*part
	var traps []trap
	at := place{1, 1}
	rereads := 2*len(text) + 64<<10 // bytes that broken values may take; they can overlap
	for {
		// 1. The start of the next value.
		rest := bytes.TrimLeft(text, " \t\n")
		at = at.after(text[:len(text)-len(rest)])
		text = rest
		if len(text) == 0 {
			return parts, traps
		}

		// 2. Its end, or its fault.
		length, err := valueLength(text, at.column == 1)
		if err == nil {
			parts = append(parts, &part{text: text[:length], isJSON: true, start: at})
		} else {
			offset, why := jsonFault(text)
			traps = append(traps, trap{at.after(text[:offset]), why})
			rereads -= offset
			length = bytes.Index(text, []byte("\n{"))
			if length < 0 || rereads < 0 {
				return parts, traps
			}
		}

		at = at.after(text[:length])
		text = text[length:]
	}
}

// splitLines is splitJSON for text that has one object on each of many lines, nil for any
// other.
func splitLines(text []byte) []*part {
	const few = 256 // lines for which a goroutine is not worth it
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
			parts[i] = &part{text: line, isJSON: true, start: place{i + 1, 1}}
		}
	})
	if broken.Load() {
		return nil
	}
	return parts
}

// valueLength returns how long the JSON value is with which a text begins.
func valueLength(text []byte, startsLine bool) (int, error) {
	if startsLine { // search each line once, however many values it has
		end := bytes.IndexByte(text, '\n')
		if end > 0 && json.Valid(text[:end]) { // a line of JSON Lines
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

// jsonFault returns the offset at which text stops being JSON, and the reason.
func jsonFault(text []byte) (int, string) {
	var v json.RawMessage
	err := json.NewDecoder(bytes.NewReader(text)).Decode(&v)
	if errors.Is(err, io.ErrUnexpectedEOF) {
		return max(0, len(text)-1), "unexpected end of JSON input"
	}

	var syntax *json.SyntaxError
	if !errors.As(err, &syntax) { // nested deeper than Go reads
		return 0, "cannot be read as JSON"
	}
	return max(0, min(int(syntax.Offset)-1, len(text))), syntax.Error()
}

// lists are the kinds of what `list` prints of objects that have manifests.
var lists = []string{"tenant_list", "client_list", "scope_list"}

// itemsOf returns the documents in a JSON value that is a list of them: an array, or
// what `list -o json` prints.
func itemsOf(value []byte) ([]json.RawMessage, bool) {
	list := json.RawMessage(value)
	if value[0] == '{' {
		if !bytes.Contains(value, []byte(`_list"`)) {
			return nil, false
		}

		members, err := output.Members(value)
		if err != nil {
			return nil, false // which is reported of the document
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
