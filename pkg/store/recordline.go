package store

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"time"
	"unique"
)

// Line returns the record as one line of JSON, the form used in archives.
func (r *Record) Line() []byte { return r.appendLine(make([]byte, 0, 320)) }

// appendLine appends Line to b.
func (r *Record) appendLine(b []byte) []byte {
	if r.isPlain() {
		return r.appendPlainLine(b)
	}
	line, err := json.Marshal(r)
	if err != nil {
		panic(err) // impossible: a record has only strings and numbers
	}
	return append(append(b, line...), '\n')
}

// ReadRecord decodes a line written by [Record.Line] and rejects any other encoding. The record
// shares no memory with line. Most lines take the fast path in readPlainLine; see decodeCanonical
// for the speedup.
func ReadRecord(line []byte) (*Record, error) {
	if r, ok := readPlainLine(line); ok && bytes.Equal(r.Line(), line) {
		r.sum = r.documentDigest(line)
		return r, nil
	}

	r := new(Record)
	if err := unmarshal(line, r); err != nil {
		return nil, err
	}
	if !bytes.Equal(r.Line(), append(bytes.TrimSuffix(line, []byte("\n")), '\n')) {
		return nil, fmt.Errorf("request record %q is not in canonical form", r.ID)
	}

	r.sum = r.documentDigest(r.withoutMessage().Line())
	return r, nil
}

// isPlain reports whether the record needs no escaping, so that appendPlainLine can encode it.
func (r *Record) isPlain() bool {
	if r.Refusal != nil {
		return false
	}
	for _, name := range r.Names {
		if !plainJSONString(name) {
			return false
		}
	}
	return plainJSONString(r.ID) && plainJSONString(r.Op)
}

// appendPlainLine encodes a plain record without encoding/json. Nearly all records are plain, and
// every node encodes one per command.
func (r *Record) appendPlainLine(b []byte) []byte {
	b = append(b, `{"sequence":`...)
	b = strconv.AppendUint(b, r.Sequence, 10)
	b = append(append(append(b, `,"id":"`...), r.ID...), `","digest":"`...)
	b = append(hex.AppendEncode(b, r.Digest[:]), `","time":`...)
	if r.Time == 0 {
		b = append(b, "null"...)
	} else {
		b = append(r.Time.Std().AppendFormat(append(b, '"'), time.RFC3339Nano), '"')
	}
	b = append(append(append(b, `,"op":"`...), r.Op...), `","index":`...)
	b = append(strconv.AppendUint(b, r.Index, 10), `,"revision":`...)
	b = strconv.AppendUint(b, r.Revision, 10)
	for i, name := range r.Names {
		if i == 0 {
			b = append(b, `,"names":["`...)
		} else {
			b = append(b, `","`...)
		}
		b = append(b, name...)
	}

	if len(r.Names) > 0 {
		b = append(b, `"]`...)
	}
	if r.Total != 0 {
		b = strconv.AppendInt(append(b, `,"total":`...), int64(r.Total), 10)
	}
	return append(b, "}\n"...)
}

// readPlainLine is the inverse of appendPlainLine. It returns false if the line contains anything
// unusual. For untrusted input, the caller must check that the result encodes to the same line.
func readPlainLine(line []byte) (*Record, bool) {
	c := lineCutter{rest: line, ok: true}
	r := new(Record)
	r.Sequence = c.number(`{"sequence":`, `,"id":"`)
	r.ID = string(c.until(`","digest":"`))
	c.ok = c.ok && r.Digest.UnmarshalText(c.until(`","time":`)) == nil
	c.ok = c.ok && r.Time.UnmarshalJSON(c.until(`,"op":"`)) == nil
	r.Op = unique.Make(string(c.until(`","index":`))).Value() // interned, because there are few operations
	r.Index = c.number(``, `,"revision":`)
	tail := `}` + "\n"
	total := bytes.Contains(c.rest, []byte(`,"total":`))
	if total {
		tail = `,"total":`
	}
	if names := []byte(`,"names":["`); bytes.Contains(c.rest, names) {
		r.Revision = c.number(``, string(names))
		r.Names = strings.Split(string(c.until(`"]`+tail)), `","`)
	} else {
		r.Revision = c.number(``, tail)
	}
	if total {
		r.Total = int(c.number(``, `}`+"\n"))
	}
	return r, c.ok && len(c.rest) == 0
}

// lineCutter splits a line at delimiters. After a failure, ok is false and later calls return zero
// values.
type lineCutter struct {
	rest []byte
	ok   bool
}

// until returns the text before the next occurrence of the given delimiter, and advances past the
// delimiter.
func (c *lineCutter) until(mark string) []byte {
	part, rest, found := bytes.Cut(c.rest, []byte(mark))
	c.ok = c.ok && found
	if !c.ok {
		return nil
	}
	c.rest = rest
	return part
}

// number returns the number between the two given delimiters, and advances past the second one.
func (c *lineCutter) number(before, mark string) uint64 {
	rest, found := bytes.CutPrefix(c.rest, []byte(before))
	c.rest = rest
	c.ok = c.ok && found
	n, err := strconv.ParseUint(string(c.until(mark)), 10, 64)
	c.ok = c.ok && err == nil
	return n
}
