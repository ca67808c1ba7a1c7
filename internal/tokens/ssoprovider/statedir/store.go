package statedir

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/bbolt"

	"github.com/cpctl/cpctl/pkg/provider"
)

// Store implements [provider.Store], [provider.Swapper] and [provider.Volatile]. It is safe for concurrent use.
type Store struct {
	dir, id    string
	created    time.Time // zero unless this process has created the file
	lock       *os.File
	db         *bbolt.DB
	unfinished *provider.Memory
	shares     shares // only commitWrites uses them

	writes  chan *write
	closing chan struct{}
	workers sync.WaitGroup

	// committing is the batch that is being written. bbolt shows a transaction to readers before its last
	// sync, so they wait if their key is in this batch.
	committing atomic.Pointer[batch]
	// lastErr is the result of the last transaction that had something to write.
	lastErr atomic.Pointer[error]
	// broken is set once the file cannot be trusted. All operations then fail.
	broken atomic.Pointer[error]
}

// A write changes one entry, if accept returns true for its current value, which is nil if there is none.
type write struct {
	key    string
	accept func(current []byte) bool
	value  []byte
	until  time.Time // a time in the past deletes the entry

	owner   owner
	refused error // set if the owner has no space left

	done chan error // nil if nobody waits
}

type batch struct {
	keys    map[string]bool
	done    chan struct{}
	started time.Time
}

// stallTime is how long an operation waits for the disk.
const stallTime = 10 * time.Second

var errStalled = fmt.Errorf("the disk of --state-dir has not responded for %s", stallTime)

// maxBatch limits the writes in one transaction.
const maxBatch = 1000

// entry is a stored value. In the file, it is a CRC-32C of the key and the remaining fields, the expiration
// time in Unix milliseconds, and the value.
type entry struct {
	checksum uint32
	until    int64
	value    []byte
}

const checksumSize, headerSize = 4, 12

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func checksum(key, stored []byte) uint32 {
	return crc32.Update(crc32.Checksum(key, castagnoli), castagnoli, stored[checksumSize:])
}

// decode returns the zero entry, which has expired, if stored is nil.
func decode(key, stored []byte) (entry, error) {
	if stored == nil {
		return entry{}, nil
	}
	if len(stored) < headerSize || checksum(key, stored) != binary.BigEndian.Uint32(stored) {
		return entry{}, fmt.Errorf("%w: an entry has a wrong checksum", errDamaged)
	}
	return entry{binary.BigEndian.Uint32(stored), int64(binary.BigEndian.Uint64(stored[checksumSize:])), stored[headerSize:]}, nil
}

// current returns the value, or nil if it has expired. The value is valid only during the transaction.
func (e entry) current() []byte {
	if e.until <= time.Now().UnixMilli() {
		return nil
	}
	return e.value
}

// Get implements [provider.Store]. It returns only what is on disk.
func (s *Store) Get(ctx context.Context, key string) (value []byte, err error) {
	if provider.IsUnfinished(key) {
		return s.unfinished.Get(ctx, key)
	}
	err = s.use(func() error {
		return s.db.View(func(tx *bbolt.Tx) error {
			e, err := decode([]byte(key), tx.Bucket(entriesBucket).Get([]byte(key)))
			value = bytes.Clone(e.current())
			return err
		})
	})
	if b := s.committing.Load(); b != nil && b.keys[key] {
		select {
		case <-b.done:
		case <-time.After(stallTime):
			return nil, errStalled
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	if err := cmp.Or(err, load(&s.broken)); err != nil {
		return nil, err
	}
	return value, nil
}

// Put implements [provider.Store].
func (s *Store) Put(ctx context.Context, key string, value []byte, until time.Time) error {
	if provider.IsUnfinished(key) {
		return s.unfinished.Put(ctx, key, value, until)
	}
	return s.submit(ctx, &write{key: key, value: value, until: until, accept: func([]byte) bool { return true }})
}

// Take implements [provider.Store].
func (s *Store) Take(ctx context.Context, key string) ([]byte, error) {
	if provider.IsUnfinished(key) {
		return s.unfinished.Take(ctx, key)
	}
	var taken []byte
	accept := func(current []byte) bool {
		taken = bytes.Clone(current)
		return current != nil
	}
	if err := s.submit(ctx, &write{key: key, accept: accept}); err != nil {
		return nil, err
	}
	return taken, nil
}

// CompareAndSwap implements [provider.Swapper].
func (s *Store) CompareAndSwap(ctx context.Context, key string, old, value []byte, until time.Time) (bool, error) {
	if provider.IsUnfinished(key) {
		return s.unfinished.CompareAndSwap(ctx, key, old, value, until)
	}
	var swapped bool
	accept := func(current []byte) bool {
		swapped = (current == nil) == (old == nil) && bytes.Equal(current, old)
		return swapped
	}
	if err := s.submit(ctx, &write{key: key, value: value, until: until, accept: accept}); err != nil {
		return false, err
	}
	return swapped, nil
}

// Err returns an error if the store is damaged or stalled, or its last write failed.
func (s *Store) Err() error { return cmp.Or(load(&s.broken), s.stalled(), load(&s.lastErr)) }

func (s *Store) stalled() error {
	if b := s.committing.Load(); b != nil && time.Since(b.started) >= stallTime {
		return errStalled
	}
	return nil
}

func load(p *atomic.Pointer[error]) error {
	if err := p.Load(); err != nil {
		return *err
	}
	return nil
}

// use calls f, which uses the database, unless the store is broken.
func (s *Store) use(f func() error) error {
	if err := load(&s.broken); err != nil {
		return err
	}
	err := guard(f)
	if errors.Is(err, errDamaged) { // in a mapped file, a read error looks the same
		err = fmt.Errorf("%s is unreadable or %w; restart the provider, which verifies the file", filepath.Join(s.dir, storeFile), err)
		s.broken.CompareAndSwap(nil, &err)
	}
	return err
}

// submit waits until w is on disk. If ctx ends or the disk stalls first, the write may still happen.
func (s *Store) submit(ctx context.Context, w *write) error {
	if err := s.stalled(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, stallTime, errStalled)
	defer cancel()
	w.owner.tenant, w.owner.service = provider.OwnerOf(ctx)
	w.done = make(chan error, 1)
	select {
	case s.writes <- w:
	case <-s.closing:
		return os.ErrClosed
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	select {
	case err := <-w.done:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// commitWrites commits the waiting writes until the store is closed. Between commits, it removes expired entries.
func (s *Store) commitWrites() {
	sweeps := time.NewTicker(sweepInterval)
	defer sweeps.Stop()
	var nextKey []byte
	for {
		var writes []*write
		select {
		case <-s.closing:
			return
		case w := <-s.writes:
			writes = append(writes, w)
		case <-sweeps.C:
			nextKey = s.sweep(nextKey)
			if s.Err() != nil { // find out whether the disk has recovered, even if no request needs it
				writes = append(writes, &write{key: "probe", until: time.Now().Add(time.Minute), accept: func([]byte) bool { return true }})
			}
		}
		for waiting := true; waiting && len(writes) < maxBatch; {
			select {
			case w := <-s.writes:
				writes = append(writes, w)
			default:
				waiting = false
			}
		}
		if len(writes) > 0 {
			s.commitBatch(writes)
		}
	}
}

// commitBatch commits writes, and notifies those who wait for them.
func (s *Store) commitBatch(writes []*write) error {
	b := &batch{keys: map[string]bool{}, done: make(chan struct{}), started: time.Now()}
	for _, w := range writes {
		b.keys[w.key] = true
	}
	s.committing.Store(b)
	err := s.use(func() error { return s.commit(writes) })
	s.committing.Store(nil)
	close(b.done)
	for _, w := range writes {
		if w.done != nil {
			w.done <- cmp.Or(err, w.refused)
		}
	}
	return err
}

// commit applies writes in one transaction.
func (s *Store) commit(writes []*write) error {
	tx, err := s.db.Begin(true)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	entries, id := tx.Bucket(entriesBucket), tx.ID()
	free := diskSpace(s.dir) + int64(s.db.Stats().FreeAlloc)
	var changed bool
	for _, w := range writes {
		applied, err := w.apply(entries, &s.shares, free)
		if err != nil {
			return err
		}
		changed = changed || applied
	}
	if !changed {
		return nil
	}

	err = commitTx(tx)
	s.lastErr.Store(&err)
	// A full disk leaves the previous state in place. But if only the last sync failed, readers would see
	// changes that may not be on disk.
	isVisible := func(tx *bbolt.Tx) error {
		if tx.ID() >= id {
			return err
		}
		return nil
	}
	if err != nil && s.db.View(isVisible) != nil {
		broken := fmt.Errorf("%s failed to sync, so the provider must be restarted: %w", s.db.Path(), err)
		s.broken.CompareAndSwap(nil, &broken)
	}
	return err
}

// commitTx is replaced by tests that delay or fail the last sync.
var commitTx = (*bbolt.Tx).Commit

// apply reports whether it changed the bucket. The bucket's sequence is the sum of its entries' checksums.
func (w *write) apply(entries *bbolt.Bucket, shares *shares, free int64) (bool, error) {
	key := []byte(w.key)
	old, err := decode(key, entries.Get(key))
	if err != nil || !w.accept(old.current()) {
		return false, err
	}
	total := entries.Sequence() - uint64(old.checksum)
	if !w.until.After(time.Now()) {
		return old.value != nil, errors.Join(entries.Delete(key), entries.SetSequence(total))
	}
	if old.current() == nil && w.owner.tenant != "" {
		if w.refused = shares.add(w, free); w.refused != nil {
			return false, nil
		}
	}
	stored := slices.Concat(make([]byte, headerSize), w.value)
	binary.BigEndian.PutUint64(stored[checksumSize:], uint64(w.until.UnixMilli()))
	sum := checksum(key, stored)
	binary.BigEndian.PutUint32(stored, sum)
	return true, errors.Join(entries.Put(key, stored), entries.SetSequence(total+uint64(sum)))
}

// Each sweep examines the next sweepSize entries. That outpaces the writes, and needs no index by time.
const (
	sweepInterval = time.Second
	sweepSize     = 5000
)

// sweep deletes expired entries, starting at a key, and returns the key at which to continue. A deletion needs
// free pages too, so on a full disk, it starts with as few entries as fit.
func (s *Store) sweep(from []byte) (next []byte) {
	s.shares.expire()
	writes, next := s.findExpired(from)
	for size := len(writes); size > 0; size = min(size, len(writes)) {
		if s.commitBatch(writes[:size]) != nil {
			size /= 2
		} else {
			writes, size = writes[size:], 2*size
		}
	}
	return next
}

// findExpired returns the writes that delete expired entries, starting at a key, and the key at which to continue.
func (s *Store) findExpired(from []byte) (writes []*write, next []byte) {
	s.use(func() error { // use records damage, and there is no other error to handle
		return s.db.View(func(tx *bbolt.Tx) error {
			cursor := tx.Bucket(entriesBucket).Cursor()
			key, stored := cursor.Seek(from)
			for i := 0; key != nil && i < sweepSize; i++ {
				e, err := decode(key, stored)
				if err != nil {
					return err
				}
				if e.current() == nil {
					writes = append(writes, &write{key: string(key), accept: func(current []byte) bool { return current == nil }})
				}
				key, stored = cursor.Next()
			}
			next = bytes.Clone(key)
			return nil
		})
	})
	return writes, next
}
