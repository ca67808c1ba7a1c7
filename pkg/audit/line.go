package audit

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"strconv"
	"time"
	"unicode"
	"unicode/utf8"
)

// Line is a line of a file. The fields are in this order, and all but TenantUID are always present.
type Line struct {
	Seq       uint64    `json:"seq"` // increases by one with each line, across files
	Time      time.Time `json:"time"`
	Node      string    `json:"node"` // node that authenticated the actor
	Actor     string    `json:"actor"`
	Serial    string    `json:"serial"`
	Source    string    `json:"source"`
	RequestID string    `json:"request_id"`
	Type      string    `json:"type"`
	Target    string    `json:"target"`
	Index     uint64    `json:"index"`
	Revision  uint64    `json:"revision"`
	Result    string    `json:"result"`
	Message   string    `json:"message"`
	TenantUID string    `json:"tenant_uid,omitempty"` // see [Event]; earlier versions wrote none
	Prev      string    `json:"prev"`                 // hash of the previous line; empty in the first line of all
	Hash      string    `json:"hash"`                 // SHA-256 of this line without this member and without the newline
}

// Limits of the caller's texts, in bytes. Longer ones are cut and end in an ellipsis.
// Valid names are shorter, but a refused request may have any.
const (
	maxShort   = 64  // request ids, types, results, serials and node names have at most 64
	maxActor   = 192 // role, a name of 64, a tenant of 63
	maxTarget  = 384 // kind, a tenant of 63, a name of 255
	maxMessage = 256
	maxNames   = 60 << 10 // names of changed objects, which are valid
	maxLine    = 64 << 10 // far more than the limits allow; anything longer is not a line
)

// sourceLog is the source of lines that do not come from a call (package auditlines).
const sourceLog = "log"

const (
	timeFormat    = "2006-01-02T15:04:05.000000Z"
	hashLen       = 2 * sha256.Size
	hashMemberLen = len(`,"hash":"`) + hashLen + len(`"}`)
)

// appendLine appends a line with its newline and returns its hash.
func appendLine(b []byte, seq uint64, at time.Time, node string, e Event, prev string) ([]byte, string) {
	start := len(b)
	text := func(name, s string, most int) {
		b = append(b, ',', '"')
		b = append(b, name...)
		b = append(b, '"', ':')
		b = appendQuoted(b, s, most)
	}
	number := func(name string, n uint64) {
		b = append(b, ',', '"')
		b = append(b, name...)
		b = append(b, '"', ':')
		b = strconv.AppendUint(b, n, 10)
	}
	b = append(b, `{"seq":`...)
	b = strconv.AppendUint(b, seq, 10)
	b = append(b, `,"time":"`...)
	b = at.UTC().AppendFormat(b, timeFormat)
	b = append(b, '"')
	text("node", node, maxShort)
	text("actor", e.Actor, maxActor)
	text("serial", e.Serial, maxShort)
	text("source", e.Source, maxShort)
	text("request_id", e.RequestID, maxShort)
	text("type", e.Type, maxShort)
	text("target", e.Target, maxTarget)
	number("index", e.Index)
	number("revision", e.Revision)
	text("result", e.Result, maxShort)
	longest := maxMessage
	if e.Source == sourceLog {
		longest = maxNames
	}
	text("message", e.Message, longest)
	if e.TenantUID != "" {
		text("tenant_uid", e.TenantUID, maxShort)
	}
	text("prev", prev, hashLen)
	b = append(b, '}')
	sum := sha256.Sum256(b[start:])
	hash := hex.EncodeToString(sum[:])
	b = append(b[:len(b)-1], `,"hash":"`...)
	b = append(b, hash...)
	return append(b, "\"}\n"...), hash
}

const ellipsis = "…"

// appendQuoted appends a JSON string of at most maxLen bytes of s. It escapes control
// characters, so that a file can safely be shown on a terminal.
func appendQuoted(b []byte, s string, maxLen int) []byte {
	if len(s) > maxLen {
		s = s[:maxLen-len(ellipsis)]
		for len(s) > 0 && !utf8.RuneStart(s[len(s)-1]) {
			s = s[:len(s)-1]
		}
		if len(s) > 0 && s[len(s)-1] >= utf8.RuneSelf { // first byte of an incomplete character
			s = s[:len(s)-1]
		}
		s += ellipsis
	}

	b = append(b, '"')
	for _, r := range s { // invalid bytes arrive as U+FFFD
		switch {
		case r == '"' || r == '\\':
			b = append(b, '\\', byte(r))
		case !unicode.IsPrint(r):
			if r > 0xffff {
				r = utf8.RuneError // rare and invisible: avoid the code for a surrogate pair
			}
			const digits = "0123456789abcdef"
			b = append(b, '\\', 'u', digits[r>>12], digits[r>>8&15], digits[r>>4&15], digits[r&15])
		default:
			b = utf8.AppendRune(b, r)
		}
	}

	return append(b, '"')
}

// Faults of a line.
var (
	errNotALine = errors.New("it is no line of this log")
	errHash     = errors.New("it was changed: its hash does not match")
)

// readLine decodes a line without its newline and checks its hash.
func readLine(b []byte) (*Line, error) {
	var l Line
	if json.Unmarshal(b, &l) != nil || l.Seq == 0 {
		return nil, errNotALine
	}
	if err := checkHash(b); err != nil {
		return nil, err
	}
	return &l, nil
}

// checkHash checks the hash at the end of a line.
func checkHash(b []byte) error {
	end := len(b) - hashMemberLen
	if end < 0 || !bytes.HasPrefix(b[end:], []byte(`,"hash":"`)) || !bytes.HasSuffix(b, []byte(`"}`)) {
		return errNotALine
	}

	h := sha256.New()
	h.Write(b[:end])
	h.Write([]byte("}"))
	if hash := hex.EncodeToString(h.Sum(nil)); !bytes.HasSuffix(b, []byte(hash+`"}`)) {
		return errHash
	}
	return nil
}

// readPosition returns the number and the time of a line, as readLine does. Searching half a
// gigabyte of lines takes a few seconds with it, and a minute if each line is decoded.
func readPosition(b []byte) (seq uint64, at time.Time, err error) {
	head, isLine := bytes.CutPrefix(b, []byte(`{"seq":`))
	number, head, hasTime := bytes.Cut(head, []byte(`,"time":"`))
	if isLine && hasTime && len(head) > len(timeFormat) {
		var seqErr, timeErr error
		seq, seqErr = strconv.ParseUint(string(number), 10, 64)
		at, timeErr = time.Parse(timeFormat, string(head[:len(timeFormat)]))
		if seqErr == nil && timeErr == nil && seq > 0 && checkHash(b) == nil {
			return seq, at, nil
		}
	}

	l, err := readLine(b)
	if err != nil {
		return 0, time.Time{}, err
	}
	return l.Seq, l.Time, nil
}
