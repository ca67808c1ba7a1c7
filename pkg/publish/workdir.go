package publish

import (
	"fmt"
	"math"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/internal/base/disk"
)

// workDirName is the directory that holds temporary files, staged trees, and removed directories
// that are waiting to be deleted.
const workDirName = "restore.tmp"

// readerGrace is how long a removed tree is kept, so that readers that have it open can finish.
const readerGrace = 10 * time.Second

// workDirIdleTime is how long the work directory is kept after it becomes empty.
const workDirIdleTime = 3 * time.Second

// workDir is the directory restore.tmp. It is removed only after it has been empty for a while.
// Otherwise a busy node would recreate it for every batch, and creating files in a new directory is
// slow.
type workDir struct {
	sys            disk.FS
	parent         int // descriptor of the parent directory
	fd             int // -1 while it does not exist
	used           time.Time
	lastName       int // counter for newName
	pendingDeletes []pendingDelete

	grace    time.Duration // time before a tree is deleted
	idleTime time.Duration // time after which the empty directory is removed

	hasRoom func() bool // reports whether the files may use more disk space; nil means always
	roomMu  sync.Mutex  // serializes the calls of hasRoom
}

// pendingDelete is a directory that will be deleted.
type pendingDelete struct {
	name  string
	after time.Time
	tree  bool // the directory is a replaced copy of data/ or of a tenant's directory
}

// open creates and opens the directory if necessary.
func (w *workDir) open() error {
	w.used = time.Now()
	if w.fd >= 0 {
		return nil
	}
	if err := w.sys.Mkdir(w.parent, workDirName, 0o700); err != nil && err != unix.EEXIST {
		return fmt.Errorf("create %s: %w", workDirName, err)
	}

	fd, err := disk.OpenDir(w.parent, workDirName)
	if err != nil {
		return fmt.Errorf("open %s: %w", workDirName, err)
	}

	w.fd = fd
	return nil
}

// tempFile writes b to a new temporary file and returns the file's open descriptor and name.
func (w *workDir) tempFile(perm permissions, b []byte) (fd int, name string, err error) {
	if err := w.checkRoom(); err != nil {
		return -1, "", err
	}
	if err := w.open(); err != nil {
		return -1, "", err
	}
	name = w.newName()
	fd, err = createFile(w.sys, perm, w.fd, name, b)
	return fd, name, err
}

// deleteFile deletes a file immediately. If name is a directory, its deletion is scheduled instead.
func (w *workDir) deleteFile(name string) error {
	switch err := w.sys.Unlink(w.fd, name); err {
	case nil, unix.ENOENT:
		return nil
	case unix.EISDIR, unix.EPERM:
		w.deleteLater(name)
		return nil
	default:
		return err
	}
}

// newName returns an unused name.
func (w *workDir) newName() string {
	w.lastName++
	return strconv.Itoa(w.lastName)
}

// removeLater moves a directory into the work directory and schedules its deletion.
func (w *workDir) removeLater(dir int, name string) error {
	if err := w.open(); err != nil {
		return err
	}

	n := w.newName()
	if err := w.sys.Rename(dir, name, w.fd, n); err != nil {
		w.removeIfIdle()
		return err
	}

	w.deleteLater(n)
	return nil
}

// deleteLater schedules a subdirectory of the work directory for deletion after the grace period.
func (w *workDir) deleteLater(name string) {
	w.pendingDeletes = append(w.pendingDeletes, pendingDelete{name: name, after: time.Now().Add(w.grace)})
}

// deleteTreeLater is like deleteLater, but for a directory that a new copy has replaced. At most two such
// directories are kept, because disk space matters more than a very slow reader.
func (w *workDir) deleteTreeLater(name string) {
	trees := 0
	for i := len(w.pendingDeletes) - 1; i >= 0; i-- {
		if w.pendingDeletes[i].tree {
			trees++
		}
		if trees > 1 {
			w.pendingDeletes[i].after = time.Time{}
		}
	}

	w.pendingDeletes = append(w.pendingDeletes, pendingDelete{name: name, after: time.Now().Add(w.grace), tree: true})
}

// nextDeletion returns the time of the next deletion.
func (w *workDir) nextDeletion() (next time.Time, ok bool) {
	if len(w.pendingDeletes) > 0 {
		next, ok = w.pendingDeletes[0].after, true
	}
	if end := w.used.Add(w.idleTime); !ok && w.fd >= 0 {
		next, ok = end, true
	}
	return next, ok
}

// expireAll makes all pending deletions due now. It is used when disk space is low and at shutdown.
func (w *workDir) expireAll() {
	w.used = time.Time{}
	for i := range w.pendingDeletes {
		w.pendingDeletes[i].after = time.Time{}
	}
}

// deleteExpired deletes entries whose grace period has passed, and reports whether more are due.
// budget limits the number of entries. Entries that cannot be deleted are left until the next start.
func (w *workDir) deleteExpired(now time.Time, budget int) (more bool, err error) {
	for len(w.pendingDeletes) > 0 && !now.Before(w.pendingDeletes[0].after) {
		done, err := w.delete(w.pendingDeletes[0].name, &budget)
		if err != nil {
			err = fmt.Errorf("delete %s/%s: %w", workDirName, w.pendingDeletes[0].name, err)
			w.pendingDeletes = w.pendingDeletes[1:]
			return true, err
		}
		if !done {
			return true, nil
		}
		w.pendingDeletes = w.pendingDeletes[1:]
	}

	w.removeIfIdle()
	return false, nil
}

// delete deletes a directory. It deletes a tree's marker file first, so that a reader that still has
// the tree open can tell that the files are no longer valid.
func (w *workDir) delete(name string, budget *int) (done bool, err error) {
	if *budget <= 0 {
		return false, nil
	}
	if fd, err := disk.OpenDir(w.fd, name); err == nil {
		err := w.sys.Unlink(fd, appliedName)
		unix.Close(fd)
		if err == nil {
			*budget--
		} else if err != unix.ENOENT {
			return false, err
		}
	}
	return disk.RemoveAll(w.sys, w.fd, name, budget)
}

// deleteNow deletes a staged tree that is not needed.
func (w *workDir) deleteNow(name string) error {
	unlimited := math.MaxInt
	_, err := disk.RemoveAll(w.sys, w.fd, name, &unlimited)
	w.removeIfIdle()
	return err
}

// removeIfEmpty removes the work directory immediately if it is empty. If another process has already
// removed the directory, it just closes the descriptor.
func (w *workDir) removeIfEmpty() {
	w.used = time.Time{}
	w.removeIfIdle()
}

// removeIfIdle removes the work directory if it has been empty for a while.
func (w *workDir) removeIfIdle() {
	if w.fd < 0 || len(w.pendingDeletes) > 0 || time.Since(w.used) < w.idleTime {
		return
	}
	_ = w.sys.Rmdir(w.parent, workDirName) // if a file could not be deleted, the next start tries again
	unix.Close(w.fd)
	w.fd = -1
}
