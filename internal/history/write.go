//go:build unix

package history

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/cpctl/cpctl/pkg/disk"
)

const (
	retryTime    = time.Second // after which a disk that has refused something is tried again
	fileParts    = 256         // a file has this part of the size of the record: a page reads it from its beginning
	minFile      = 16 << 10    // bytes
	totalPercent = 10          // of a disk that is too small for the size
	fileTime     = 24 * time.Hour
)

var errNoRoom = errors.New("the rest of the disk is kept for the node's log")

// fileSize returns the size in bytes at which a file is finished.
func (o Options) fileSize() int64 { return max(o.Size/fileParts, minFile) }

// open finds the files that are there.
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
		if err := f.finish(r.opts.Disk); err != nil { // a crash has left it
			r.fail(err, 0)
		}
	}
	r.update(func([]file) []file { return slices.DeleteFunc(files, file.isEmpty) })
}

// end returns the state that the record has reached. ok is false if it has none.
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

// write writes commands, and tells those who wait for them.
func (r *Record) write(queue []*entry) {
	defer func() {
		for _, e := range queue {
			if e.written != nil {
				close(e.written)
			}
		}
	}()
	if r.opts.Now().Sub(r.failed).Abs() < retryTime {
		r.lost.Add(uint64(commands(queue)))
		return
	}

	for i, e := range queue {
		if !r.follows(e) {
			continue
		}
		if err := r.append(e); err != nil {
			r.finish()
			r.fail(err, commands(queue[i:]))
			return
		}
	}
	r.show()
}

// commands returns how many entries are commands. The others are of Reach.
func commands(queue []*entry) (n int) {
	for _, e := range queue {
		if e.before != e.Point {
			n++
		}
	}
	return n
}

// follows reports whether a command has to be written, and begins a hole before it if the record lacks what has
// led to it.
func (r *Record) follows(e *entry) bool {
	end, ok := r.end()
	switch {
	case ok && e.before.is(end):
		return e.before != e.Point
	case ok && e.Revision <= end.Revision && (e.again || e.before == e.Point || r.knows(e.Point)):
		return false // it is on record. Otherwise the node has taken over an older state, as after a repair
	}

	r.show()
	r.finish()
	r.shortened.Store(false)
	r.update(func(files []file) []file {
		files = slices.DeleteFunc(files, file.isEmpty)
		return append(files, file{from: e.before, to: e.before, last: r.opts.Now()})
	})
	r.removeOthers(e.before)
	return e.before != e.Point
}

// knows reports whether the record has come through a state.
func (r *Record) knows(p Point) bool {
	r.show()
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
		return !d.Changed() || strings.HasSuffix(d.Path, "/jwks.json") // which follows from the keyset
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
		if err := r.writer.add(&c, d.Old, d.New); err != nil {
			return err
		}
	}
	return nil
}

// show lets readers see what was added, and begins another file if this one is large or old.
func (r *Record) show() {
	if r.writer == nil || r.writer.hidden == 0 {
		return
	}
	if err := r.writer.flush(); err != nil {
		r.finish()
		r.fail(err, 0)
		return
	}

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

// finish closes the file that is being written. Commands that readers do not see yet are lost.
func (r *Record) finish() {
	w := r.writer
	r.writer = nil
	if w == nil {
		return
	}
	if err := w.close(); err != nil {
		r.fail(err, 0)
	}
	r.lost.Add(w.hidden)

	r.moving.Lock()
	defer r.moving.Unlock()
	f := w.file
	f.marks = nil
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

// fail notes that the disk has refused something, and how many commands are lost by that.
func (r *Record) fail(err error, lost int) {
	r.lost.Add(uint64(lost))
	now := r.opts.Now()
	r.failed = now
	if r.loggedAt.IsZero() || now.Sub(r.loggedAt).Abs() >= logInterval {
		r.loggedAt = now
		r.opts.Log.Warn("the history cannot be written", "dir", r.opts.Dir, "error", err, "lost", r.lost.Load())
	}
}

// remove removes files.
func (r *Record) remove(which func(f file) bool) {
	r.moving.Lock()
	defer r.moving.Unlock()
	var gone []file
	r.update(func(files []file) []file {
		return slices.DeleteFunc(files, func(f file) bool {
			if which(f) {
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
			r.opts.Log.Warn("a file of the history is not removed", "path", f.path, "error", err)
		}
	}
}

// removeOthers removes the files of another past than the one that has led to a state.
func (r *Record) removeOthers(p Point) {
	r.remove(func(f file) bool {
		return !f.isEmpty() && (f.to.Revision > p.Revision || f.to.Revision == p.Revision && !f.to.is(p))
	})
}

// removeOld removes the oldest files if there is too much.
func (r *Record) removeOld() {
	most := r.opts.Size
	if _, total := r.opts.Space(); total > 0 {
		most = min(most, int64(total/100*totalPercent))
	}
	files := r.list()
	if n := len(files) - 1; n >= 0 && !files[n].isEmpty() && r.opts.Now().Sub(files[n].last) > r.opts.Keep {
		end := files[n].to
		r.finish()
		r.shortened.Store(true)
		r.remove(func(file) bool { return true })
		r.update(func([]file) []file { return []file{{from: end, to: end, last: r.opts.Now()}} })
		return
	}
	size := int64(0)
	for i, f := range slices.Backward(files) {
		size += f.size
		if i < len(files)-1 && (size > most || r.opts.Now().Sub(f.last) > r.opts.Keep) {
			oldest := f.to.Revision
			r.shortened.Store(true)
			r.remove(func(f file) bool { return f.to.Revision <= oldest })
			return
		}
	}
}
