package statedir

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"go.etcd.io/bbolt"

	"github.com/cpctl/cpctl/test/support/storetest"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func openStore(t testing.TB, dir string) *Store {
	t.Helper()
	s, err := Open(dir)
	must(t, err)
	return s
}

// inspect returns the number of commits so far, and of entries in the file.
func (s *Store) inspect() (commits, entries int) {
	s.db.View(func(tx *bbolt.Tx) error {
		commits, entries = tx.ID(), tx.Bucket(entriesBucket).Stats().KeyN
		return nil
	})
	return commits, entries
}

func TestStore(t *testing.T) {
	dir := t.TempDir()
	s := openStore(t, dir)
	storetest.Run(t, s)
	must(t, s.Close())
	must(t, Check(dir)) // the sum of the checksums is still right
}

func TestAnonymousCallersCauseNoCommits(t *testing.T) {
	s := openStore(t, t.TempDir())
	defer s.Close()
	before, _ := s.inspect()
	storetest.Put(t, s, "login:a", []byte("value"), storetest.InAnHour())
	s.CompareAndSwap(t.Context(), "poll:a", nil, []byte("value"), storetest.InAnHour())
	s.CompareAndSwap(t.Context(), "refresh:unknown", []byte("old"), []byte("value"), storetest.InAnHour())
	s.Take(t.Context(), "code:unknown")
	if after, _ := s.inspect(); after != before {
		t.Errorf("%d commits", after-before)
	}
}

func TestExpiredEntriesAreRemovedWithoutWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openStore(t, t.TempDir())
		defer s.Close()
		var callers sync.WaitGroup
		for i := range sweepSize + 100 {
			callers.Go(func() { s.Put(t.Context(), fmt.Sprint("code:", i), nil, time.Now().Add(time.Second)) })
		}
		callers.Wait()
		storetest.Put(t, s, "session", nil, storetest.InAnHour())
		time.Sleep(4 * sweepInterval)
		if _, entries := s.inspect(); entries != 1 {
			t.Errorf("%d entries remain, want 1", entries)
		}
	})
}

// bbolt shows a transaction before its last sync. The test holds the commit at that point.
func TestReadersAndWritersWaitForTheSync(t *testing.T) {
	defer func() { commitTx = (*bbolt.Tx).Commit }()
	for _, syncErr := range []error{nil, syscall.EIO} {
		synctest.Test(t, func(t *testing.T) {
			s := openStore(t, t.TempDir())
			defer s.Close()
			synced := make(chan struct{})
			commitTx = func(tx *bbolt.Tx) error {
				err := tx.Commit()
				<-synced
				return errors.Join(err, syncErr)
			}
			results := make(chan error, 20)
			put := func(key string) { results <- s.Put(t.Context(), key, []byte("value"), storetest.InAnHour()) }
			before, _ := s.inspect()
			go put("key")
			synctest.Wait()
			go func() { _, err := s.Get(t.Context(), "key"); results <- err }()
			for i := range 18 {
				go put(fmt.Sprint("other", i))
			}
			storetest.Want(t, s, "unrelated", nil)
			synctest.Wait()
			if len(results) > 0 {
				t.Errorf("%d calls returned before the sync", len(results))
			}

			close(synced)
			for range cap(results) {
				if err := <-results; !errors.Is(err, syncErr) {
					t.Errorf("got %v, want %v", err, syncErr)
				}
			}
			if after, _ := s.inspect(); syncErr == nil && after-before != 2 {
				t.Errorf("the writes took %d commits, want 2", after-before)
			}
		})
	}
}

// sample returns a store's file and its entries.
func sample(t testing.TB) ([]byte, map[string][]byte) {
	dir, entries := t.TempDir(), map[string][]byte{}
	s := openStore(t, dir)
	for i := range 200 { // one by one, so that every run has the same pages
		key, value := fmt.Sprint("revoked:", i), bytes.Repeat([]byte{byte(i)}, i)
		entries[key] = value
		must(t, s.Put(context.Background(), key, value, time.Now().AddDate(1, 0, 0)))
	}
	var size int64
	must(t, s.db.View(func(tx *bbolt.Tx) error { size = tx.Size(); return nil }))
	must(t, s.Close())
	file, err := os.ReadFile(filepath.Join(dir, storeFile))
	must(t, err)
	return file[:size], entries
}

// A damaged file is either rejected, or the damage is in unused space.
func TestDamageIsDetected(t *testing.T) {
	original, entries := sample(t)
	random := rand.New(rand.NewPCG(1, 2))
	cases := map[string][]byte{"empty": {}, "text": []byte("hello")}
	for page := 0; page < len(original); page += pageSize {
		cases[fmt.Sprint("truncated at ", page)] = original[:page]
		zeroed := bytes.Clone(original)
		clear(zeroed[page : page+pageSize])
		cases[fmt.Sprint("zeroed at ", page)] = zeroed
		if isBranch := original[page+8] == 1; isBranch {
			for at := page + 17; at < page+16+2*16; at += 2 { // the offsets and lengths of its first two keys
				flipped := bytes.Clone(original)
				flipped[at] ^= 0x40
				cases[fmt.Sprint("branch page changed at ", at)] = flipped
			}
		}
		for _, within := range []int{16, 80, 400, pageSize} {
			flipped, at, bit := bytes.Clone(original), page+random.IntN(within), random.IntN(8)
			flipped[at] ^= 1 << bit
			cases[fmt.Sprint("bit ", bit, " flipped at ", at)] = flipped
		}
	}
	for name, file := range cases {
		dir := t.TempDir()
		must(t, os.WriteFile(filepath.Join(dir, keyFile), nil, 0o600))
		must(t, os.WriteFile(filepath.Join(dir, storeFile), file, 0o600))
		s, err := Open(dir)
		if err != nil {
			assert.Regexp(t, `store\.db (is damaged|has format)`, err.Error(), name)
			continue
		}
		assert.GreaterOrEqual(t, len(file), pageSize, "%s: size of a store that opens", name)
		for key, want := range entries {
			if got, err := s.Get(t.Context(), key); got == nil || !bytes.Equal(got, want) {
				t.Errorf("%s: the store opens, but %s is %q, %v; want %q", name, key, got, err, want)
				break
			}
		}
		s.Close()
	}
}

func TestDamageWhileRunningIsAnError(t *testing.T) {
	dir := t.TempDir()
	s := openStore(t, dir)
	defer s.Close()
	storetest.Put(t, s, "key", []byte("value"), storetest.InAnHour())
	must(t, os.Truncate(filepath.Join(dir, storeFile), 2*pageSize))
	_, getErr := s.Get(t.Context(), "key")
	for _, err := range []error{getErr, s.Put(t.Context(), "key", nil, storetest.InAnHour()), s.Err()} {
		if !errors.Is(err, errDamaged) || strings.Contains(err.Error(), "delete") { // the fault could be a read error
			t.Errorf("got %v", err)
		}
	}
}

func TestReadErrorIsNotDamage(t *testing.T) {
	dir := t.TempDir()
	must(t, os.Mkdir(filepath.Join(dir, storeFile), 0o700)) // it can be opened, but not read
	if _, err := Open(dir); !errors.Is(err, syscall.EISDIR) || strings.Contains(err.Error(), "delete") {
		t.Errorf("got %v", err)
	}
}

func TestStalledDiskFailsOperationsUntilItResponds(t *testing.T) {
	defer func() { commitTx = (*bbolt.Tx).Commit }()
	synctest.Test(t, func(t *testing.T) {
		s := openStore(t, t.TempDir())
		defer s.Close()
		responds := make(chan struct{})
		commitTx = func(tx *bbolt.Tx) error { <-responds; return tx.Commit() }
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		putErr := s.Put(ctx, "key", nil, storetest.InAnHour())
		_, getErr := s.Get(ctx, "key")
		_, takeErr := s.Take(ctx, "other")
		for _, err := range []error{putErr, getErr, takeErr, s.Err()} {
			if !errors.Is(err, errStalled) {
				t.Errorf("got %v", err)
			}
		}
		close(responds)
		time.Sleep(time.Minute)
		must(t, s.Err())
		storetest.Put(t, s, "other", nil, storetest.InAnHour())
	})
}

func TestFullDiskIsEmptiedWhenEntriesExpire(t *testing.T) {
	defer func() { commitTx = (*bbolt.Tx).Commit }()
	synctest.Test(t, func(t *testing.T) {
		s := openStore(t, t.TempDir())
		defer s.Close()
		var callers sync.WaitGroup
		for i := range 600 {
			until := time.Now().Add(time.Minute + time.Duration(i%2)*time.Hour) // so that every page has to be rewritten
			callers.Go(func() { s.Put(t.Context(), fmt.Sprint("access:", i), make([]byte, 200), until) })
		}
		callers.Wait()
		commitTx = func(tx *bbolt.Tx) error {
			if stats := tx.Stats(); stats.GetNodeCount() > 8 { // the disk has space for only a few pages
				tx.Rollback()
				return syscall.ENOSPC
			}
			return tx.Commit()
		}
		time.Sleep(time.Minute + 2*sweepInterval)
		if _, entries := s.inspect(); entries != 300 || s.Err() != nil {
			t.Errorf("%d entries remain, want 300; the error is %v", entries, s.Err())
		}
	})
}

func TestSharesLimitEachTenantAndServiceUntilEntriesExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var free int64
		s, value := newShares(), make([]byte, 1<<20)
		fill := func(key string, o owner, want int, wantErr error) {
			t.Helper()
			var n int
			var err error
			for ; err == nil && n <= 200; n++ {
				err = s.add(&write{key: key, value: value, until: storetest.InAnHour(), owner: o}, free)
			}
			if n-1 != want || err != wantErr {
				t.Errorf("%v stored %d MiB of %s, and then got %v; want %d and %v", o, n-1, key, err, want, wantErr)
			}
		}
		for _, revocation := range []string{"revoked:a", "userlogout:a", "sessionlogout:a", "chain-logout/a"} {
			free = 800 << 20
			fill("access:a", owner{tenant: "large", service: "job"}, 100, errServiceShare)
			fill("access:a", owner{tenant: "large", service: "other"}, 100, errServiceShare)
			free = 100 << 20
			fill("access:a", owner{tenant: "acme", service: "job"}, 32, errServiceShare)
			fill("access:a", owner{tenant: "acme"}, 18, errTenantShare)
			fill("refresh:a", owner{tenant: "beta"}, 50, errTenantShare)
			free = 20 << 20 // less than acme has stored
			fill(revocation, owner{tenant: "acme", service: "job"}, 10, errTenantShare)
			time.Sleep(time.Hour + time.Minute)
			if s.expire(); len(s.used)+len(s.expiring) > 0 {
				t.Errorf("%v is still counted", s.used)
			}
		}
	})
}

func FuzzDecode(f *testing.F) {
	f.Add([]byte("key"), make([]byte, headerSize))
	f.Fuzz(func(t *testing.T, key, stored []byte) {
		if e, err := decode(key, stored); err == nil && stored != nil {
			assert.Equal(t, checksum(key, stored), e.checksum, "the accepted checksum")
		}
	})
}
