//go:build unix

package audit

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/pkg/store"
)

// Log is an open audit log. Its methods may be called at the same time. Lines are in
// the order of the calls.
type Log struct {
	opts Options

	// copyMu serializes changes of the copies of other members' logs. It is never held together with mu.
	copyMu sync.Mutex

	// mu guards the fields below it, up to syncRound.
	mu          sync.Mutex
	dirFD       int       // descriptor of the directory, -1 while it is not open
	file        int       // descriptor of the newest file, -1 while it is not open
	firstSeq    uint64    // number of the first line in the newest file, 0 while it is empty
	size        int64     // of the whole lines in the newest file
	fullSize    int64     // at which the newest file is finished
	partialLine bool      // the newest file ends with a part of a line
	mustRotate  bool      // a sync has failed: the content of the file is uncertain, so no line is added to it
	lastSeq     uint64    // number of the last line
	lastHash    string    // hash of the last line
	oldFiles    []oldFile // the finished files, the oldest first
	lineBuf     []byte

	displacement string // what another program did to the newest file, until a line says it

	failure      error     // why lines cannot be written now
	lost         uint64    // number of lines that could not be written since then
	loggedAt     time.Time // when the node's log last reported the failure
	openFailedAt time.Time // when opening the files last failed
	nextLine     chan struct{}
	closed       bool

	syncRound *syncRound // the next sync
	unusedFDs []int      // descriptors of finished files, which syncLoop closes

	displacedCount atomic.Int64 // how often another program moved or changed the newest file
	hung           atomic.Bool  // the disk does not answer
	waiting        waitingLines
	dropped        atomic.Uint64 // lines that were not written because too many were waiting
	allLost        atomic.Uint64 // lines that could not be written since the start

	unsynced, syncNow chan struct{}
	quit, syncStopped chan struct{}
}

var (
	errClosed    = errors.New("it is closed")
	errDisplaced = errors.New("the file was moved, removed or replaced")
	errNoRoom    = fmt.Errorf("the rest of the disk is kept for the node's log: %w", unix.ENOSPC)
)

const (
	retryInterval = time.Second // between attempts to open the files
	logInterval   = time.Minute // between messages about the same failure
)

// Path returns the path of the newest file.
func (l *Log) Path() string { return filepath.Join(l.opts.Dir, current) }

// Failing returns the reason why lines cannot be written now, or "".
func (l *Log) Failing() string {
	_, err := withTimeout(l, func() (struct{}, error) {
		l.mu.Lock()
		defer l.mu.Unlock()
		return struct{}{}, l.failure
	})
	if err == nil {
		return ""
	}
	return err.Error()
}

// add writes lines, and before them one about lost lines. It returns how many it has written,
// which may be fewer. After an error there are none.
func (l *Log) add(lines ...waitingLine) (written int, err error) {
	if err := l.ready(); err != nil {
		return 0, err
	}
	if err := l.recordLost(); err != nil {
		return 0, err
	}
	return l.writeLines(lines)
}

// recordLost writes a line with the number of lost lines, if there are any.
func (l *Log) recordLost() error {
	if l.lost == 0 {
		return nil
	}

	text := fmt.Sprintf("lines that could not be written: %d; %v", l.lost, l.failure)
	if err := l.writeOwnLine(TypeLost, text); err != nil {
		return err
	}

	l.opts.Log.Warn("the audit log is written again", "file", l.Path(), "lost", l.lost)
	l.lost = 0
	return nil
}

// ready prepares the newest file for another line. It opens the file if necessary, cuts
// off an incomplete line, and rotates a full file.
func (l *Log) ready() error {
	if l.closed {
		return errClosed
	}

	spare, disk := l.opts.Space()
	if !spare {
		return errNoRoom
	}

	l.checkPlaceLocked()
	if l.file < 0 {
		if !l.openFailedAt.IsZero() && l.opts.Now().Sub(l.openFailedAt).Abs() < retryInterval {
			return l.failure
		}
		if err := l.open(); err != nil {
			l.openFailedAt = l.opts.Now()
			return err
		}
		l.openFailedAt = time.Time{}
	}

	if l.partialLine {
		if err := l.opts.Disk.Truncate(l.file, l.size); err != nil {
			return fmt.Errorf("cut off a broken line: %w", err)
		}
		l.partialLine = false
	}

	one, all := l.opts.limits(disk)
	l.fullSize = one
	if l.size > 0 && (l.mustRotate || l.size >= one) {
		return l.rotate(all - one)
	}
	return nil
}

// writeOwnLine writes a line about the log itself.
func (l *Log) writeOwnLine(kind, text string) error {
	e := Event{Actor: systemActor, Type: kind, Result: OK, Message: text}
	_, err := l.writeLines([]waitingLine{{e, l.opts.Now()}})
	return err
}

// maxWrite is the size in bytes from which a write takes no further line.
const maxWrite = 64 << 10

// writeLines writes lines with a single call, until the file is full or the write is long.
func (l *Log) writeLines(lines []waitingLine) (written int, err error) {
	b := l.lineBuf[:0]
	hash := l.lastHash
	for written == 0 || written < len(lines) && len(b) < maxWrite && l.size+int64(len(b)) < l.fullSize {
		line := lines[written]
		written++
		b, hash = appendLine(b, l.lastSeq+uint64(written), line.at, l.opts.Node, line.event, hash)
	}
	l.lineBuf = b
	if err := l.opts.Disk.Pwrite(l.file, b, l.size); err != nil {
		l.partialLine = l.opts.Disk.Truncate(l.file, l.size) != nil
		return 0, fmt.Errorf("write: %w", err)
	}

	if l.firstSeq == 0 {
		l.firstSeq = l.lastSeq + 1
	}
	l.lastSeq += uint64(written)
	l.lastHash = hash
	l.size += int64(len(b))
	notify(l.unsynced)
	if l.nextLine != nil {
		close(l.nextLine)
		l.nextLine = nil
	}
	return written, nil
}

// Lost returns how many lines could not be written since the log was opened.
func (l *Log) Lost() uint64 { return l.allLost.Load() }

// countLost counts a line that could not be written.
func (l *Log) countLost(err error) {
	l.lost++
	l.allLost.Add(1)
	l.setFailure(err)
}

// setFailure stores the reason of a failure and reports it in the node's log, but not
// for each line.
func (l *Log) setFailure(err error) {
	l.failure = err
	if now := l.opts.Now(); l.loggedAt.IsZero() || now.Sub(l.loggedAt).Abs() >= logInterval {
		l.loggedAt = now
		l.opts.Log.Error("the audit log cannot be written", "file", l.Path(), "error", err, "lost", l.lost, "required", l.opts.Required)
	}
}

// unavailableError returns the error for a change that cannot be recorded.
func (l *Log) unavailableError(err error) *store.Error {
	return store.Errorf(store.CodeUnavailable, "node %q was started with --audit-required and cannot write its audit log %s: %v; nothing was changed",
		l.opts.Node, l.Path(), err).WithHint("see to that disk, or ask another node")
}

// Close syncs all lines and closes the log. It waits at most closeTimeout for a disk
// that does not answer.
func (l *Log) Close() error { return l.closeWithin(closeTimeout) }

// close closes the log without a timeout.
func (l *Log) close() error {
	l.mu.Lock()
	if l.closed {
		l.mu.Unlock()
		return nil
	}

	l.checkPlaceLocked()
	if (l.lost > 0 || l.file < 0) && l.ready() == nil {
		_ = l.recordLost() // the node's log already has the number
	}
	l.closed = true
	l.mu.Unlock()
	close(l.quit)
	<-l.syncStopped
	l.mu.Lock()
	defer l.mu.Unlock()
	err := l.failure
	l.closeFiles()
	l.closeUnused()
	if l.nextLine != nil {
		close(l.nextLine)
		l.nextLine = nil
	}
	return err
}

// closeFiles gives up the open files. Their descriptors are closed after the sync that
// may be using them.
func (l *Log) closeFiles() {
	for _, fd := range []int{l.file, l.dirFD} {
		if fd >= 0 {
			l.unusedFDs = append(l.unusedFDs, fd)
		}
	}
	l.file = -1
	l.dirFD = -1
}

// closeUnused closes the descriptors of finished files.
func (l *Log) closeUnused() {
	for _, fd := range l.unusedFDs {
		unix.Close(fd)
	}
	l.unusedFDs = nil
}

// notify sends to a channel with a buffer of one, unless it is full.
func notify(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Wait waits until there is a line after seq, or the context is done, or the log is
// closed.
func (l *Log) Wait(ctx context.Context, seq uint64) {
	more, err := withTimeout(l, func() (chan struct{}, error) { return l.lineAfter(seq), nil })
	if err == nil && more == nil {
		return
	}

	select {
	case <-more: // never, if the disk hangs
	case <-ctx.Done():
	}
}

// lineAfter returns a channel that is closed with the next line. It returns nil if
// there is a line after seq, or if the log is closed.
func (l *Log) lineAfter(seq uint64) chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.lastSeq > seq || l.closed {
		return nil
	}
	if l.nextLine == nil {
		l.nextLine = make(chan struct{})
	}
	return l.nextLine
}
