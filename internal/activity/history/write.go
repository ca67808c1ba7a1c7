//go:build unix

package history

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/pkg/store"
)

const (
	retryTime = time.Second // delay before writing again after a disk error
	// fileParts is the number of files into which Options.Size is divided. Files must be small, because
	// a query reads each file from its start.
	fileParts    = 256
	minFile      = 16 << 10 // minimum file size, in bytes
	totalPercent = 10       // the history never uses more than this percentage of the disk
	fileTime     = 24 * time.Hour
)

var errNoRoom = errors.New("the remaining disk space is reserved for the Raft log")

// fileSize returns the size in bytes at which a file is finished.
func (o Options) fileSize() int64 { return max(o.Size/fileParts, minFile) }

// open loads the file list and cleans up after a crash.
func (r *Record) open() {
	files, err := list(r.opts.Dir)
	if err != nil {
		r.fail(err, 0)
	}
	unfinished, _ := filepath.Glob(filepath.Join(r.opts.Dir, "*"+fillSuffix))
	for _, path := range unfinished {
		if err := disk.Remove(r.opts.Disk, path); err != nil {
			r.fail(err, 0)
		}
	}
	for i := range files {
		f := &files[i]
		if !strings.HasSuffix(f.path, newSuffix) {
			continue
		}
		if f.readErr != nil { // its final name would hide the unread changes for good
			r.opts.Log.Warn("cannot read a history file; trying again at the next start", "error", f.readErr)
			continue
		}
		if err := f.finish(r.opts.Disk); err != nil { // left unfinished by a crash
			r.fail(err, 0)
		}
	}
	r.update(func([]file) []file { return slices.DeleteFunc(files, file.isEmpty) })
}

// end returns the newest point in the history. ok is false if the history is empty.
func (r *Record) end() (end Point, ok bool) {
	if r.writer != nil {
		return r.writer.reached, true
	}
	files := r.list()
	if len(files) == 0 {
		return end, false
	}
	return files[len(files)-1].to, true
}

// write writes the queued entries and wakes any callers of Reach that wait for them.
func (r *Record) write(queue []*entry) {
	defer func() {
		for _, e := range queue {
			if e.written != nil {
				close(e.written)
			}
		}
	}()
	if r.opts.Now().Sub(r.failed).Abs() < retryTime {
		r.lost.Add(uint64(countCommands(queue)))
		return
	}

	for i, e := range queue {
		if !r.advanceTo(e) {
			continue
		}
		if err := r.append(e); err != nil {
			r.finish()
			r.fail(err, countCommands(queue[i:]))
			return
		}
	}
	r.flush()
}

// countCommands returns the number of entries that are commands, excluding those queued by Reach.
func countCommands(queue []*entry) (n int) {
	for _, e := range queue {
		if e.before != e.Point {
			n++
		}
	}
	return n
}

// advanceTo prepares the history for the entry e and reports whether e needs to be written. If e does
// not directly follow the last recorded change, advanceTo leaves a gap and starts a new file. It also
// deletes files that describe states the cluster has abandoned.
func (r *Record) advanceTo(e *entry) bool {
	end, ok := r.end()
	switch {
	case ok && e.before.is(end):
		return e.before != e.Point
	case ok && e.Revision <= end.Revision && (e.again || e.before == e.Point || r.contains(e.Point)):
		// The command is already recorded. If the revision is old but this case does not match, the node
		// has gone back to an older state, as after a repair, and the code below handles that.
		return false
	}

	r.flush()
	r.finish()
	r.pruned.Store(false)
	r.update(func(files []file) []file {
		files = slices.DeleteFunc(files, file.isEmpty)
		return append(files, file{from: e.before, to: e.before, last: r.opts.Now()})
	})
	r.removeOtherTimelines(e.before)
	return e.before != e.Point
}

// contains reports whether p is on the recorded timeline.
func (r *Record) contains(p Point) bool {
	r.flush()
	page, err := r.Page(context.Background(), Query{After: p, Most: 1})
	return err != nil || len(page.Holes) == 0
}

// append adds the changes of a command to the newest file.
func (r *Record) append(e *entry) error {
	if r.writer == nil {
		if spare, _ := r.opts.Space(); !spare {
			return errNoRoom
		}
		var err error
		r.writer, err = create(r.opts.Disk, r.opts.Dir, newSuffix, e.before, r.opts.Now())
		if err != nil {
			return err
		}
	}

	documents := slices.DeleteFunc(e.documents, func(d Document) bool {
		return !d.Changed() || strings.HasSuffix(d.Path, "/jwks.json") // jwks.json is derived from the keyset
	})
	if len(documents) == 0 { // such as a restore that changes nothing
		documents = []Document{{}}
	}
	for i, d := range documents {
		c := e.Change
		c.More = i < len(documents)-1
		if d.Path != "" {
			c.Object = nameOf(d.Path)
			c.TenantUID, c.FormerTenantUID = d.TenantUID, d.FormerTenantUID
		}
		if d.Old != nil && d.New != nil && d.FormerTenantUID == "" {
			c.ChangedSecrets, _ = store.CompareSecrets(store.SecretVersions(d.Old.Bytes), store.SecretVersions(d.New.Bytes))
		}
		if err := r.writer.add(&c, d.Old, d.New); err != nil {
			return err
		}
	}
	return nil
}

// flush makes the appended commands visible to readers, and rotates the file if it is large or old.
func (r *Record) flush() {
	if r.writer == nil || r.writer.unflushed == 0 {
		return
	}
	var newest tail
	if !r.writer.spilled {
		newest = r.writer.tail.with(r.writer.to, r.writer.reached, r.writer.text)
	}
	if err := r.writer.flush(); err != nil {
		r.finish()
		r.fail(err, 0)
		return
	}

	r.writer.tail = newest
	w := r.writer.file
	r.update(func(files []file) []file {
		if last := len(files) - 1; last >= 0 && (files[last].path == w.path || files[last].isEmpty()) {
			files = files[:last]
		}
		return append(files, w)
	})
	if w.size >= r.opts.fileSize() || r.opts.Now().Sub(r.writer.begun).Abs() >= fileTime {
		r.finish()
		r.removeOld()
	}
}

// finish closes the file that is being written. Commands that were not flushed are lost.
func (r *Record) finish() {
	w := r.writer
	r.writer = nil
	if w == nil {
		return
	}
	if err := w.close(); err != nil {
		r.fail(err, 0)
	}
	r.lost.Add(w.unflushed)

	r.moving.Lock()
	defer r.moving.Unlock()
	f := w.file
	f.marks, f.tail = nil, nil
	var err error
	if f.isEmpty() {
		err = disk.Remove(r.opts.Disk, f.path)
	} else {
		err = f.finish(r.opts.Disk)
	}
	if err != nil {
		r.fail(err, 0)
	}
	r.update(func(files []file) []file {
		if i := slices.IndexFunc(files, func(g file) bool { return g.path == w.path }); i >= 0 {
			files[i] = f
		}
		return files
	})
}

// fail records a disk error and the number of commands that were lost because of it.
func (r *Record) fail(err error, lost int) {
	r.lost.Add(uint64(lost))
	now := r.opts.Now()
	r.failed = now
	if r.loggedAt.IsZero() || now.Sub(r.loggedAt).Abs() >= logInterval {
		r.loggedAt = now
		r.opts.Log.Warn("cannot write the history", "dir", r.opts.Dir, "error", err, "lost", r.lost.Load())
	}
}

// remove deletes the files for which match returns true.
func (r *Record) remove(match func(f file) bool) {
	r.moving.Lock()
	defer r.moving.Unlock()
	var gone []file
	r.update(func(files []file) []file {
		return slices.DeleteFunc(files, func(f file) bool {
			if match(f) {
				gone = append(gone, f)
				return true
			}
			return false
		})
	})
	for _, f := range gone {
		if f.path == "" {
			continue
		}
		if err := disk.Remove(r.opts.Disk, f.path); err != nil {
			r.opts.Log.Warn("cannot delete a history file", "path", f.path, "error", err)
		}
	}
}

// removeOtherTimelines deletes the files whose changes did not lead to the state p, such as changes
// that a disaster recovery discarded.
func (r *Record) removeOtherTimelines(p Point) {
	r.remove(func(f file) bool {
		diverged := f.to.Revision == p.Revision && !f.to.is(p)
		return !f.isEmpty() && (f.to.Revision > p.Revision || diverged)
	})
}

// removeOld prunes the files that exceed the size or age limit.
func (r *Record) removeOld() {
	maxSize := r.opts.Size
	if _, total := r.opts.Space(); total > 0 {
		maxSize = min(maxSize, int64(total/100*totalPercent))
	}
	files := r.list()
	if n := len(files) - 1; n >= 0 && !files[n].isEmpty() && r.opts.Now().Sub(files[n].last) > r.opts.Keep {
		end := files[n].to
		r.finish()
		r.pruned.Store(true)
		r.remove(func(file) bool { return true })
		r.update(func([]file) []file { return []file{{from: end, to: end, last: r.opts.Now()}} })
		return
	}
	size := int64(0)
	for i, f := range slices.Backward(files) {
		size += f.size
		if i < len(files)-1 && (size > maxSize || r.opts.Now().Sub(f.last) > r.opts.Keep) {
			oldest := f.to.Revision
			r.pruned.Store(true)
			r.remove(func(f file) bool { return f.to.Revision <= oldest })
			return
		}
	}
}
