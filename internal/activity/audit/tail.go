//go:build unix

package audit

import (
	"bytes"
	"io"

	"golang.org/x/sys/unix"
)

// fileEnd describes where the valid lines of a file end.
type fileEnd struct {
	last *Line // the last valid line, or nil
	end  int64 // offset after that line
}

// tailBytes is the initial window size of readTail. It is more than the log normally writes within
// syncDelay.
const tailBytes = 64 << 10

// readTail finds the last valid line of a file. It reads a window at the end of the file and
// follows the hash chain from the first complete line in it. If that line is invalid, it retries
// with a larger window.
func readTail(fd int, size int64) (fileEnd, error) {
	for window := int64(tailBytes); ; window *= 2 {
		start := max(size-window, 0)
		b := make([]byte, size-start)
		if err := readAt(fd, b, start); err != nil {
			return fileEnd{}, err
		}

		at := start
		if start > 0 { // the window may start in the middle of a line
			skip := bytes.IndexByte(b, '\n') + 1
			b, at = b[skip:], at+int64(skip)
			if skip == 0 {
				b = nil
			}
		}
		if t := followChain(b, at); t.last != nil || start == 0 {
			return t, nil
		}
	}
}

// followChain returns the end of the unbroken hash chain at the start of b. at is the file offset
// of b.
func followChain(b []byte, at int64) fileEnd {
	t := fileEnd{end: at}
	for {
		n := bytes.IndexByte(b, '\n')
		if n < 0 {
			return t
		}

		line, err := readLine(b[:n])
		if err != nil {
			return t
		}
		if t.last != nil && (line.Seq != t.last.Seq+1 || line.Prev != t.last.Hash) {
			return t
		}

		t.last, t.end = line, t.end+int64(n)+1
		b = b[n+1:]
	}
}

// firstSeqOf returns the sequence number of a file's first line, or fallback if it is unreadable.
func firstSeqOf(fd int, fallback uint64) uint64 {
	b := make([]byte, tailBytes)
	n, err := unix.Pread(fd, b, 0)
	if err != nil || n <= 0 {
		return fallback
	}

	line, _, _ := bytes.Cut(b[:n], []byte("\n"))
	if l, err := readLine(line); err == nil {
		return l.Seq
	}
	return fallback
}

// readAt reads len(b) bytes at an offset.
func readAt(fd int, b []byte, at int64) error {
	for len(b) > 0 {
		n, err := unix.Pread(fd, b, at)
		switch {
		case err == unix.EINTR:
		case err != nil:
			return err
		case n == 0:
			return io.ErrUnexpectedEOF
		default:
			b, at = b[n:], at+int64(n)
		}
	}

	return nil
}
