package store

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"iter"
	"strings"
	"time"

	"github.com/cpctl/cpctl/pkg/store/internal/requests"
)

// Limits of the request table, which deduplicates retries. A request that is retried within
// RequestMemory, measured in command time, gets its original response. An older request is rejected
// unless its record still exists.
//
// Records are kept for longer than RequestMemory, because a request's age is measured by the
// caller's clock, and a new leader's clock may be ahead of the previous leader's.
//
// Dropping a record moves [Counters.Horizon] past its timestamp, because a request from before that
// time could be a retry. If the state's time is in the future, every new request therefore looks
// too old once MaxRequests more have been recorded, until [Tx.SetBack] resets the time.
const (
	RequestMemory = Time(10 * time.Minute / time.Microsecond)
	MaxRequests   = 500_000

	recordsKept = 2 * RequestMemory

	// horizonMargin allows for the time that a request takes to reach the leader.
	horizonMargin = Time(10 * time.Second / time.Microsecond)
)

// maxRecordNames is the maximum number of changed documents that a record lists by name.
const maxRecordNames = 16

// A record whose line exceeds maxRecordLine bytes keeps only maxRefusalText bytes of its refusal's message and
// hint. A full table then fits into one file of an archive, even if JSON needs six bytes for each of those.
const (
	maxRecordLine  = 8 << 10
	maxRefusalText = 600
)

// Record is one entry in the request table. It identifies a request and summarizes its response.
type Record struct {
	Sequence uint64        `json:"sequence"`
	ID       string        `json:"id"`
	Digest   RequestDigest `json:"digest"` // digest of the request as the caller sent it
	Time     Time          `json:"time"`   // time of the command
	Op       string        `json:"op"`     // the requested operation, such as client.create
	Index    uint64        `json:"index"`
	Revision uint64        `json:"revision"`
	Names    []string      `json:"names,omitempty"` // names of changed documents, such as client/acme/web; at most maxRecordNames
	Total    int           `json:"total,omitempty"` // number of changed documents, if Names is incomplete; a restore has no Names
	Refusal  *Error        `json:"refusal,omitempty"`

	sum Digest
}

// RequestDigest is a keyed SHA-256 digest of a request. It is encoded as hex in JSON.
type RequestDigest [32]byte

func (d RequestDigest) MarshalText() ([]byte, error) {
	return hex.AppendEncode(nil, d[:]), nil
}

func (d *RequestDigest) UnmarshalText(b []byte) error {
	if len(b) != 2*len(d) {
		return fmt.Errorf("request digest has %d hex digits, want 64", len(b))
	}
	_, err := hex.Decode(d[:], b)
	return err
}

// withoutMessage returns the record with its error reduced to the code. Error text may differ
// between versions of cpctl, and equal states must have equal digests.
func (r *Record) withoutMessage() *Record {
	if r.Refusal == nil {
		return r
	}
	c := *r
	c.Refusal = &Error{Code: r.Refusal.Code}
	return &c
}

// documentDigest returns the record's contribution to the state digest. line must be
// r.withoutMessage().Line().
func (r *Record) documentDigest(line []byte) Digest {
	return documentDigest("system/requests/"+r.ID, line)
}

// plainJSONString reports whether encoding/json writes a string without escapes.
func plainJSONString(s string) bool { return IsLiteral(s) && !strings.ContainsAny(s, "<>&") }

// Remember adds a record and advances the state's time to the record's time, if that is later. It
// then evicts the oldest records until the table is within its age and size limits.
func (t *Tx) Remember(r Record) {
	if t.discard {
		return
	}

	r.Sequence = t.counters.Sequence
	t.counters.Sequence++

	if len(r.Names) > maxRecordNames {
		r.Total = len(r.Names)
		r.Names = r.Names[:maxRecordNames]
	}
	if r.Refusal != nil {
		short := *r.Refusal
		short.Fields = nil
		// A line with invalid UTF-8 would change when it is decoded and encoded, so ReadRecord would reject it.
		short.Message, short.Hint = strings.ToValidUTF8(short.Message, "?"), strings.ToValidUTF8(short.Hint, "?")
		r.Refusal = &short
	}
	t.counters.Time = max(t.counters.Time, r.Time)

	t.line = r.appendLine(t.line[:0])
	if r.Refusal != nil && len(t.line) > maxRecordLine {
		r.Refusal.Message, r.Refusal.Hint = shortenRefusal(r.Refusal.Message), shortenRefusal(r.Refusal.Hint)
		t.line = r.appendLine(t.line[:0])
	}
	if r.Refusal == nil {
		r.sum = r.documentDigest(t.line)
	} else {
		r.sum = r.documentDigest(r.withoutMessage().Line())
	}
	t.addRecord(&r, t.line)

	for oldest := t.requests.Oldest(); oldest != nil; oldest = t.requests.Oldest() {
		expired := Time(oldest.Time)+recordsKept < t.counters.Time
		if !expired && t.requests.Len() <= MaxRequests {
			return
		}
		t.requests.RemoveOldest()
		t.stateDigest.sub(oldest.Sum)
		t.counters.Horizon = max(t.counters.Horizon, Time(oldest.Time)+horizonMargin)
	}
}

// shortenRefusal truncates the message or hint of a refusal. Neither is part of the state digest.
func shortenRefusal(text string) string {
	if len(text) <= maxRefusalText {
		return text
	}
	return strings.ToValidUTF8(text[:maxRefusalText], "") + "..."
}

// SetBack moves the state's time backward and drops all request records, because their timestamps
// would be in the future. Without the records it is unknown whether an earlier request took effect,
// so SetBack also moves [Counters.Horizon]. Retries of earlier requests are then rejected, as are
// new requests whose creation time is too close to tell them apart.
func (t *Tx) SetBack(to Time) {
	for oldest := t.requests.Oldest(); oldest != nil; oldest = t.requests.Oldest() {
		t.requests.RemoveOldest()
		t.stateDigest.sub(oldest.Sum)
	}
	t.counters.Time = to
	t.counters.Horizon = to + horizonMargin
}

// LoadRecord adds a record from an archive without evicting any. Records must be loaded in sequence
// order.
func (t *Tx) LoadRecord(r *Record) { t.addRecord(r, r.Line()) }

// addRecord adds a record with its line to the table and to the digest.
func (t *Tx) addRecord(r *Record, line []byte) {
	mark := requests.Mark{Time: int64(r.Time), Sum: r.sum}
	t.requests.Add(requests.Record{Sequence: r.Sequence, ID: r.ID, Mark: mark}, line)
	t.stateDigest.add(r.sum)
}

// Request returns the record for a request ID, or nil.
func (s *state) Request(id string) *Record {
	for line, m := range s.requests.Find(id) {
		if r := recordOf(line, m); r.ID == id {
			return r
		}
	}
	return nil
}

// Requests yields all records in the order of their commands.
func (s *state) Requests() iter.Seq[*Record] {
	return func(yield func(*Record) bool) {
		for line, m := range s.requests.All() {
			if !yield(recordOf(line, m)) {
				return
			}
		}
	}
}

// RequestLines yields the lines of all records in the order of their commands.
func (s *state) RequestLines() iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for line := range s.requests.All() {
			if !yield(line) {
				return
			}
		}
	}
}

// recordOf decodes a line from the request table.
func recordOf(line []byte, m requests.Mark) *Record {
	r, plain := readPlainLine(line)
	if !plain || bytes.IndexByte(line, '\\') >= 0 {
		r = new(Record)
		_ = json.Unmarshal(line, r) // cannot fail, because Line produced it
	}
	r.sum = m.Sum
	return r
}
