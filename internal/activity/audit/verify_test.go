package audit

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf8"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Verify detects each kind of tampering and reports its position. Only removal of the
// start or end of the whole log goes unnoticed.
func TestVerifyDetectsTampering(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const n = 50
		other := written(t, n, Options{fileBytes: 4000}) // a different log that is valid on its own
		time.Sleep(time.Second)                          // so that later logs have other times
		for _, c := range []struct {
			fact string
			edit func(all [][]byte) [][]byte // modifies the lines of one file
			line int                         // line that Verify reports; 0 if undetected
		}{
			{"a name was changed", func(a [][]byte) [][]byte { a[4] = bytes.Replace(a[4], []byte("ana"), []byte("eve"), 1); return a }, 5},
			{"a result was changed", func(a [][]byte) [][]byte { a[4] = bytes.Replace(a[4], []byte(`"ok"`), []byte(`"OK"`), 1); return a }, 5},
			{"a line was changed with its hash", func(a [][]byte) [][]byte { a[4] = forged(a[4]); return a }, 6},
			{"a line was removed", func(a [][]byte) [][]byte { return slices.Delete(a, 4, 5) }, 5},
			{"the first line was removed", func(a [][]byte) [][]byte { return a[1:] }, 1},
			{"two lines were swapped", func(a [][]byte) [][]byte { a[4], a[5] = a[5], a[4]; return a }, 5},
			{"a line stands twice", func(a [][]byte) [][]byte { return slices.Insert(a, 4, a[4]) }, 6},
			{"a line is empty", func(a [][]byte) [][]byte { a[4] = []byte("\n"); return a }, 5},
			{"a line is no line", func(a [][]byte) [][]byte { a[4] = []byte("{}\n"); return a }, 5},
			{"a line is endless", func(a [][]byte) [][]byte { a[4] = append(bytes.Repeat([]byte("x"), 2*maxLine), '\n'); return a }, 5},
			{"the file is empty", func([][]byte) [][]byte { return nil }, 1},
			{"the end is missing", func(a [][]byte) [][]byte { return a[:len(a)-1] }, 1}, // reported at line 1 of the next file
			{"nothing was changed", func(a [][]byte) [][]byte { return a }, 0},
		} {
			for _, which := range []int{0, 1} { // tamper with the oldest file and with one in the middle
				dir := written(t, n, Options{fileBytes: 4000})
				old, err := listOld(dir)
				if err != nil || len(old) < 3 {
					t.Fatalf("%d files, %v", len(old), err)
				}
				name := oldName(old[which].firstSeq)
				all := bytes.SplitAfter(content(t, dir, name), []byte("\n"))
				write(t, dir, name, bytes.Join(c.edit(all[:len(all)-1]), nil))
				r := verified(t, dir)
				found := name
				if c.fact == "the end is missing" {
					found = oldName(old[which+1].firstSeq)
				}
				switch {
				case c.line == 0:
					assert.Nil(t, r.Fault, c.fact)
				case c.line > 0:
					if assert.NotNil(t, r.Fault, c.fact) {
						assert.Equal(t, c.line, r.Fault.Line, "%s: the line of %+v", c.fact, r.Fault)
						assert.Equal(t, found, r.Fault.File, c.fact)
					}
				}
			}
		}
		dir := written(t, n, Options{fileBytes: 4000})
		old, err := listOld(dir)
		if err != nil {
			t.Fatal(err)
		}
		for fact, tamper := range map[string]func() error{
			"a file in the middle is gone": func() error { return os.Remove(filepath.Join(dir, oldName(old[1].firstSeq))) },
			"a file is another log's": func() error {
				return os.WriteFile(filepath.Join(dir, oldName(old[1].firstSeq)), content(t, other, oldName(old[1].firstSeq)), 0o600)
			},
		} {
			if err := tamper(); err != nil {
				t.Fatal(err)
			}
			if r := verified(t, dir); r.Fault == nil || r.Fault.Line != 1 {
				t.Errorf("%s: Fault = %+v, want one in line 1", fact, r.Fault)
			}
		}
	})
}

// forged changes a line and recomputes its hash.
func forged(b []byte) []byte {
	l, err := readLine(b[:len(b)-1])
	if err != nil {
		panic(err)
	}
	e := Event{Actor: "operator/eve", Serial: l.Serial, Source: l.Source, RequestID: l.RequestID, Type: l.Type, Target: l.Target,
		Index: l.Index, Revision: l.Revision, Result: l.Result, Message: l.Message, Time: l.Time}
	out, _ := appendLine(nil, l.Seq, l.Time, l.Node, e, l.Prev)
	return out
}

// As the manual says, the chain alone cannot reveal a missing start or end. Comparing
// with a sequence number and hash stored elsewhere does.
func TestTruncationIsDetectableOnlyByTheLastHash(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		dir := written(t, 10, Options{})
		before := wantIntact(t, dir)
		all := bytes.SplitAfter(content(t, dir, current), []byte("\n"))
		write(t, dir, current, bytes.Join(all[:8], nil))
		if after := wantIntact(t, dir); after.Last >= before.Last || after.Hash == before.Hash {
			t.Errorf("lines up to %d and hash %s, before up to %d and %s", after.Last, after.Hash, before.Last, before.Hash)
		}
	})
}

func TestVerifyDetectsEveryChangedByte(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		dir := written(t, 3, Options{})
		all := content(t, dir, current)
		start := bytes.IndexByte(all, '\n') + 1
		end := start + bytes.IndexByte(all[start:], '\n')
		for at := start; at < end; at++ {
			bad := bytes.Clone(all)
			bad[at] ^= 1
			write(t, dir, current, bad)
			if r := verified(t, dir); r.Fault == nil || r.Fault.Line < 2 {
				t.Fatalf("byte %d, %q for %q: %+v", at-start, bad[at], all[at], r.Fault)
			}
		}
	})
}

func TestVerifyWorksDuringWrites(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		dir := filepath.Join(t.TempDir(), "audit")
		l := Open(Options{Dir: dir, Node: "n1", fileBytes: 2000, totalBytes: 8000})
		defer l.Close()
		quit, done := make(chan struct{}), make(chan struct{})
		go func() {
			defer close(done)
			for i := 0; ; i++ {
				select {
				case <-quit:
					return
				default:
					l.Record(event(i))
				}
			}
		}()
		for range 50 {
			r, err := l.Verify()
			intact := assert.NoError(t, err) && assert.Nil(t, r.Fault) && assert.Zero(t, r.Torn, "Torn")
			if !intact {
				break
			}
		}
		close(quit)
		<-done
	})
}

func TestRecordEscapesAndTruncatesFields(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		dir := filepath.Join(t.TempDir(), "audit")
		l := Open(Options{Dir: dir, Node: "n1"})
		names := []string{"\x1b[2Jgone", "a\nb", "\x00", "\u009b31m", "\u202eevil", "\u2028", "\xff\xfe", "𝔘\U000e0001", "<b>&", `"\`, "ü…", strings.Repeat("ü", 300), "x" + strings.Repeat("ü", 300)}
		for _, s := range names {
			l.Record(Event{Actor: s, Serial: s, Source: s, RequestID: s, Type: s, Target: s, Result: s, Message: s})
		}
		l.Close()
		wantIntact(t, dir)
		raw := content(t, dir, current)
		if bytes.Count(raw, []byte("\n")) != len(names) {
			t.Errorf("%d lines, want %d", bytes.Count(raw, []byte("\n")), len(names))
		}
		for i, line := range lines(t, dir) {
			assert.LessOrEqual(t, len(line.RequestID), maxShort, "%q: the length of RequestID", names[i])
			assert.LessOrEqual(t, len(line.Target), maxTarget, "%q: the length of Target", names[i])
			assert.LessOrEqual(t, len(line.Message), maxMessage, "%q: the length of Message", names[i])
			assert.LessOrEqual(t, len(line.Actor), maxActor, "%q: the length of Actor", names[i])
			want := strings.ReplaceAll(strings.ToValidUTF8(names[i], "\uFFFD"), "\U000e0001", "\uFFFD")
			if names[i] == "\xff\xfe" {
				want = "\uFFFD\uFFFD"
			}
			if len(want) <= maxShort && line.RequestID != want {
				t.Errorf("got %q, want %q", line.RequestID, want)
			}
			if len(want) > maxShort && !strings.HasSuffix(line.RequestID, "ü…") {
				t.Errorf("%q is not cut between two characters", line.RequestID)
			}
		}
		if at := bytes.IndexFunc(raw, func(r rune) bool {
			return r != '\n' && (r < ' ' || r >= 0x7f && r < 0xa0 || r == 0x202e || r == 0x2028)
		}); at >= 0 {
			t.Errorf("%q commands a terminal", raw[at:min(at+9, len(raw))])
		}
	})
}

func FuzzLine(f *testing.F) {
	f.Add("operator/ana", "client/acme/web", []byte(`{"seq":1}`))
	f.Fuzz(func(t *testing.T, actor, target string, b []byte) {
		if l, err := readLine(b); err == nil && l == nil {
			t.Error("neither a line nor an error")
		}
		line, hash := appendLine(nil, 7, time.Unix(0, 0), actor, Event{Actor: actor, Target: target, Message: target}, "")
		l, err := readLine(line[:len(line)-1])
		require.NoError(t, err, "readLine(%q)", line)
		assert.Equal(t, hash, l.Hash, "the hash of %q", line)
		assert.LessOrEqual(t, len(line), maxLine, "the length of %q", line)
		assert.Equal(t, 1, bytes.Count(line, []byte("\n")), "newlines in %q", line)

		seq, at, err := readPosition(line[:len(line)-1])
		require.NoError(t, err, "readPosition(%q)", line)
		assert.Equal(t, l.Seq, seq, "the number of %q", line)
		assert.WithinDuration(t, l.Time, at, 0, "the time of %q", line)

		beyondBMP := strings.ContainsFunc(actor, func(r rune) bool { return r > 0xffff })
		if utf8.ValidString(actor) && len(actor) < maxActor && !beyondBMP {
			assert.Equal(t, actor, l.Actor)
		}
	})
}
