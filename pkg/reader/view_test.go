package reader_test

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/pkg/reader"
)

// moment holds the revisions that one reader has seen. They must never
// decrease.
type moment struct {
	client, scope, keys uint64
	settled, attempts   int
}

// observe reads four files that the test always changes together.
func (m *moment) observe(r *reader.Reader) error {
	alone, err := r.Client("acme", "web") // this client always exists
	if err != nil || alone.Revision < m.client {
		return fmt.Errorf("one document: from revision %d to %+v, %w", m.client, alone, err)
	}
	m.client = alone.Revision
	var client *reader.Client
	var scope *reader.Scope
	var keys []reader.Key
	var set []byte
	marker, err := r.View(func(v *reader.View) (err error) {
		if client, err = v.Client("acme", "web"); err != nil {
			return err
		}
		if keys, err = v.Keys("acme"); err != nil {
			return err
		}
		if set, err = v.JWKS("acme"); err != nil {
			return err
		}
		scope, err = v.Scope("acme", "orders:read")
		return err
	})
	if err != nil {
		return err
	}
	m.attempts++
	made := uint64(keys[0].CreatedAt.UnixMicro())
	if client.Revision < m.client || scope.Revision < m.scope || made < m.keys {
		return fmt.Errorf("from revisions %d, %d, %d back to %d, %d, %d", m.client, m.scope, m.keys, client.Revision, scope.Revision, made)
	}
	m.client, m.scope, m.keys = client.Revision, scope.Revision, made
	if !marker.Settled {
		return nil
	}
	m.settled++
	if client.Revision != scope.Revision || made != scope.Revision || !strings.Contains(string(set), `"kid": "`+keys[0].KID+`"`) {
		return fmt.Errorf("a settled view of revisions %d, %d, %d and the set %s", client.Revision, scope.Revision, made, set)
	}
	return nil
}

// Readers run while the node changes its files in every way it can: file by file, by
// swapping data/, and by restarting, which deletes swapped-out trees immediately.
func TestViewIsConsistentDuringConcurrentChanges(t *testing.T) {
	w := newWorld(t)
	w.acme()
	w.start("")
	stop := make(chan struct{})
	seen := make([]moment, 3)
	var readers sync.WaitGroup
	for i := range seen {
		readers.Go(func() {
			r := w.reader()
			for {
				select {
				case <-stop:
					return
				default:
				}
				if err := seen[i].observe(r); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	const last = 120
	for n := uint64(2); n <= last; n++ {
		w.client("acme", "web", n)
		w.scope("acme", "orders:read", n)
		w.keys("acme", fmt.Sprint("k", n), n)
		switch n % 20 {
		case 7:
			w.replace()
		case 13:
			w.publish()
			w.stop()
			w.start("")
		default:
			w.publish()
		}
	}
	close(stop)
	readers.Wait()
	for i := range seen {
		if seen[i].settled == 0 {
			t.Errorf("reader %d: none of %d views was settled", i, seen[i].attempts)
		}
		if err := seen[i].observe(w.reader()); err != nil || seen[i].client != last {
			t.Errorf("reader %d is at revision %d at the end, not %d; %v", i, seen[i].client, last, err)
		}
		t.Logf("reader %d: %d views, %d settled", i, seen[i].attempts, seen[i].settled)
	}
}

// A restore followed by a restart swaps data/ and deletes the old tree immediately.
// However often that happens during a view, the reader ends up with the current files.
func TestViewRetriesWhenTheDataDirIsReplaced(t *testing.T) {
	w := newWorld(t)
	w.acme()
	w.start("")
	const replaced = 2 * 5 // more than the number of attempts for ordinary changes
	attempts := 0
	marker, err := w.reader().View(func(v *reader.View) error {
		attempts++
		if attempts <= replaced {
			w.client("acme", "web", uint64(attempts)+1)
			w.replace()
			w.stop()
			w.start("")
		}
		_, err := v.Client("acme", "web")
		return err
	})
	assert.NoError(t, err)
	assert.True(t, marker.Settled, "Settled")
	assert.Equal(t, replaced+1, attempts, "attempts")
}

func TestViewRetriesWhenTheFilesChange(t *testing.T) {
	w := newWorld(t)
	w.acme()
	w.start("")
	r := w.reader()
	for _, c := range []struct {
		fact     string
		change   func()
		always   bool
		attempts int
		settled  bool
		seen     uint64 // client revision in the last attempt
	}{
		{"nothing changes", func() {}, true, 1, true, 1},
		{"once, file by file", func() { w.client("acme", "web", 2); w.publish() }, false, 2, true, 2},
		{"once, by a swap", func() { w.client("acme", "web", 3); w.replace() }, false, 2, true, 3},
		{"every time", func() { w.client("acme", "web", 4); w.publish() }, true, 5, false, 4},
		{"by a swap, and the old tree is deleted", func() { w.client("acme", "web", 5); w.replace(); w.stop(); w.start("") }, false, 2, true, 5},
	} {
		t.Run(c.fact, func(t *testing.T) {
			w.t = t
			attempts, seen := 0, uint64(0)
			m, err := r.View(func(v *reader.View) error {
				got, err := v.Client("acme", "web")
				if err != nil {
					return err
				}
				seen = got.Revision
				if attempts++; attempts == 1 || c.always {
					c.change()
				}
				return nil
			})
			assert.NoError(t, err)
			assert.Equal(t, c.attempts, attempts, "attempts")
			assert.Equal(t, c.settled, m.Settled, "Settled")
			assert.Equal(t, c.seen, seen, "the revision that the callback saw")
		})
	}
}

// If the tree is deleted during a view, the resulting ErrNotFound is retried, not
// returned.
func TestViewRetriesANotFoundFromADeletedTree(t *testing.T) {
	w := newWorld(t)
	w.acme()
	w.start("")
	r := w.reader()
	attempts := 0
	m, err := r.View(func(v *reader.View) error {
		if attempts++; attempts == 1 {
			w.replace()
			w.stop() // deletes the old tree
			w.start("")
		}
		_, err := v.Client("acme", "web")
		if attempts == 1 && !errors.Is(err, reader.ErrNotFound) {
			t.Errorf("the old tree is still there: %v", err)
		}
		return err
	})
	assert.NoError(t, err)
	assert.Equal(t, 2, attempts, "attempts")
	assert.True(t, m.Settled, "Settled")
}

// exchange swaps data/ with a copy of itself, as a repair does.
func (w *world) exchange() {
	w.t.Helper()
	copied := w.dir + "/copy"
	w.fatal(os.CopyFS(copied, os.DirFS(w.data(""))))
	w.fatal(disk.Real{}.Exchange(unix.AT_FDCWD, copied, unix.AT_FDCWD, w.data("")))
}

// deleteOldTree deletes the tree that exchange swapped out. Like the node, it deletes
// the marker first.
func (w *world) deleteOldTree() {
	w.t.Helper()
	w.fatal(os.Remove(w.dir + "/copy/.applied"))
	w.fatal(os.RemoveAll(w.dir + "/copy"))
}

func TestReadsSucceedWhileOldTreesAreDeleted(t *testing.T) {
	w := newWorld(t)
	w.acme()
	w.start("")
	w.stop()
	stop := make(chan struct{})
	var readers sync.WaitGroup
	for range 3 {
		readers.Go(func() {
			r := w.reader()
			for {
				select {
				case <-stop:
					return
				default:
				}
				_, err1 := r.Marker()
				_, err2 := r.Client("acme", "web")
				_, err3 := r.View(func(v *reader.View) error { _, err := v.JWKS("acme"); return err })
				if err := errors.Join(err1, err2, err3); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	for range 120 {
		w.exchange()
		w.deleteOldTree()
	}
	close(stop)
	readers.Wait()
}

// If the tree is deleted during every attempt, the result is ErrNotReady, not
// ErrNotFound.
func TestViewIsNotReadyIfItsFilesKeepBeingDeleted(t *testing.T) {
	w := newWorld(t)
	w.acme()
	w.start("")
	w.stop()
	m, err := w.reader().View(func(v *reader.View) error {
		w.exchange()
		w.deleteOldTree()
		_, err := v.Client("acme", "web")
		return err
	})
	assert.ErrorIs(t, err, reader.ErrNotReady)
	assert.NotErrorIs(t, err, reader.ErrNotFound)
	assert.False(t, m.Settled, "Settled")
}

func TestViewReturnsTheCallbackError(t *testing.T) {
	w := newWorld(t)
	w.acme()
	w.start("")
	own := errors.New("own")
	attempts := 0
	m, err := w.reader().View(func(*reader.View) error { attempts++; return own })
	assert.ErrorIs(t, err, own)
	assert.Equal(t, 1, attempts, "attempts")
	assert.True(t, m.Settled, "Settled")
	var kept *reader.View
	if _, err := w.reader().View(func(v *reader.View) error { kept = v; return nil }); err != nil {
		t.Fatal(err)
	}
	other, err := os.Open(w.data("")) // reuses the closed view's descriptor number
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	if _, err := kept.Client("acme", "web"); err == nil || errors.Is(err, reader.ErrNotFound) {
		t.Errorf("a view that is over reads on: %v", err)
	}
}

func TestDeletedTenantDisappearsCompletely(t *testing.T) {
	w := newWorld(t)
	w.acme()
	w.tenant("other", 1)
	w.start("")
	r := w.reader()
	for _, name := range []string{"web", "Legacy~1"} {
		w.fatal(w.tx.Clients("acme").Delete(name))
	}
	for _, name := range []string{"orders:read", ".hidden/A"} {
		w.fatal(w.tx.Scopes("acme").Delete(name))
	}
	w.fatal(w.tx.Keys("acme").Delete("acme"))
	w.fatal(w.tx.Tenants().Delete("acme"))
	w.publish()
	_, err := r.Clients("acme")
	assert.ErrorIs(t, err, reader.ErrNotFound)
	slugs, err := r.Tenants()
	assert.NoError(t, err)
	assert.Equal(t, []string{"other"}, slugs)
	w.fatal(w.tx.Tenants().Delete("other"))
	w.publish()
	if _, err := os.Stat(w.data("tenants")); !os.IsNotExist(err) {
		t.Fatalf("tenants/ is still there: %v", err)
	}
	slugs, err = r.Tenants()
	assert.NoError(t, err)
	assert.Equal(t, []string{}, slugs, "want an empty list that is not nil")
}

func BenchmarkReads(b *testing.B) {
	w := newWorld(b)
	w.acme()
	w.start("")
	r := w.reader()
	for name, f := range map[string]func() error{
		"client": func() error { _, err := r.Client("acme", "web"); return err },
		"jwks":   func() error { _, err := r.JWKS("acme"); return err },
		"marker": func() error { _, err := r.Marker(); return err },
		"view of a client and a scope": func() error {
			_, err := r.View(func(v *reader.View) error {
				_, err1 := v.Client("acme", "web")
				_, err2 := v.Scope("acme", "orders:read")
				return errors.Join(err1, err2)
			})
			return err
		},
	} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				w.fatal(f())
			}
		})
	}
}
