// Package logbuffer keeps a process from blocking when nothing reads its output, for example after
// Ctrl-S in a terminal, in a hung SSH session, or with a stalled log driver. A [Writer] buffers
// lines without blocking, and a background goroutine writes them to the stream.
package logbuffer

import (
	"bytes"
	"errors"
	"io"
	"sync"
	"time"
)

// DefaultSize is the default buffer size in bytes, enough for about 5,000 log lines.
const DefaultSize = 1 << 20

const (
	// pieceSize is the size of each write to the stream. Close keeps waiting as long as writes
	// complete, so a slow reader must be able to consume this much within idleLimit.
	pieceSize = 4 << 10

	idleLimit  = time.Second      // how long Close waits without any progress
	closeLimit = 10 * time.Second // how long Close waits in total
)

// ErrUnread is returned by [Writer.Close] if it gives up before all lines are written.
var ErrUnread = errors.New("timed out flushing output: the reader is blocked or too slow")

// Writer is an [io.Writer] that never blocks on the underlying stream. Each Write must consist of
// complete lines. Lines that do not fit into the buffer are dropped and counted.
type Writer struct {
	out     io.Writer
	size    int
	dropped func(lines int) []byte
	ended   chan struct{} // closed when the goroutine has written everything

	mu       sync.Mutex // guards the buffer and the counters below
	more     *sync.Cond // signaled when lines are added or the Writer is closed
	waiting  []byte     // lines that are not written yet
	missing  int        // lines lost before those in waiting, and not yet reported
	overflow int        // lines dropped after those in waiting, because the buffer was full
	lost     int        // all lines that were dropped or could not be written
	pieces   int        // number of writes to out, including failed ones
	closed   bool
}

// New returns a Writer that buffers up to size bytes for out. If dropped is not nil, it formats a
// notice with the number of dropped lines, which is written in their place.
func New(out io.Writer, size int, dropped func(lines int) []byte) *Writer {
	if dropped == nil {
		dropped = func(int) []byte { return nil }
	}

	w := &Writer{out: out, size: size, dropped: dropped, ended: make(chan struct{})}
	w.more = sync.NewCond(&w.mu)

	go w.run()
	return w
}

// Write buffers lines, or drops them if the buffer is full. It never fails. After a drop, it keeps
// dropping until the buffer is empty, so that the output has a single gap with a single notice.
func (w *Writer) Write(lines []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()

	if w.closed || w.overflow > 0 || len(w.waiting)+len(lines) > w.size {
		w.overflow += countLines(lines)
		w.lost += countLines(lines)
		return len(lines), nil
	}

	w.waiting = append(w.waiting, lines...)
	w.more.Signal()
	return len(lines), nil
}

// Close flushes the buffer and stops the Writer. It returns [ErrUnread] if the stream stalls or is
// too slow. Later writes are dropped. Close may be called more than once.
func (w *Writer) Close() error {
	w.mu.Lock()
	w.closed = true
	w.more.Signal()
	w.mu.Unlock()

	limit := time.After(closeLimit)
	for {
		before := w.written()

		select {
		case <-w.ended:
			return nil
		case <-limit:
			return ErrUnread
		case <-time.After(idleLimit):
			if w.written() == before {
				return ErrUnread
			}
		}
	}
}

// Dropped returns the number of lines that did not fit into the buffer, or that the stream rejected.
func (w *Writer) Dropped() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.lost
}

func (w *Writer) written() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.pieces
}

// run writes the waiting lines until the Writer is closed and empty.
func (w *Writer) run() {
	defer close(w.ended)

	for {
		missing, lines, ok := w.next()
		if !ok {
			return
		}

		var report []byte
		if missing > 0 {
			report = w.dropped(missing)
		}
		n, err := w.out.Write(append(report, lines...))
		w.done(lines, err, n >= len(report))
	}
}

// next blocks until there is output. It returns the next lines, up to pieceSize unless a single line
// is longer, and the number of lines lost before them. ok is false once the Writer is closed and
// empty.
func (w *Writer) next() (missing int, lines []byte, ok bool) {
	w.mu.Lock()
	defer w.mu.Unlock()

	for len(w.waiting) == 0 && w.overflow == 0 && !w.closed {
		w.more.Wait()
	}

	if len(w.waiting) == 0 {
		ok = w.overflow > 0
		w.missing += w.overflow
		w.overflow = 0
		return w.missing, nil, ok
	}

	lines = firstLines(w.waiting, pieceSize)
	w.waiting = w.waiting[len(lines):]
	return w.missing, lines, true
}

// done records the result of a write. If the write failed, its lines count as lost.
func (w *Writer) done(lines []byte, err error, reported bool) {
	w.mu.Lock()
	defer w.mu.Unlock()

	w.pieces++
	if reported {
		w.missing = 0
	}
	if err != nil {
		w.missing += countLines(lines)
		w.lost += countLines(lines)
	}
}

// firstLines returns the longest prefix of b that consists of complete lines and fits in maxBytes,
// or the first line if that alone is longer.
func firstLines(b []byte, maxBytes int) []byte {
	if len(b) <= maxBytes {
		return b
	}

	end := bytes.LastIndexByte(b[:maxBytes], '\n') + 1
	if end == 0 {
		end = bytes.IndexByte(b, '\n') + 1
	}
	if end == 0 {
		end = len(b)
	}
	return b[:end]
}

func countLines(b []byte) int { return bytes.Count(b, []byte{'\n'}) }
