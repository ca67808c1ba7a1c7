package reader_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/pkg/publish"
	"github.com/cpctl/cpctl/pkg/reader"
	"github.com/cpctl/cpctl/pkg/store"
)

// cached returns a cache of a world's files, and a function that reads a client with it.
func cached(w *world) (*reader.Cache, func(id string) *reader.Client) {
	c := reader.NewCache(w.reader())
	return c, func(id string) *reader.Client {
		w.t.Helper()
		client, err := c.Client("acme", id)
		w.fatal(err)
		return client
	}
}

func TestCacheSeesEveryPublishedChange(t *testing.T) {
	w := newWorld(t)
	w.acme()
	w.start("")
	c, _ := cached(w)
	published := atomic.Uint64{} // every later lookup must see at least this revision
	published.Store(1)

	var readers sync.WaitGroup
	done := make(chan struct{})
	for range 4 {
		readers.Go(func() {
			for seen := uint64(0); ; {
				select {
				case <-done:
					return
				default:
				}
				want := published.Load()
				client, err := c.Client("acme", "web")
				if err != nil {
					t.Error(err)
					return
				}
				if client.Revision < max(want, seen) {
					t.Errorf("revision %d after %d was published and %d was seen", client.Revision, want, seen)
					return
				}
				seen = client.Revision
			}
		})
	}

	random := rand.New(rand.NewPCG(1, 2))
	for revision := uint64(2); revision < 400 && !t.Failed(); revision++ {
		w.client("acme", "web", revision)
		switch random.IntN(20) {
		case 0:
			w.replace()
		case 1: // restart the publisher
			w.stop()
			w.start("")
		default:
			w.publish()
		}
		published.Store(revision)
	}
	close(done)
	readers.Wait()
}

func TestCacheKeepsUnchangedDocuments(t *testing.T) {
	w := newWorld(t)
	w.acme()
	w.client("acme", "other", 1)
	w.start("")
	_, client := cached(w)
	web, other := client("web"), client("other")

	w.client("acme", "web", 2)
	w.publish()
	if got := client("other"); got != other {
		t.Error("a client was read again although another one has changed")
	}
	if got := client("web"); got == web || got.Revision != 2 {
		t.Errorf("the changed client is %+v", got)
	}

	for i := range 1000 { // more changes than fit in the change list, data.changes
		w.client("acme", fmt.Sprint("many-clients-with-long-names-", i), 3)
	}
	w.client("acme", "other", 3)
	w.publish()
	if got := client("other"); got.Revision != 3 {
		t.Errorf("after a large change the client is %+v", got)
	}
}

func TestCacheDropsDeletedAndInvalidatedDocuments(t *testing.T) {
	w := newWorld(t)
	w.acme()
	w.start("")
	c, client := cached(w)
	client("web")

	w.fatal(w.tx.Clients("acme").Delete("web"))
	w.publish()
	if _, err := c.Client("acme", "web"); !errors.Is(err, reader.ErrNotFound) {
		t.Errorf("a deleted client: %v", err)
	}

	client("Legacy~1")
	w.files.Withdraw("for a test")
	for {
		_, err := c.Client("acme", "Legacy~1")
		if errors.Is(err, reader.ErrWithdrawn) {
			break
		}
		w.fatal(err)
	}
}

// If data/ is tampered with, a lookup returns an error or the correct result, and does
// not crash the process.
func TestCacheDetectsMovedOrTruncatedFiles(t *testing.T) {
	for name, damage := range map[string]func(w *world) error{
		"moved":     func(w *world) error { return os.Rename(w.data(""), w.dir+"/old") },
		"truncated": func(w *world) error { return os.Truncate(w.data(".applied"), 0) },
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.acme()
			w.start("")
			c, client := cached(w)
			client("web")
			w.stop()

			w.fatal(damage(w))
			for {
				if _, err := c.Client("acme", "web"); errors.Is(err, reader.ErrNotReady) {
					break
				}
			}
		})
	}
}

// mark overwrites fields of data/.applied.
func (w *world) mark(members map[string]string) {
	w.t.Helper()
	var record map[string]json.RawMessage
	m, err := publish.OpenMarker(nil, w.data(".applied"), &record)
	w.fatal(err)
	for name, value := range members {
		record[name] = json.RawMessage(value)
	}
	w.fatal(m.Write(record))
	w.fatal(m.Close())
}

// On a full disk, a change can stay incomplete for minutes. The marker file
// records that, and a reader may see that file half written.
func TestCacheIsBypassedDuringAChange(t *testing.T) {
	w := newWorld(t)
	w.acme()
	w.start("")
	w.stop()
	done, err := os.ReadFile(w.data(".applied"))
	w.fatal(err)
	w.mark(map[string]string{"state": `"intent"`})
	intent, err := os.ReadFile(w.data(".applied"))
	w.fatal(err)

	half := slices.Clone(done)
	for _, slot := range []int{0, 512} {
		copy(half[slot:slot+100], intent[slot:])
	}
	write := func(marker []byte) {
		f, err := os.OpenFile(w.data(".applied"), os.O_WRONLY, 0)
		w.fatal(err)
		_, err = f.Write(marker)
		w.fatal(errors.Join(err, f.Close()))
	}
	write(half)
	c, client := cached(w)
	client("web")

	write(intent)
	w.fatal(os.Remove(w.data("tenants/acme/clients/web.json")))
	if _, err := c.Client("acme", "web"); !errors.Is(err, reader.ErrNotFound) {
		t.Errorf("a client whose file is gone: %v", err)
	}
}

func TestCacheWorksWithoutTheNodesChangeList(t *testing.T) {
	w := newWorld(t)
	w.acme()
	w.start("")
	c, client := cached(w)
	client("web")
	w.stop()

	// An earlier version writes only the fields of publish.MarkerRecord.
	a, err := publish.ReadApplied(w.data(""))
	w.fatal(err)
	a.Digest = "another"
	m, err := publish.OpenMarker(nil, w.data(".applied"), new(publish.MarkerRecord))
	w.fatal(err)
	w.fatal(os.Remove(w.data("tenants/acme/clients/web.json")))
	w.fatal(m.Write(a))
	w.fatal(m.Close())
	if _, err := c.Client("acme", "web"); !errors.Is(err, reader.ErrNotFound) {
		t.Errorf("a client that an earlier version has deleted: %v", err)
	}

	w.start("")
	if got := client("web"); got.Revision != 1 {
		t.Errorf("the client is %+v", got)
	}
}

func TestUsableReportsWhyAClientIsUnusable(t *testing.T) {
	w := newWorld(t)
	w.acme()
	w.client("acme", "off", 1, func(c *store.Client) { c.Enabled = false })
	w.start("")
	c, _ := cached(w)

	check := func(id string, want error) {
		t.Helper()
		if _, _, err := c.Usable("acme", id); !errors.Is(err, want) {
			t.Errorf("client %s: %v, want %v", id, err, want)
		}
	}
	check("web", nil)
	check("off", reader.ErrDisabled)
	check("none", reader.ErrNotFound)

	w.tenant("acme", 2, func(t *store.Tenant) { t.State = "suspended" })
	w.publish()
	check("web", reader.ErrSuspended)
}

func TestIssuerLookupFindsTheTenantByHostAndPath(t *testing.T) {
	w := newWorld(t)
	for slug, issuer := range map[string]string{
		"one": "https://id.example", "two": "https://id.example/two", "deep": "https://id.example/two/deep/",
		"port": "https://Id.example:8443", "local": "http://127.0.0.1:9000/t/local", "none": "",
	} {
		w.tenant(slug, 1, func(t *store.Tenant) { t.Issuer = issuer })
	}
	w.start("")
	c, _ := cached(w)

	for _, at := range []struct{ host, path, slug, rest string }{
		{"id.example", "/token", "one", "/token"},
		{"ID.example:443", "/two/token", "two", "/token"},
		{"id.example", "/twofold", "one", "/twofold"},
		{"id.example", "/two", "two", ""},
		{"id.example", "/two/deep/token", "deep", "/token"},
		{"id.example:8443", "/", "port", "/"},
		{"127.0.0.1:9000", "/t/local/jwks.json", "local", "/jwks.json"},
		{"127.0.0.1:9000", "/t/other", "", ""},
		{"other.example", "/", "", ""},
	} {
		slug, rest, err := c.Issuer(at.host, at.path)
		assert.Equal(t, at.slug, slug, "the tenant of %s%s", at.host, at.path)
		assert.Equal(t, at.rest, rest, "the rest of %s%s", at.host, at.path)
		if at.slug == "" {
			assert.Error(t, err, at.host+at.path)
		} else {
			assert.NoError(t, err, at.host+at.path)
		}
	}

	w.tenant("one", 2, func(t *store.Tenant) { t.Issuer = "https://new.example" })
	w.publish()
	if slug, _, err := c.Issuer("new.example", "/"); slug != "one" {
		t.Errorf("a new issuer is that of %q, %v", slug, err)
	}
}

func TestLookupsOfUnknownNamesDoNotReadTheDisk(t *testing.T) {
	w := newWorld(t)
	w.acme()
	w.tenant("beta", 1)
	w.start("")
	c, client := cached(w)
	lookups := map[string]func(name string) error{
		"tenants/%s/tenant.json":       func(name string) error { _, err := c.Tenant(name); return err },
		"tenants/acme/clients/%s.json": func(name string) error { _, err := c.Client("acme", name); return err },
		"tenants/acme/scopes/%s.json":  func(name string) error { _, err := c.Scope("acme", name); return err },
	}
	// missesInMemory checks that a lookup of an unknown name does not read the
	// disk, by planting an invalid file under that name.
	missesInMemory := func(pattern, name string) {
		t.Helper()
		path := w.data(fmt.Sprintf(pattern, name))
		w.fatal(os.MkdirAll(filepath.Dir(path), 0o700))
		w.fatal(os.WriteFile(path, []byte("planted"), 0o600))
		if err := lookups[pattern](name); !errors.Is(err, reader.ErrNotFound) {
			t.Errorf("%s: got %v, want ErrNotFound", path, err)
		}
	}
	for pattern, lookup := range lookups {
		fromDisk, fromMemory := lookup("first"), lookup("first")
		if !errors.Is(fromDisk, reader.ErrNotFound) || fmt.Sprint(fromDisk) != fmt.Sprint(fromMemory) {
			t.Errorf("%s: the first miss returns %v, and the second %v", pattern, fromDisk, fromMemory)
		}
		missesInMemory(pattern, "second")
	}
	client("Legacy~1")
	_, err := c.Scope("acme", ".hidden/A")
	w.fatal(err)

	// The cached set of names survives a change. A deleted client is dropped from it
	// after one more disk read.
	const clients = "tenants/acme/clients/%s.json"
	w.fatal(w.tx.Clients("acme").Delete("web"))
	w.publish()
	if err := lookups[clients]("web"); !errors.Is(err, reader.ErrNotFound) {
		t.Errorf("a deleted client: %v", err)
	}
	missesInMemory(clients, "web")
	missesInMemory(clients, "third")
}

func TestNewDocumentsAreFoundDespiteCachedMisses(t *testing.T) {
	w := newWorld(t)
	w.acme()
	w.start("")
	c, client := cached(w)
	name := func(n uint64) string { return fmt.Sprint("new-", n) }
	lookUp := func(n uint64) [4]error {
		_, tenantErr := c.Tenant(name(n))
		_, clientErr := c.Client("acme", name(n))
		_, scopeErr := c.Scope("acme", name(n))
		_, _, issuerErr := c.Issuer(name(n)+".example", "/token")
		return [...]error{tenantErr, clientErr, scopeErr, issuerErr}
	}

	// These readers keep asking for the documents that are being created.
	var next atomic.Uint64
	var readers sync.WaitGroup
	ctx, stop := context.WithCancel(t.Context())
	defer readers.Wait()
	defer stop()
	for range 2 {
		readers.Go(func() {
			for ctx.Err() == nil {
				lookUp(next.Load())
				runtime.Gosched()
			}
		})
	}

	random := rand.New(rand.NewPCG(3, 4))
	for n := uint64(2); n < 80; n++ {
		next.Store(n)
		for _, err := range lookUp(n) {
			if !errors.Is(err, reader.ErrNotFound) {
				t.Fatalf("before %s is created: %v", name(n), err)
			}
		}
		w.tenant(name(n), n)
		w.client("acme", name(n), n)
		w.scope("acme", name(n), n)
		switch random.IntN(15) {
		case 0:
			w.replace()
		case 1:
			w.stop()
			w.start("")
		default:
			w.publish()
		}
		if errs := lookUp(n); errors.Join(errs[:]...) != nil {
			t.Fatalf("after %s was published: %v", name(n), errs)
		}
	}
	stop()

	for i := range 1000 { // more changes than fit in the change list, data.changes
		w.client("acme", fmt.Sprint("many-clients-with-long-names-", i), 100)
	}
	w.publish()
	client("many-clients-with-long-names-999")
}

func TestIssuerLookupRereadsOnlyChangedTenants(t *testing.T) {
	w := newWorld(t)
	setIssuer := func(slug, path string, revision uint64) {
		w.tenant(slug, revision, func(t *store.Tenant) { t.Issuer = "https://id.example" + path })
	}
	setIssuer("acme", "/a", 1)
	setIssuer("beta", "/b", 1)
	setIssuer("twin", "/a/", 1)
	w.start("")
	c, _ := cached(w)
	want := func(path, want string) {
		t.Helper()
		slug, _, err := c.Issuer("id.example", path)
		assert.Equal(t, want, slug, "the tenant of %s", path)
		if err != nil {
			assert.ErrorIs(t, err, reader.ErrNotFound, path)
		}
	}
	want("/a/token", "acme")
	want("/b"+strings.Repeat("/", 1<<20), "beta")

	// From here on, reading all tenants would fail.
	w.fatal(os.Mkdir(w.data("tenants/planted"), 0o700))
	w.fatal(os.WriteFile(w.data("tenants/planted/tenant.json"), []byte("planted"), 0o600))

	setIssuer("acme", "/b/longer", 2)
	w.publish()
	want("/b/longer/token", "acme")
	want("/a/token", "twin")

	w.tenant("twin", 3, func(t *store.Tenant) { t.Issuer = "" })
	w.publish()
	want("/a/token", "")

	w.stop()
	w.mark(map[string]string{"state": `"intent"`})
	want("/b/token", "beta")
}
