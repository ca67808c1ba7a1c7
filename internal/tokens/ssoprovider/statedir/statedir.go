// Package statedir implements the --state-dir of cpctl-provider: a [provider.Store] in a bbolt file, and a
// generated secret key.
//
// The directory has the files lock, secret.key, which is read like --secret-key-file, and store.db. In
// store.db, the bucket "meta" has the format's version and a random ID. The bucket "entries" maps each key
// to an [entry], and its sequence number is the sum of their checksums.
//
// A write returns when it is on disk. One goroutine commits all writes that are waiting in a single
// transaction, so concurrent requests share a sync, and a lone request waits for nobody. Unfinished logins
// stay in memory, and a transaction that changes nothing is not committed, so anonymous callers cause no writes.
//
// bbolt has no checksums for its data, and a lost entry could be a revocation. So each entry has a
// checksum, the file has the sum of them all, and [Open] verifies both.
//
// This file opens and verifies the directory, private.go keeps other users out, store.go reads and writes entries,
// and shares.go limits them.
package statedir

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime/debug"
	"time"

	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"

	"github.com/cpctl/cpctl/internal/base/datadir"
	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/pkg/provider"
)

const (
	storeFile = "store.db"
	keyFile   = "secret.key"

	format   = "1"
	pageSize = 4096
)

var (
	entriesBucket = []byte("entries")
	metaBucket    = []byte("meta")
	formatKey     = []byte("format")
	idKey         = []byte("id")
)

// errDamaged is wrapped by the errors about a file that is not what this package wrote.
var errDamaged = errors.New("damaged")

// Open makes a state directory private, locks it, and creates what is missing. It writes nothing to a complete directory, so
// it succeeds on a full disk.
func Open(dir string) (_ *Store, err error) {
	if err := disk.MakeAll(disk.Real{}, filepath.Clean(dir)); err != nil {
		return nil, err
	}
	if err := makePrivate(dir); err != nil {
		return nil, err
	}
	lock, err := datadir.Lock(dir)
	if err != nil {
		return nil, fmt.Errorf("%w; each provider needs a writable directory of its own, or --redis", err)
	}
	defer func() {
		if err != nil {
			lock.Close()
		}
	}()

	s := &Store{dir: dir, lock: lock, unfinished: provider.NewMemory(), shares: newShares(), writes: make(chan *write), closing: make(chan struct{})}
	if _, err := os.Stat(s.KeyFile()); errors.Is(err, fs.ErrNotExist) {
		if err := disk.Save(disk.Real{}, s.KeyFile(), []byte(rand.Text()+rand.Text()+"\n")); err != nil {
			return nil, err
		}
	}
	path := filepath.Join(dir, storeFile)
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		if err := create(path); err != nil {
			return nil, err
		}
		s.created = time.Now()
	}
	if err := makePrivate(dir); err != nil { // a shared folder ignores the modes of new files
		return nil, err
	}
	if s.db, s.id, err = open(path, &bbolt.Options{Timeout: time.Minute}); err != nil { // a running Check holds bbolt's lock
		return nil, err
	}
	// A killed process may have left its last transaction in the page cache only.
	if err := s.db.Sync(); err != nil {
		return nil, errors.Join(err, s.db.Close())
	}
	s.workers.Go(s.commitWrites)
	return s, nil
}

// Check verifies a state directory without changing it. It skips one that is new or in use.
func Check(dir string) error {
	if os.Geteuid() != 0 { // root may be checking for the provider's user
		if _, err := findExposed(dir); err != nil {
			return err
		}
	}
	db, _, err := open(filepath.Join(dir, storeFile), &bbolt.Options{ReadOnly: true, PreLoadFreelist: true, Timeout: time.Millisecond})
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, bolterrors.ErrTimeout):
		return nil
	case err != nil:
		return err
	}
	return db.Close()
}

// create writes an empty store under a temporary name, so that an incomplete file at path always means damage.
func create(path string) error {
	temporary := path + ".new"
	os.Remove(temporary)
	db, err := bbolt.Open(temporary, 0o600, &bbolt.Options{PageSize: pageSize})
	if err != nil {
		return err
	}
	err = db.Update(func(tx *bbolt.Tx) error {
		meta, err := tx.CreateBucket(metaBucket)
		if err != nil {
			return err
		}
		_, err = tx.CreateBucket(entriesBucket)
		return errors.Join(err, meta.Put(formatKey, []byte(format)), meta.Put(idKey, []byte(rand.Text()[:10])))
	})
	if err := errors.Join(err, db.Close()); err != nil {
		return err
	}
	return disk.Move(disk.Real{}, temporary, path)
}

// open opens and verifies an existing store, and returns its ID.
func open(path string, options *bbolt.Options) (db *bbolt.DB, id string, err error) {
	err = guard(func() error {
		if err := checkMetaPages(path); err != nil {
			return err
		}
		if db, err = bbolt.Open(path, 0o600, options); err != nil {
			return fmt.Errorf("open %s: %w", path, err)
		}
		defer func() {
			if id == "" {
				db.Close()
			}
		}()
		return db.View(func(tx *bbolt.Tx) error {
			meta := tx.Bucket(metaBucket)
			if found := string(meta.Get(formatKey)); found != format {
				return fmt.Errorf("%s has format %q, which this version does not support", path, found)
			}
			if err := checkEntries(tx); err != nil {
				return err
			}
			if id = string(meta.Get(idKey)); id == "" {
				return fmt.Errorf("%w: it has no ID", errDamaged)
			}
			return nil
		})
	})
	if errors.Is(err, errDamaged) {
		err = fmt.Errorf("%s is %w; delete it and restart the provider, which logs everybody out", path, err)
	}
	return db, id, err
}

// checkMetaPages verifies both of bbolt's meta pages. If the newer one is damaged, bbolt would silently drop the
// last transaction. It then reads the whole file, which is much faster than the page faults of checkEntries.
func checkMetaPages(path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	const start, end = 16, 72 // of the fields that the checksum covers; it follows them
	page := make([]byte, pageSize)
	for range 2 {
		_, err := io.ReadFull(file, page)
		if err != nil && err != io.EOF && err != io.ErrUnexpectedEOF {
			return err // the file may be intact
		}
		sum := fnv.New64a()
		sum.Write(page[start:end])
		if err != nil || sum.Sum64() != binary.NativeEndian.Uint64(page[end:]) {
			return fmt.Errorf("%w: its header is invalid", errDamaged)
		}
	}
	_, err = io.Copy(io.Discard, file)
	return err
}

// checkEntries verifies all entries, and then the tree. The order matters, because bbolt checks the tree in
// a goroutine of its own, where guard cannot catch a read past the end of the file.
func checkEntries(tx *bbolt.Tx) error {
	entries := tx.Bucket(entriesBucket)
	var total uint64
	err := entries.ForEach(func(key, stored []byte) error {
		e, err := decode(key, stored)
		total += uint64(e.checksum)
		if err == nil && entries.Get(key) == nil { // unlike ForEach, a search reads the keys in branch pages
			err = fmt.Errorf("%w: an entry cannot be found by its key", errDamaged)
		}
		return err
	})
	if err != nil {
		return err
	}
	if total != entries.Sequence() {
		return fmt.Errorf("%w: entries are missing or outdated", errDamaged)
	}

	// bbolt's check trusts the lengths of pages, and accepts free pages that do not exist.
	id, free, end := 2, 0, int(tx.Size()/pageSize)
	for ; id < end; id++ {
		page, err := tx.Page(id)
		if err != nil {
			return err
		}
		if page.Type == "free" {
			free++
		} else {
			id += page.OverflowCount
		}
	}
	if id != end || free != tx.DB().Stats().FreePageN {
		return fmt.Errorf("%w: its pages do not add up", errDamaged)
	}
	for problem := range tx.Check(bbolt.WithKVStringer(omitKeys{})) {
		err = fmt.Errorf("%w: %.200v", errDamaged, problem)
	}
	return err
}

// omitKeys keeps bbolt's check from printing a key, whose length may be damaged.
type omitKeys struct{}

func (omitKeys) KeyToString([]byte) string   { return "" }
func (omitKeys) ValueToString([]byte) string { return "" }

// guard calls f, and reports the panics and memory faults that a damaged file causes in bbolt as an error.
func guard(f func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("%w: %.200v", errDamaged, cause)
		}
	}()
	return f()
}

// Origin implements [provider.Volatile].
func (s *Store) Origin() (id string, created time.Time) { return s.id, s.created }

// KeyFile returns the path of the generated secret key.
func (s *Store) KeyFile() string { return filepath.Join(s.dir, keyFile) }

// Close waits for the running transaction, and unlocks the directory.
func (s *Store) Close() error {
	close(s.closing)
	s.workers.Wait()
	if s.broken.Load() == nil { // after a panic, bbolt may still hold its locks
		s.db.Close()
	}
	return s.lock.Close()
}
