package audit

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"strconv"
	"time"

	"github.com/cpctl/cpctl/internal/base/credential"
	"github.com/cpctl/cpctl/internal/base/jsontree"
)

// Line is one line of a log file. Fields are written in this order; only TenantUID may be omitted.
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
	TenantUID string    `json:"tenant_uid,omitempty"` // see [Event]; earlier versions omit it
	Prev      string    `json:"prev"`                 // hash of the previous line; empty in line 1
	Hash      string    `json:"hash"`                 // SHA-256 of this line, excluding this field and the newline
}

// Length limits for the fields of an [Event], in bytes. Longer values are truncated and end in an
// ellipsis. Valid names always fit, but a rejected request can contain names of any length.
const (
	maxShort   = 64  // request IDs, types, results, serials and node names
	maxActor   = 256 // a role, a 64-byte name, a 63-byte tenant and a subject
	maxTarget  = 384 // a kind, a 63-byte tenant and a 255-byte name
	maxMessage = 256
	maxNames   = 60 << 10 // the list of changed objects; their names are already validated
	maxLine    = 64 << 10 // a whole line; readers treat longer lines as damaged
)

// sourceLog is the Source of lines derived from the Raft log, not from a request. See package
// auditlines.
const sourceLog = "log"

const (
	timeFormat   = "2006-01-02T15:04:05.000000Z"
	hashLen      = 2 * sha256.Size
	hashFieldLen = len(`,"hash":"`) + hashLen + len(`"}`)
)

// appendLine appends an encoded line, including the newline, to b and also returns the line's hash.
// It hides credentials in the fields that can quote the caller, because a line can never be changed.
func appendLine(b []byte, seq uint64, at time.Time, node string, e Event, prev string) ([]byte, string) {
	start := len(b)
	text := func(name, s string, maxLen int) {
		b = append(b, ',', '"')
		b = append(b, name...)
		b = append(b, '"', ':')
		b = jsontree.AppendPrintable(b, s, maxLen)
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
	text("actor", credential.Hide(e.Actor), maxActor)
	text("serial", e.Serial, maxShort)
	text("source", e.Source, maxShort)
	text("request_id", credential.Hide(e.RequestID), maxShort)
	text("type", e.Type, maxShort)
	text("target", credential.Hide(e.Target), maxTarget)
	number("index", e.Index)
	number("revision", e.Revision)
	text("result", e.Result, maxShort)
	longest := maxMessage
	if e.Source == sourceLog {
		longest = maxNames
	}
	text("message", credential.Hide(e.Message), longest)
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

// Errors for invalid lines.
var (
	errNotALine = errors.New("not a valid audit record")
	errHash     = errors.New("the audit record was modified: its hash does not match")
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
	end := len(b) - hashFieldLen
	if end < 0 || !bytes.HasPrefix(b[end:], []byte(`,"hash":"`)) || !bytes.HasSuffix(b, []byte(`"}`)) {
		return errNotALine
	}

	h := sha256.New()
	h.Write(b[:end])
	h.Write([]byte("}"))
	var sum [sha256.Size]byte
	var hash [hashLen]byte
	hex.Encode(hash[:], h.Sum(sum[:0]))
	if !bytes.HasSuffix(b[:len(b)-len(`"}`)], hash[:]) {
		return errHash
	}
	return nil
}

// readPosition returns the sequence number and time of a line. It is a faster alternative to
// readLine: scanning 500 MB takes a few seconds instead of a minute.
func readPosition(b []byte) (seq uint64, at time.Time, err error) {
	head, isLine := bytes.CutPrefix(b, []byte(`{"seq":`))
	number, head, hasTime := bytes.Cut(head, []byte(`,"time":"`))
	if isLine && hasTime && len(head) > len(timeFormat) {
		var seqErr, timeErr error
		seq, seqErr = strconv.ParseUint(string(number), 10, 64)
		timeErr = at.UnmarshalText(head[:len(timeFormat)])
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
