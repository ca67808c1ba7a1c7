package logbuffer_test

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cpctl/cpctl/internal/base/logbuffer"
)

func dropped(lines int) []byte { return fmt.Appendf(nil, "%d dropped\n", lines) }

// pipe returns a Writer and the read end of its stream, so that the test controls when
// output is read.
func pipe(size int) (*logbuffer.Writer, *io.PipeReader) {
	r, stream := io.Pipe()
	return logbuffer.New(stream, size, dropped), r
}

// read returns the next n bytes of a reader as text.
func read(t *testing.T, r io.Reader, n int) string {
	t.Helper()
	b := make([]byte, n)
	if _, err := io.ReadFull(r, b); err != nil {
		t.Fatal(err)
	}
	return string(b)
}

func TestLinesArriveInOrder(t *testing.T) {
	w, r := pipe(logbuffer.DefaultSize)
	var want strings.Builder
	for i := range 5000 {
		fmt.Fprintf(&want, "line %d\n", i)
		fmt.Fprintf(w, "line %d\n", i)
	}

	got := read(t, r, want.Len())
	if got != want.String() {
		t.Error("other lines arrived than were written")
	}
	if err := w.Close(); err != nil {
		t.Errorf("close: %v", err)
	}
}

func TestOverflowIsReportedAsACountOfDroppedLines(t *testing.T) {
	w, r := pipe(40)
	for range 1000 { // nothing reads the pipe, and Write must not block
		io.WriteString(w, "123456789\n")
	}

	// One chunk may have left the buffer before the buffer filled up.
	text := read(t, r, 40)
	for !strings.HasSuffix(text, "dropped\n") {
		text += read(t, r, 1)
	}
	kept := strings.Count(text, "123456789\n")
	want := strings.Repeat("123456789\n", kept) + string(dropped(1000-kept))
	if text != want {
		t.Errorf("got %q, want %q", text, want)
	}

	io.WriteString(w, "more\n")
	if got := read(t, r, 5); got != "more\n" {
		t.Errorf("behind the gap came %q", got)
	}
}

// flakyStream is a stream that fails while err is set.
type flakyStream struct {
	mu    sync.Mutex
	err   error
	tried int
	text  strings.Builder
}

func (f *flakyStream) Write(p []byte) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.tried++
	if f.err != nil {
		return 0, f.err
	}
	return f.text.Write(p)
}

func (f *flakyStream) await(t *testing.T, tried int) {
	t.Helper()
	for end := time.Now().Add(time.Minute); ; time.Sleep(time.Millisecond) {
		f.mu.Lock()
		now := f.tried
		f.mu.Unlock()
		if now >= tried {
			return
		}
		if time.Now().After(end) {
			t.Fatalf("%d writes, want %d", now, tried)
		}
	}
}

func TestFailedWritesAreReportedAsDropped(t *testing.T) {
	f := &flakyStream{err: syscall.ENOSPC}
	w := logbuffer.New(f, 100, dropped)
	for i := range 3 {
		io.WriteString(w, "lost\n")
		f.await(t, i+1)
	}

	f.mu.Lock()
	f.err = nil
	f.mu.Unlock()
	io.WriteString(w, "kept\n")
	if err := w.Close(); err != nil {
		t.Errorf("close: %v", err)
	}
	if got := f.text.String(); got != "3 dropped\nkept\n" || w.Dropped() != 3 {
		t.Errorf("got %q, and a count of %d", got, w.Dropped())
	}
}

func TestStderrReportsDroppedLinesInTheLogFormat(t *testing.T) {
	const message = "log lines were dropped because stderr was blocked or failed"
	for format, want := range map[string]string{
		"text": `level=WARN msg="` + message + `" lines=1`,
		"json": `"level":"WARN","msg":"` + message + `","lines":1`,
	} {
		f := &flakyStream{err: syscall.ENOSPC}
		w := logbuffer.NewStderr(f, format, slog.LevelWarn)
		io.WriteString(w, "lost\n")
		f.await(t, 1)

		f.mu.Lock()
		f.err = nil
		f.mu.Unlock()
		io.WriteString(w, "kept\n")
		if err := w.Close(); err != nil {
			t.Errorf("close: %v", err)
		}
		if got := f.text.String(); !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want a line with %s", format, got, want)
		}
	}
}

func TestCloseReturnsIfTheStreamAlwaysFails(t *testing.T) {
	w := logbuffer.New(&flakyStream{err: syscall.EIO}, 100, dropped)
	io.WriteString(w, "lost\n")
	if err := w.Close(); err != nil {
		t.Errorf("close: %v", err)
	}
}

func TestCloseFlushesOrTimesOutIfNobodyReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, r := pipe(logbuffer.DefaultSize)
		io.WriteString(w, "last words\n")
		if err := w.Close(); !errors.Is(err, logbuffer.ErrUnread) {
			t.Errorf("nobody reads: %v, want %v", err, logbuffer.ErrUnread)
		}

		closed := make(chan error)
		go func() { closed <- w.Close() }()
		if got := read(t, r, 11); got != "last words\n" {
			t.Errorf("got %q", got)
		}
		if err := <-closed; err != nil {
			t.Errorf("somebody reads: %v", err)
		}
	})
}
