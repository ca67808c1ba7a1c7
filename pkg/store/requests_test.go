package store

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// remembered returns the IDs in the request table, in order.
func remembered(tx *Tx) (ids []string) {
	for r := range tx.Requests() {
		ids = append(ids, r.ID)
	}
	return ids
}

// kept is how long a request record is retained: twice the retry window.
const kept = 2 * RequestMemory

func TestRequestRecordsExpireAfterTwentyMinutes(t *testing.T) {
	const second = Time(1_000_000)
	for _, c := range []struct {
		fact    string
		later   Time // time between the first command and the last
		want    []string
		horizon Time
	}{
		{"keeps both at once", 0, []string{"a", "b", "last"}, 0},
		{"keeps one beyond the time in which it may be asked for", RequestMemory + 1, []string{"a", "b", "last"}, 0},
		{"keeps one for the whole twenty minutes", kept, []string{"a", "b", "last"}, 0},
		{"forgets it a microsecond later", kept + 1, []string{"b", "last"}, 1000 + 10*second},
		{"forgets all that are older", kept + 501, []string{"last"}, 1500 + 10*second},
	} {
		tx := NewImage().Begin()
		empty := tx.stateDigest
		for _, r := range []Record{{ID: "a", Time: 1000}, {ID: "b", Time: 1500}, {ID: "last", Time: 1000 + c.later}} {
			tx.Remember(r)
		}
		if got := remembered(tx); !slices.Equal(got, c.want) {
			t.Errorf("%s: remembered %v, want %v", c.fact, got, c.want)
		}
		for _, id := range []string{"a", "b", "last"} {
			if got := tx.Request(id) != nil; got != slices.Contains(c.want, id) {
				t.Errorf("%s: Request(%q) found = %v", c.fact, id, got)
			}
		}
		counters := tx.Counters()
		assert.Equal(t, c.horizon, counters.Horizon, "%s: horizon", c.fact)
		assert.Equal(t, uint64(3), counters.Sequence, "%s: sequence", c.fact)
		assert.Equal(t, max(1500, 1000+c.later), counters.Time, "%s: time", c.fact)
		var sum Digest
		for r := range tx.Requests() {
			sum.add(r.sum)
		}
		if tx.stateDigest.sub(empty); tx.stateDigest != sum {
			t.Errorf("%s: the state digest has %s for the table, want %s", c.fact, tx.stateDigest, sum)
		}
	}
}

// full returns a state with MaxRequests records, all with the same time. Only the
// first and last few have real lines, because encoding 500,000 takes seconds.
func full(at Time) *Tx {
	tx := NewImage().Begin()
	for i := range uint64(MaxRequests) {
		r := &Record{Sequence: i, Time: at, ID: fmt.Sprintf("r%d", i)}
		line := []byte("{}\n")
		if i < 3 || i == MaxRequests-1 {
			line = r.Line()
		}
		tx.addRecord(r, line)
	}
	tx.SetCounters(Counters{Time: at, Sequence: MaxRequests})
	return tx
}

func TestRequestTableEvictsTheOldestWhenFull(t *testing.T) {
	const at = Time(1 << 50)
	tx := full(at)
	tx.Remember(Record{ID: "new", Time: at + 1})
	if n := tx.requests.Len(); n != MaxRequests {
		t.Errorf("%d requests are remembered, want %d", n, MaxRequests)
	}
	assert.Nil(t, tx.Request("r0"), "the oldest request must be forgotten")
	for _, id := range []string{"r1", "new", fmt.Sprintf("r%d", MaxRequests-1)} {
		assert.NotNil(t, tx.Request(id), "request %s must be remembered", id)
	}
	if got := tx.Counters(); got.Horizon <= at || got.Sequence != MaxRequests+1 {
		t.Errorf("counters %+v, want the horizon above %d: the table no longer reaches back to that", got, at)
	}
	tx.Remember(Record{ID: "late", Time: at + kept + 1}) // expires all the original records
	if got := remembered(tx); !slices.Equal(got, []string{"new", "late"}) {
		t.Errorf("remembered %d requests, want new and late", len(got))
	}
}

// Nodes that run different builds must write the same bytes.
func TestRecordLineMatchesEncodingJSON(t *testing.T) {
	full := Record{Sequence: 1<<64 - 1, ID: "r1", Digest: RequestDigest{1, 0xfe}, Time: sampleMeta().CreatedAt, Op: "client.create", Index: 9, Revision: 4,
		Names: []string{"client/acme/web", "scope/acme/read:all"}, Total: -20}
	lines := []Record{{}, full}
	for _, mark := range []string{`"`, `\`, "<", ">", "&", "\n", "\x7f", "\u2028", "ä", "\xff"} {
		for _, put := range []func(*Record){
			func(r *Record) { r.ID += mark }, func(r *Record) { r.Op += mark }, func(r *Record) { r.Names = []string{"a", mark} },
		} {
			r := full
			put(&r)
			lines = append(lines, r)
		}
	}
	full.Time, full.Refusal = -1, Errorf(CodeExists, "no")
	for _, r := range append(lines, full) {
		b, err := json.Marshal(r)
		if err != nil {
			t.Fatal(err)
		}
		if got := r.Line(); string(got) != string(b)+"\n" {
			t.Errorf("%s\nwant %s", got, b)
		}
	}
}

func TestLargeRequestRecordsAreTruncated(t *testing.T) {
	refusal := &Error{Code: CodeInvalid, Message: "client is not valid", Hint: "see", Fields: []Field{{Path: "a", Message: "b"}}}
	names := make([]string, 10_001)
	for i := range names {
		names[i] = fmt.Sprintf("client/acme/c%d", i)
	}
	tx := NewImage().Begin()
	tx.Remember(Record{ID: "r", Time: 5, Names: names, Refusal: refusal})
	r := tx.Request("r")
	require.Len(t, r.Names, maxRecordNames)
	assert.Equal(t, len(names), r.Total, "total of names")
	assert.Equal(t, names[0], r.Names[0])
	assert.Nil(t, r.Refusal.Fields)
	assert.Equal(t, refusal.Message, r.Refusal.Message)
	assert.Equal(t, "see", r.Refusal.Hint)
	if len(refusal.Fields) != 1 || len(names) != 10_001 {
		t.Error("the caller's refusal was changed")
	}
}

// Another build may word the same error differently, and must still compute the same
// state digest.
func TestStateDigestIgnoresErrorMessages(t *testing.T) {
	digest := func(r Record) string {
		tx := NewImage().Begin()
		tx.Remember(r)
		return tx.StateDigest()
	}
	first := Record{ID: "r", Time: 5, Op: "client.create", Index: 7, Refusal: Errorf(CodeExists, "client exists")}
	words, code, index := first, first, first
	words.Refusal = Errorf(CodeExists, "there is such a client").WithHint("see")
	code.Refusal = Errorf(CodeConflict, "client exists")
	index.Index++
	if digest(words) != digest(first) {
		t.Error("the text of a refusal is in the state digest")
	}
	if digest(code) == digest(first) || digest(index) == digest(first) {
		t.Error("what else a record says is not in the state digest")
	}
	if words.Refusal.Message == "" || words.Refusal.Hint == "" {
		t.Error("the refusal lost its words")
	}
}

func TestRecordLinesRoundTrip(t *testing.T) {
	tx := NewImage().Begin()
	var d RequestDigest
	copy(d[:], bytes.Repeat([]byte{0xA7}, 32))
	tx.Remember(Record{ID: "plain", Time: 5})
	tx.Remember(Record{ID: "whole", Digest: d, Time: 6, Op: "client.create", Index: 7, Revision: 8, Names: []string{"client/acme/<web>"}})
	tx.Remember(Record{ID: "many", Time: 6, Op: "client.delete", Names: []string{"client/acme/a", "client/acme/b"}, Total: 3})
	tx.Remember(Record{ID: "restored", Time: 6, Total: 100})
	tx.Remember(Record{ID: "refused", Time: 7, Refusal: Errorf(CodeExists, "tenant %q\nexists", "ä").WithHint("see")})
	again := NewImage().Begin()
	for r := range tx.Requests() {
		plain, ok := readPlainLine(r.Line())
		assert.Equal(t, r.Refusal == nil, ok, "whether readPlainLine accepts %s", r.Line())
		if ok {
			assert.Equal(t, r.Time, plain.Time, "time of %s", r.Line())
		}
		read, err := ReadRecord(r.Line())
		if err != nil {
			t.Fatalf("%s: %v", r.Line(), err)
		}
		again.LoadRecord(read)
	}
	again.SetCounters(tx.Counters())
	if got, want := dump(&again.state), dump(&tx.state); got != want {
		t.Errorf("read back:\n%s\nwant\n%s", got, want)
	}
}

func TestReadRecordRejectsNonCanonicalLines(t *testing.T) {
	line := string((&Record{ID: "r", Time: 5, Op: "x"}).Line())
	for fact, bad := range map[string]string{
		"space":             strings.Replace(line, ":", ": ", 1),
		"unknown member":    strings.Replace(line, "{", `{"zz":1,`, 1),
		"no digest":         `{"sequence":0,"id":"r"}` + "\n",
		"short digest":      strings.Replace(line, "00", "", 1),
		"upper-case digest": strings.Replace(line, strings.Repeat("00", 32), strings.Repeat("AA", 32), 1),
		"digest not hex":    strings.Replace(line, "00", "zz", 1),
		"no JSON":           "{\n",
		"a number with 0":   strings.Replace(line, `"index":0`, `"index":00`, 1),
		"another time":      strings.Replace(line, ".000005Z", ".000005000Z", 1),
		"two records":       strings.TrimSuffix(line, "\n") + line,
	} {
		if _, err := ReadRecord([]byte(bad)); err == nil {
			t.Errorf("%s: %q was accepted", fact, bad)
		}
	}
}

func TestRequestDigestsAreHex(t *testing.T) {
	var d, again RequestDigest
	for i := range d {
		d[i] = byte(i * 7)
	}
	b, err := json.Marshal(d)
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(b, &again), "read back %s", b)
	assert.Equal(t, d, again)
	assert.Len(t, string(b), 66)
}

func TestRequestLinesMatchesTheRecords(t *testing.T) {
	tx := NewImage().Begin()
	for i := range 200 {
		tx.Remember(Record{ID: fmt.Sprintf("r%d", i), Time: 5, Names: []string{"client/acme/<web>"}})
	}
	next := tx.RequestLines()
	var want, got []byte
	for r := range tx.Requests() {
		want = append(want, r.Line()...)
	}
	for line := range next {
		got = append(got, line...)
	}
	if !bytes.Equal(got, want) || len(got) == 0 {
		t.Errorf("%s\nwant %s", got, want)
	}
}

func TestSetBackDropsAllRecords(t *testing.T) {
	tx := NewImage().Begin()
	tx.Remember(Record{ID: "r1", Time: 1000})
	tx.SetBack(10)
	want := NewImage().Begin()
	want.SetCounters(Counters{Time: 10, Sequence: 1, Horizon: 10 + horizonMargin})
	if tx.Request("r1") != nil || tx.StateSum() != want.StateSum() {
		t.Errorf("got %+v with the records %v, want %+v with none", tx.StateSum(), remembered(tx), want.StateSum())
	}
}

// An archive must hold MaxRequests records, whatever text of a caller their refusals quote.
func TestRecordOfAnyRefusalIsShortAndReadable(t *testing.T) {
	ordinary := strings.Repeat("a", 2000)
	for _, text := range []string{ordinary, "a\xffb", strings.Repeat("<", 1<<20), "a" + strings.Repeat("é", 1<<20)} {
		tx := NewImage().Begin()
		refusal := &Error{Code: CodeNotFound, Message: text, Hint: text}
		tx.Remember(Record{ID: "id", Time: 1, Op: "client.delete", Refusal: refusal})
		for line := range tx.RequestLines() {
			if _, err := ReadRecord(line); err != nil || len(line) > maxRecordLine {
				t.Errorf("%.10q: the line has %d bytes, and ReadRecord returns %v", text, len(line), err)
			}
		}
		if refusal.Message != text {
			t.Errorf("%.10q: the caller's error was changed", text)
		}
		if unchanged := tx.Request("id").Refusal.Message == text; unchanged != (text == ordinary) {
			t.Errorf("%.10q: the recorded message is unchanged: %t", text, unchanged)
		}
	}
}
