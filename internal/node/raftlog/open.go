package raftlog

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime/debug"
	"time"

	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"
	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/internal/base/datadir"
	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/pkg/publish"
	"github.com/cpctl/cpctl/pkg/store"
)

// lockTimeout is how long Open waits for another process to release the file. By default, bbolt
// waits forever.
const lockTimeout = 2 * time.Second

// Open opens or creates the log at path and the tail file in the same directory. It returns a
// [*store.Error] with CodeIntegrity if the file structure is corrupt.
//
// stop must stop the node. It is called at most once, by the goroutine that encounters a
// failed write or corruption. For corruption, the error passed to stop has CodeIntegrity.
func Open(fs disk.FS, path string, stop func(error)) (*Store, error) {
	return openWithin(fs, path, stop, lockTimeout)
}

func openWithin(fs disk.FS, path string, stop func(error), wait time.Duration) (_ *Store, err error) {
	if _, err := os.Lstat(path); errors.Is(err, os.ErrNotExist) {
		if err := Create(path); err != nil {
			return nil, fmt.Errorf("create raft log %s: %w", path, err)
		}
	}

	s, pages, err := openStore(path, wait, false)
	if err != nil {
		return nil, err
	}

	s.stop = stop
	s.journal = newJournal(fs, filepath.Dir(path))
	err = s.recoverJournal(pages.last)
	if err == nil {
		err = s.flushJournalLocked()
	}
	if err == nil {
		err = s.openTail(fs)
	}
	if err != nil {
		return nil, s.closeBolt(err)
	}
	return s, nil
}

// OpenReadOnly opens the log at path for reading. It creates and changes nothing, and
// makes the same checks as Open.
func OpenReadOnly(path string) (*Store, error) {
	s, pages, err := openStore(path, lockTimeout, true)
	if err != nil {
		return nil, err
	}

	s.stop = func(error) {}
	s.journal = newJournal(nil, filepath.Dir(path))
	err = s.recoverJournal(pages.last)
	if err == nil {
		err = s.readTail()
	}
	if err != nil {
		return nil, s.closeBolt(err)
	}
	return s, nil
}

// openStore opens raft.db and validates its structure and the stable store values.
func openStore(path string, wait time.Duration, readOnly bool) (*Store, *pageFile, error) {
	pages, err := checkPages(path, wait)
	if err != nil {
		return nil, nil, err
	}

	db, err := openBolt(path, wait, readOnly)
	if err != nil {
		return nil, nil, err
	}

	s := &Store{db: db, path: path, page: pages.page}
	s.begins.Store(new(SnapshotMark))
	for i, size := range pages.sizes {
		s.sizes.add(pages.first+uint64(i), size)
	}
	for key, sealed := range pages.conf {
		if _, err := openValue([]byte(key), sealed); err != nil {
			return nil, nil, errors.Join(damageError(path, "value %q: %v", key, err), db.Close())
		}
	}

	return s, pages, nil
}

// Create atomically creates an empty log at path.
func Create(path string) error {
	scratch := filepath.Join(filepath.Dir(path), disk.Unsaved+"raft.db")
	if err := os.Remove(scratch); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	defer os.Remove(scratch) // a no-op once renamed
	db, err := openBolt(scratch, lockTimeout, false)
	if err == nil {
		err = db.Close() // bbolt has already synced the file
	}
	if err != nil {
		return err
	}
	return disk.Move(disk.Real{}, scratch, path)
}

func openBolt(path string, wait time.Duration, readOnly bool) (db *raftboltdb.BoltStore, err error) {
	defer recoverPanic(&err, path)()
	db, err = raftboltdb.New(raftboltdb.Options{
		Path:                    path,
		MsgpackUseNewTimeFormat: true,
		BoltOptions: &bbolt.Options{
			Timeout:        wait,
			ReadOnly:       readOnly,
			NoFreelistSync: true,
			FreelistType:   bbolt.FreelistMapType,
		},
	})
	switch {
	case errors.Is(err, bolterrors.ErrTimeout):
		return nil, inUseError(path)
	case errors.Is(err, bolterrors.ErrInvalid), errors.Is(err, bolterrors.ErrChecksum), errors.Is(err, bolterrors.ErrVersionMismatch):
		return nil, damageError(path, "%v", err)
	case errors.Is(err, unix.ENODEV): // from mmap, or from a device that has vanished
		return nil, fmt.Errorf("open raft log %s: %w; this file system may not support memory maps: %s", path, err, datadir.Advice)
	case err != nil:
		return nil, fmt.Errorf("open raft log %s: %w", path, err)
	}

	return db, nil
}

// checkPages validates the structure of a log file. It waits until no process is writing to it.
func checkPages(path string, wait time.Duration) (*pageFile, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("open raft log %s: %w", path, err)
	}
	defer f.Close()
	for end := time.Now().Add(wait); ; time.Sleep(10 * time.Millisecond) {
		err := unix.Flock(int(f.Fd()), unix.LOCK_SH|unix.LOCK_NB)
		if err == nil {
			break
		}
		if !errors.Is(err, unix.EWOULDBLOCK) && !errors.Is(err, unix.EINTR) {
			return nil, fmt.Errorf("lock raft log %s: %w", path, err)
		}
		if time.Now().After(end) {
			return nil, inUseError(path)
		}
	}

	// Closing f would not release the lock while a child process that is starting shares the descriptor.
	defer unix.Flock(int(f.Fd()), unix.LOCK_UN)

	pages, err := readPages(f)
	if err != nil {
		return nil, damageError(path, "%v", err)
	}
	return pages, nil
}

func inUseError(path string) error {
	return fmt.Errorf("open raft log %s: %w", path, ErrInUse)
}

func damageError(path, format string, args ...any) *store.Error {
	return store.Errorf(store.CodeIntegrity, "raft log %s is damaged: %s", path, fmt.Sprintf(format, args...))
}

// tailRecord is the content of raft/tail: the last entry that was written to the log.
type tailRecord struct {
	Last uint64 `json:"last"` // index of the entry, or 0 if the log is empty
	Sum  uint32 `json:"sum"`  // checksum of the entry
}

// openTail opens the tail file and compares it with the end of the log. A single flipped bit can
// revert raft.db to an older valid state, and only the tail file reveals that entries are missing.
// The record is written after the entries and is not synced, so after a power failure it may name
// an earlier entry. That entry must still be in the log.
func (s *Store) openTail(fs disk.FS) error {
	first, last, err := s.Bounds()
	if err != nil {
		return err
	}
	if last > 0 {
		s.tail, err = s.tailAt(last)
		if err != nil {
			return err
		}
	}
	noted := s.tail
	s.tailFile, err = publish.OpenMarker(fs, s.tailPath(), &noted)
	if err != nil {
		return err
	}
	if err := s.checkEnd(noted, first, last); err != nil {
		return errors.Join(err, s.tailFile.Close())
	}
	return nil
}

// readTail is the read-only counterpart of openTail.
func (s *Store) readTail() error {
	first, last, err := s.Bounds()
	if err != nil {
		return err
	}
	var noted tailRecord
	_, err = publish.ReadMarker(s.tailPath(), &noted)
	if errors.Is(err, os.ErrNotExist) {
		return nil // the node may have crashed before creating the tail file
	}
	if err != nil {
		return err
	}
	return s.checkEnd(noted, first, last)
}

func (s *Store) tailPath() string { return filepath.Join(filepath.Dir(s.path), "tail") }

// checkEnd compares the end of the log with the tail record.
func (s *Store) checkEnd(noted tailRecord, first, last uint64) error {
	switch {
	case noted.Last > last:
		return damageError(s.path, "log ends at entry %d, but this node had written entries up to %d", last, noted.Last)
	case noted.Last >= max(first, 1):
		at, err := s.tailAt(noted.Last)
		if err == nil && at != noted {
			err = damageError(s.path, "entry %d does not match the last entry written", noted.Last)
		}
		return err
	}

	return nil
}

func (s *Store) tailAt(index uint64) (tailRecord, error) {
	_, sum, _, err := s.read(index)
	return tailRecord{index, sum}, err
}

// recoverPanic converts a bbolt panic caused by a corrupt file into an error. It also catches
// reads of mapped memory past the end of the file, which would otherwise crash the program.
// Use it as: defer recoverPanic(&err, path)().
func recoverPanic(err *error, path string) func() {
	before := debug.SetPanicOnFault(true)
	return func() {
		debug.SetPanicOnFault(before)
		if cause := recover(); cause != nil {
			*err = &panicError{damageError(path, "%v", cause)}
		}
	}
}

// panicError reports corruption that made bbolt panic. After such a panic the database is not
// closed, because bbolt may still hold its locks.
type panicError struct{ cause *store.Error }

func (b *panicError) Error() string { return b.cause.Error() }
func (b *panicError) Unwrap() error { return b.cause }

func isPanic(err error) bool {
	var b *panicError
	return errors.As(err, &b)
}
