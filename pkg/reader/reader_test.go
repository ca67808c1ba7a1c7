package reader_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/base/platform"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/reader"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/privilege"
)

func TestReaderReadsPublishedDocuments(t *testing.T) {
	w := newWorld(t)
	w.acme()
	secret := pki.HashSecret("cps_secret", [16]byte{7})
	w.client("acme", "batch", 5, func(c *store.Client) {
		c.AccessTokenTTL = store.Duration(90 * time.Second)
		c.Secrets = []store.Secret{{ID: "s1", State: "active", Hash: secret}}
		c.Settings = map[string]json.RawMessage{"theme": json.RawMessage(`"dark"`)}
	})
	w.tenant("empty", 2)
	w.keys("global", "g1", 1)
	w.start("")
	r := w.reader()

	tenant, err := r.Tenant("acme")
	w.fatal(err)
	assert.Equal(t, "https://acme.example", tenant.Issuer)
	assert.Equal(t, 15*time.Minute, tenant.TokenPolicy.AccessTokenTTL.Std(), "the tenant's AccessTokenTTL")
	assert.Equal(t, time.Hour, tenant.KeyPolicy.JWKSMaxAge.Std(), "JWKSMaxAge")
	assert.Equal(t, uint64(1), tenant.Revision, "the tenant's Revision")
	c, err := r.Client("acme", "batch")
	w.fatal(err)
	assert.Equal(t, 90*time.Second, c.AccessTokenTTL.Std(), "the client's AccessTokenTTL")
	assert.Zero(t, c.IDTokenTTL, "IDTokenTTL")
	assert.Equal(t, `"dark"`, string(c.Settings["theme"]))
	assert.Equal(t, []string{"openid"}, c.Scopes)
	if file, err := os.ReadFile(w.data("tenants/acme/clients/batch.json")); err != nil || !bytes.Equal(c.Raw, file) {
		t.Errorf("the raw document is not the file: %v", err)
	}
	if !c.CheckSecret([]byte("cps_secret"), time.Now()) || c.CheckSecret([]byte("cps_other"), time.Now()) {
		t.Error("CheckSecret gives a wrong result")
	}
	s, err := r.Scope("acme", ".hidden/A")
	w.fatal(err)
	assert.Equal(t, ".hidden/A", s.Name)
	assert.Equal(t, []string{"tier"}, s.Claims)
	assert.Equal(t, "required", s.Consent)
	keys, err := r.Keys("acme")
	w.fatal(err)
	require.Len(t, keys, 1)
	assert.Equal(t, "k1", keys[0].KID)
	assert.Equal(t, "active", keys[0].State)
	assert.NotContains(t, string(keys[0].PublicJWK), "SEALED")
	for _, owner := range []string{"acme", "global"} {
		b, err := r.JWKS(owner)
		file, fileErr := os.ReadFile(w.data("keys/" + owner + "/jwks.json"))
		assert.NoError(t, err, "the key set of %s", owner)
		assert.NoError(t, fileErr, "the file of %s", owner)
		assert.Equal(t, string(file), string(b), "the key set of %s", owner)
	}
	for _, c := range []struct {
		what string
		get  func() ([]string, error)
		want string
	}{
		{"tenants", r.Tenants, "acme empty"},
		{"clients", func() ([]string, error) { return r.Clients("acme") }, "Legacy~1 batch web"},
		{"scopes", func() ([]string, error) { return r.Scopes("acme") }, ".hidden/A orders:read"},
		{"clients of a tenant without any", func() ([]string, error) { return r.Clients("empty") }, ""},
	} {
		got, err := c.get()
		assert.NoError(t, err, c.what)
		assert.Equal(t, c.want, strings.Join(got, " "), c.what)
		assert.NotNil(t, got, c.what)
	}
	m, err := r.Marker()
	w.fatal(err)
	assert.Equal(t, cluster, m.ClusterID)
	assert.True(t, m.Settled, "Settled")
	assert.Equal(t, uint64(1), m.Index, "the marker's Index")
	assert.Equal(t, uint64(1), m.Revision, "the marker's Revision")
	assert.Len(t, m.Digest, 64)
}

func TestMissingDocumentsReturnErrNotFound(t *testing.T) {
	w := newWorld(t)
	w.acme()
	w.tenant("keyless", 1)
	w.start("")
	r := w.reader()
	for _, slug := range []string{"nobody", "", "..", "../data/tenants/acme", "acme/", "ACME", "acme/clients", strings.Repeat("a", 64)} {
		_, err1 := r.Tenant(slug)
		_, err2 := r.Client(slug, "web")
		_, err3 := r.Scope(slug, "openid")
		_, err4 := r.Keys(slug)
		_, err5 := r.JWKS(slug)
		_, err6 := r.Clients(slug)
		for i, err := range []error{err1, err2, err3, err4, err5, err6} {
			if !errors.Is(err, reader.ErrNotFound) {
				t.Errorf("%d of tenant %q: %v", i, slug, err)
			}
		}
	}
	for _, id := range []string{"nobody", "", ".", "..", "../scopes/orders%3Aread", "web.json", "WEB", "web\x00", strings.Repeat("a", 81)} {
		if _, err := r.Client("acme", id); !errors.Is(err, reader.ErrNotFound) {
			t.Errorf("client %q: %v", id, err)
		}
		if _, err := r.Scope("acme", id); !errors.Is(err, reader.ErrNotFound) {
			t.Errorf("scope %q: %v", id, err)
		}
	}
	if _, err := r.JWKS("keyless"); !errors.Is(err, reader.ErrNotFound) {
		t.Errorf("the keys of a tenant without any: %v", err)
	}
}

func TestReadsFailUntilTheNodeHasVerifiedItsFiles(t *testing.T) {
	w := newWorld(t)
	r := w.reader()
	want := func(when string, ready bool) {
		t.Helper()
		_, err1 := r.Client("acme", "web")
		_, err2 := r.View(func(*reader.View) error { return nil })
		_, err3 := r.Marker()
		for call, err := range map[string]error{"Client": err1, "View": err2, "Marker": err3} {
			if ready {
				assert.NoError(t, err, "%s: %s", when, call)
			} else {
				assert.ErrorIs(t, err, reader.ErrNotReady, "%s: %s", when, call)
			}
		}
	}
	want("before the node was started", false)
	w.acme()
	w.start("the-boot-before")
	want("after a boot", !platform.Linux)
	w.stop()
	w.start("")
	want("when the node has verified them", true)
	w.stop()
	want("while the node is stopped", true)
	w.fatal(os.Remove(w.data(".applied")))
	want("without a marker", false)
	w.fatal(os.WriteFile(w.data(".applied"), []byte("{}"), 0o600))
	want("with a marker that is none", false)
}

func TestOpenRejectsAWrongDirectory(t *testing.T) {
	w := newWorld(t)
	w.acme()
	w.start("")
	for path, says := range map[string]string{
		w.data(""):                         "use its parent",
		filepath.Join(w.dir, "nowhere"):    "no such file",
		w.data("tenants/acme/tenant.json"): "not a directory",
	} {
		if _, err := reader.Open(path); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("%s: %v, want %q", path, err, says)
		}
	}
}

// Tampered files are detected, and symlinks are never followed.
func TestReaderRejectsTamperedFiles(t *testing.T) {
	const client = "tenants/acme/clients/web.json"
	link := func(path string) func(*world) {
		return func(w *world) { // the link's target is the valid original
			w.fatal(os.Rename(w.data(path), w.dir+"/aside"))
			w.fatal(os.Symlink(w.dir+"/aside", w.data(path)))
		}
	}
	inside := func(w *world) {
		w.fatal(os.Rename(w.data(client), w.data("tenants/acme/clients/other.json")))
		w.fatal(os.Symlink("other.json", w.data(client)))
	}
	write := func(text string) func(*world) {
		return func(w *world) { w.fatal(os.WriteFile(w.data(client), []byte(text), 0o600)) }
	}
	for _, c := range []struct {
		fact string
		do   func(*world)
		want error
	}{
		{"a file is a link", link(client), reader.ErrDamaged},
		{"a file is a link inside of data/", inside, reader.ErrDamaged},
		{"a directory is a link", link("tenants/acme/clients"), reader.ErrDamaged},
		{"the first directory is a link", link("tenants"), reader.ErrDamaged},
		{"the marker is a link", link(".applied"), reader.ErrDamaged},
		{"data/ is a link", link(""), reader.ErrDamaged},
		{"a pipe that nobody writes to", func(w *world) {
			w.fatal(os.Remove(w.data(client)))
			w.fatal(syscall.Mkfifo(w.data(client), 0o600))
		}, reader.ErrDamaged},
		{"a directory in the place of a file", func(w *world) {
			w.fatal(os.Remove(w.data(client)))
			w.fatal(os.Mkdir(w.data(client), 0o700))
		}, reader.ErrDamaged},
		{"a file in the place of a directory", func(w *world) {
			w.fatal(os.RemoveAll(w.data("tenants/acme/clients")))
			w.fatal(os.WriteFile(w.data("tenants/acme/clients"), nil, 0o600))
		}, reader.ErrDamaged},
		{"more than any document has", write(`{"format_version":"1.0","kind":"client","tenant":"acme","client_id":"web","x":"` + strings.Repeat("x", 4<<20) + `"}`), reader.ErrDamaged},
		{"nothing", write(""), reader.ErrDamaged},
		{"half a document", write(`{"format_version":"1.0","kind":"client","ten`), reader.ErrDamaged},
		{"the document of another client", write(`{"format_version":"1.0","kind":"client","tenant":"acme","client_id":"api"}`), reader.ErrDamaged},
		{"a document of another kind", write(`{"format_version":"1.0","kind":"scope","tenant":"acme","client_id":"web"}`), reader.ErrDamaged},
		{"a field of another type", write(`{"format_version":"1.0","kind":"client","tenant":"acme","client_id":"web","scopes":"openid"}`), reader.ErrDamaged},
		{"a field that is new", write(`{"format_version":"1.7","kind":"client","tenant":"acme","client_id":"web","later":1}`), nil},
	} {
		t.Run(c.fact, func(t *testing.T) {
			w := newWorld(t)
			w.acme()
			w.start("")
			r := w.reader()
			_, err := r.Client("acme", "web")
			w.fatal(err)
			c.do(w)
			if _, err := r.Client("acme", "web"); !errors.Is(err, c.want) {
				t.Errorf("%v, want %v", err, c.want)
			}
		})
	}
	t.Run("a format of the future", func(t *testing.T) {
		w := newWorld(t)
		w.acme()
		w.start("")
		write(`{"format_version":"2.0","kind":"client","tenant":"acme","client_id":"web"}`)(w)
		_, err := w.reader().Client("acme", "web")
		assert.ErrorContains(t, err, `format version "2.0"`)
		assert.NotErrorIs(t, err, reader.ErrDamaged)
	})
	t.Run("an invalid key set", func(t *testing.T) {
		w := newWorld(t)
		w.acme()
		w.start("")
		w.fatal(os.WriteFile(w.data("keys/acme/jwks.json"), []byte(`{"key":[]}`), 0o600))
		_, err := w.reader().JWKS("acme")
		assert.ErrorIs(t, err, reader.ErrDamaged)
	})
	t.Run("invalid file names", func(t *testing.T) {
		w := newWorld(t)
		w.acme()
		w.start("")
		for _, name := range []string{"WEB.json", "x", "%41.jsonx", "%4a.json", ".json", "a%2D.json"} {
			w.fatal(os.WriteFile(w.data("tenants/acme/clients/"+name), nil, 0o600))
		}
		ids, err := w.reader().Clients("acme")
		require.NoError(t, err)
		assert.Equal(t, []string{"Legacy~1", "web"}, ids)
	})
}

func TestPermissionErrorMentionsFilesGroup(t *testing.T) {
	w := newWorld(t)
	w.acme()
	w.start("")
	r := w.reader()
	if os.Geteuid() != 0 {
		w.fatal(os.Chmod(w.data("tenants/acme"), 0))
		defer os.Chmod(w.data("tenants/acme"), 0o700)
	} else {
		w.fatal(os.Chmod(w.dir, 0o711))
	}
	var err error
	privilege.Drop(t, func() { _, err = r.Client("acme", "web") })
	assert.ErrorIs(t, err, fs.ErrPermission)
	assert.ErrorContains(t, err, "--files-group")
}
