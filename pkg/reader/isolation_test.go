package reader_test

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/pkg/reader"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/faultdisk"
)

// longID returns a client ID whose file name has over 200 bytes.
func longID(i int) string { return fmt.Sprint(strings.Repeat("X", 70), i) }

// manyClients stores n clients. The paths of 200 do not fit in data.changes.
func (w *world) manyClients(slug string, n int, revision uint64) {
	for i := range n {
		w.client(slug, longID(i), revision)
	}
}

// A cache that returns the same pointer has not read the document again.
func TestLargeChangeRereadsOnlyItsTenant(t *testing.T) {
	for name, clients := range map[string]int{"in place": 200, "in a new directory": 1024} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.acme()
			w.tenant("other", 1)
			w.keys("other", "k1", 1)
			w.client("other", "old", 1)
			w.start("")
			w.replace()
			w.fatal(os.Remove(w.data("") + ".changes")) // as after a start with many tenants
			c, _ := cached(w)
			web, acme, err := c.Usable("acme", "web")
			w.fatal(err)

			for revision := uint64(2); revision < 4; revision++ {
				// Fill the cache, including the issuer index and the set of client names.
				_, _, err := c.Issuer("acme.example", "/")
				w.fatal(err)
				c.Client("other", "old")
				c.Client("other", longID(0))
				c.JWKS("other")
				before, err := w.reader().Marker()
				w.fatal(err)

				nested, kid := fmt.Sprint("/nested", revision), fmt.Sprint("k", revision)
				w.manyClients("other", clients, revision)
				w.tenant("other", revision, func(t *store.Tenant) { t.Issuer = "https://acme.example" + nested })
				w.keys("other", kid, revision)
				if revision == 2 {
					w.fatal(w.tx.Clients("other").Delete("old"))
				}
				w.publish()

				if slug, _, err := c.Issuer("acme.example", nested+"/token"); slug != "other" {
					t.Errorf("the nested issuer belongs to %q, %v", slug, err)
				}
				if gotWeb, gotAcme, err := c.Usable("acme", "web"); gotWeb != web || gotAcme != acme {
					t.Errorf("the unchanged tenant was read again (error: %v)", err)
				}
				if got, err := c.Client("other", longID(0)); err != nil || got.Revision != revision {
					t.Errorf("a changed client is %+v, %v", got, err)
				}
				if _, err := c.Client("other", "old"); !errors.Is(err, reader.ErrNotFound) {
					t.Errorf("a deleted client: %v", err)
				}
				if got, err := c.JWKS("other"); !strings.Contains(string(got), kid) {
					t.Errorf("the JWKS is %s, %v", got, err)
				}
				// Changes applies the same rule as the caches of earlier versions.
				if _, _, err := w.reader().Changes(before); !errors.Is(err, reader.ErrMissed) {
					t.Errorf("Changes returns %v, want ErrMissed", err)
				}
			}
		})
	}
}

// Before each system call of an update, the tenant that changes is as new as its files, and the others
// come from memory.
func TestUpdateBypassesTheCacheOnlyForItsTenant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, hooks := newWorld(t), faultdisk.New(nil)
		w.disk = hooks
		w.acme()
		w.tenant("other", 1)
		w.client("other", "app", 1)
		w.start("")
		c, client := cached(w)
		files, web := w.reader(), client("web")

		sawNewFile := false
		hooks.Set(func(call, _ string) error {
			if got, err := c.Client("acme", "web"); got != web {
				t.Errorf("before %s: the unchanged client was read again (error: %v)", call, err)
			}
			want, wantErr := files.Client("other", "app")
			got, err := c.Client("other", "app")
			current := assert.NoError(t, err, "the cache before %s", call) &&
				assert.NoError(t, wantErr, "the files before %s", call) &&
				assert.Equal(t, want.Revision, got.Revision, "the revision before %s", call)
			if m, _ := files.Marker(); current && !m.Settled && got.Revision == 2 {
				sawNewFile = true
			}
			return nil
		})
		w.client("other", "app", 2)
		w.publish()
		hooks.Set(nil)
		if !sawNewFile {
			t.Error("no lookup saw the new file during the update")
		}
	})
}

// On a disk that is too full for the marker file, the node removes revoked clients unannounced.
func TestStuckUpdateBypassesTheCacheForAllTenants(t *testing.T) {
	for name, busy := range map[string]bool{"busy cache": true, "idle cache": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, hooks := newWorld(t), faultdisk.New(nil)
				w.disk = hooks
				w.acme()
				w.tenant("other", 1)
				w.start("")
				defer w.files.Close()
				c, client := cached(w)
				client("web")

				files := w.reader()
				hooks.Set(func(call, _ string) error {
					if m, _ := files.Marker(); !m.Settled && slices.Contains([]string{"create", "write", "pwrite"}, call) {
						return syscall.ENOSPC
					}
					return nil
				})
				defer hooks.Set(nil)
				w.client("other", "app", 2)
				w.files.Publish(w.image())
				synctest.Wait()
				w.fatal(w.tx.Clients("acme").Delete("web"))
				w.files.Publish(w.image())

				for range 6 {
					if busy {
						c.Tenant("acme")
					}
					time.Sleep(time.Second)
				}
				if _, err := c.Client("acme", "web"); !errors.Is(err, reader.ErrNotFound) {
					t.Errorf("a client whose file is gone: %v", err)
				}
			})
		})
	}
}
