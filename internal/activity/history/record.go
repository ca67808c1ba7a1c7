//go:build unix

package history

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/internal/base/loop"
)

// Options configures a [Record].
type Options struct {
	Dir  string        // created when the first change is written
	Keep time.Duration // how long changes are retained
	Size int64         // total size in bytes above which the oldest files are deleted

	// Space reports whether the disk has free space beyond the reserve for the Raft log, and the
	// disk size in bytes (0 if unknown). If Space is nil, free space is not checked.
	Space func() (spare bool, total uint64)

	Disk disk.FS          // defaults to the operating system's file system
	Now  func() time.Time // defaults to time.Now
	Log  *slog.Logger     // defaults to discarding messages
}

const (
	gatherTime   = 20 * time.Millisecond // how long the writer waits to batch changes
	maxQueued    = 1 << 16               // maximum number of documents queued for a slow disk
	closeTimeout = 5 * time.Second       // how long Close waits for the disk
	logInterval  = time.Minute           // minimum delay between log messages about lost changes
)

// Record stores a node's history. It is safe for concurrent use.
type Record struct {
	opts Options
	lost atomic.Uint64

	pruned atomic.Bool // the oldest changes were pruned and must not be fetched again

	mu      sync.Mutex // guards the fields below
	queue   []*entry
	queued  int       // number of documents in queue
	files   []file    // sorted by revision; the last one is being written
	waiters []*waiter // calls of Wait that are blocked

	moving sync.RWMutex // read-locked while reading files, write-locked while renaming or deleting them

	wake, hurry chan struct{}
	quit        chan struct{}
	stopped     chan struct{}

	// Only the writer goroutine uses the following fields.
	writer   *writer   // writes the last file; nil until that file has a line
	failed   time.Time // time of the last disk error
	loggedAt time.Time // when a disk error was last logged
}

// entry is a queued command whose changes have not been written yet.
type entry struct {
	Change    // the fields shared by all changes of the command
	before    Point
	again     bool // the command is being replayed after a restart
	documents []Document
	written   chan struct{} // if not nil, closed once the entry is written or dropped
}

// New returns a Record. It does not touch the directory until the first call to [Record.Add] or
// [Record.Reach], because another process may still own the data directory.
func New(o Options) *Record {
	o.Disk = disk.Or(o.Disk)
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	if o.Space == nil {
		o.Space = func() (bool, uint64) { return true, 0 }
	}
	r := &Record{
		opts:    o,
		wake:    make(chan struct{}, 1),
		hurry:   make(chan struct{}, 1),
		quit:    make(chan struct{}),
		stopped: make(chan struct{}),
	}
	go r.run()
	return r
}

// Add queues the effect of a command without blocking. If the queue is full, the effect is dropped.
func (r *Record) Add(e *Effect) {
	c := e.Command
	r.add(&entry{
		Change: Change{
			Point:     e.After,
			Index:     e.Index,
			Time:      c.Time,
			Actor:     strings.Clone(c.Actor),
			RequestID: strings.Clone(c.ID),
			Operation: strings.Clone(c.Op),
		},
		before:    e.Before,
		again:     e.Again,
		documents: e.Documents,
	})
}

func (r *Record) add(e *entry) {
	r.mu.Lock()
	// Entries without documents are never dropped, because Reach queues such an entry and waits for it.
	full := len(e.documents) > 0 && r.queued > 0 && r.queued+len(e.documents) > maxQueued
	if !full {
		r.queue = append(r.queue, e)
		r.queued += len(e.documents)
	}
	r.mu.Unlock()
	if full {
		r.lost.Add(1)
		return
	}
	loop.Wake(r.wake)
}

// Reach waits until all changes up to p have been written or dropped. Changes that arrived in a Raft
// snapshot were never passed to Add, so they become a gap in the history.
func (r *Record) Reach(ctx context.Context, p Point) {
	r.mu.Lock()
	reached := len(r.files) > 0 && r.files[len(r.files)-1].to == p
	r.mu.Unlock()
	if reached {
		return
	}

	e := &entry{Change: Change{Point: p}, before: p, written: make(chan struct{})}
	r.add(e)
	loop.Wake(r.hurry)
	select {
	case <-e.written:
	case <-ctx.Done():
	}
}

// Lost returns how many commands could not be written.
func (r *Record) Lost() uint64 { return r.lost.Load() }

// Page returns the changes for a query.
func (r *Record) Page(ctx context.Context, q Query) (*Page, error) {
	r.moving.RLock()
	defer r.moving.RUnlock()
	return pageOf(ctx, r.list(), q)
}

// list returns the current file list, which the caller must not modify.
func (r *Record) list() []file {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.files
}

// Wait blocks until there are changes after a point that may match f, or ctx is done. It returns the
// point from which to continue, which is past the changes that are known not to match.
func (r *Record) Wait(ctx context.Context, after Point, f Filter) Point {
	w := &waiter{at: after, mayMatch: f.lineFilter(), woken: make(chan struct{})}
	r.mu.Lock()
	if !w.wakeIfBehind(r.files) {
		r.waiters = append(r.waiters, w)
	}
	r.mu.Unlock()

	select {
	case <-w.woken:
	case <-ctx.Done():
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	r.waiters = slices.DeleteFunc(r.waiters, func(other *waiter) bool { return other == w })
	return w.at
}

// waiter is a call of [Record.Wait]. Record.mu guards it.
type waiter struct {
	at       Point
	mayMatch func(lines []byte) bool
	woken    chan struct{}
}

// wakeIfBehind moves the waiter past the changes that cannot match. If other changes remain, it wakes
// the waiter and returns true.
func (w *waiter) wakeIfBehind(files []file) bool {
	if len(files) == 0 {
		return false
	}

	last := &files[len(files)-1]
	for _, b := range last.tail.after(w.at.Revision) {
		if !b.from.is(w.at) || w.mayMatch(b.text) {
			break
		}
		w.at = b.to
	}
	if last.to.Revision <= w.at.Revision {
		return false
	}
	close(w.woken)
	return true
}

// update replaces the list of files.
func (r *Record) update(change func(files []file) []file) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.files = change(slices.Clone(r.files)) // readers may still hold the old slice
	r.waiters = slices.DeleteFunc(r.waiters, func(w *waiter) bool { return w.wakeIfBehind(r.files) })
}

// run writes the changes until the record is closed.
func (r *Record) run() {
	defer close(r.stopped)
	select {
	case <-r.wake:
		loop.Wake(r.wake)
	case <-r.quit:
		if !r.hasQueued() {
			return
		}
	}
	r.open()
	age := time.NewTicker(time.Minute)
	defer age.Stop()
	for {
		select {
		case <-r.wake:
		case <-age.C:
			r.removeOld()
			continue
		case <-r.quit:
			r.write(r.take())
			r.finish()
			return
		}

		select {
		case <-time.After(gatherTime):
		case <-r.hurry:
		case <-r.quit:
		}
		r.write(r.take())
	}
}

// Close writes the queued changes and stops the writer. It gives up after closeTimeout.
func (r *Record) Close() {
	close(r.quit)
	select {
	case <-r.stopped:
	case <-time.After(closeTimeout):
	}
}

// hasQueued reports whether any entries are waiting to be written.
func (r *Record) hasQueued() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.queue) > 0
}

// take removes and returns all queued entries.
func (r *Record) take() []*entry {
	r.mu.Lock()
	defer r.mu.Unlock()
	queue := r.queue
	r.queue, r.queued = nil, 0
	return queue
}
