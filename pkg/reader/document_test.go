package reader_test

import (
	"bytes"
	"context"
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/cpctl/cpctl/pkg/reader"
	"github.com/cpctl/cpctl/pkg/store"
)

func TestReaderRejectsEditedFields(t *testing.T) {
	w := newWorld(t)
	w.acme()
	w.tenant("acme", 1, func(t *store.Tenant) {
		t.Login = &store.Login{Upstream: "corp"}
		t.SessionRevocations = []store.SessionRevocation{{ID: "r1"}}
	})
	w.start("")
	w.stop()
	readAll := func() error {
		c := reader.NewCache(w.reader())
		_, _, issuerErr := c.Issuer("acme.example", "/")
		_, clientErr := c.Client("acme", "web")
		_, scopeErr := c.Scope("acme", "orders:read")
		return errors.Join(issuerErr, clientErr, scopeErr)
	}
	const misplaced, undecodable = "does not match its path", "cannot be decoded"
	for _, tt := range []struct{ name, path, old, new, want string }{
		{"client of another tenant", store.ClientPath("acme", "web"), `"acme"`, `"globex"`, misplaced},
		{"scope of another tenant", store.ScopePath("acme", "orders:read"), `"acme"`, `"globex"`, misplaced},
		{"other scope", store.ScopePath("acme", "orders:read"), `"orders:read"`, `"admin"`, misplaced},
		{"malformed revocation", store.TenantPath("acme"), `"r1"`, `1`, undecodable},
		{"malformed lifetime", store.TenantPath("acme"), `"15m"`, `15`, undecodable},
	} {
		w.fatal(readAll())
		valid := w.tx.Get(tt.path).Bytes
		w.fatal(os.Remove(w.data(tt.path)))
		w.fatal(os.WriteFile(w.data(tt.path), bytes.Replace(valid, []byte(tt.old), []byte(tt.new), 1), 0o600))
		if err := readAll(); !errors.Is(err, reader.ErrDamaged) || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: got %v, want ErrDamaged with %q", tt.name, err, tt.want)
		}
		w.fatal(os.WriteFile(w.data(tt.path), valid, 0o600))
	}
}

// lookupsIn returns every lookup that builds a path from a tenant's slug.
func lookupsIn(r *reader.Reader, tenant string) map[string]func() (any, error) {
	return map[string]func() (any, error){
		"Tenant":  func() (any, error) { return r.Tenant(tenant) },
		"Client":  func() (any, error) { return r.Client(tenant, "web") },
		"Clients": func() (any, error) { return r.Clients(tenant) },
		"Scope":   func() (any, error) { return r.Scope(tenant, "orders:read") },
		"Scopes":  func() (any, error) { return r.Scopes(tenant) },
		"Keys":    func() (any, error) { return r.Keys(tenant) },
		"JWKS":    func() (any, error) { return r.JWKS(tenant) },
	}
}

func TestLookupsDoNotTreatNamesAsPaths(t *testing.T) {
	w := newWorld(t)
	w.acme()
	w.start("")
	r := w.reader()
	for tenant, want := range map[string]error{"acme": nil, "acme/../acme": reader.ErrNotFound} {
		for name, lookup := range lookupsIn(r, tenant) {
			if _, err := lookup(); !errors.Is(err, want) {
				t.Errorf("%s(%s) = %v, want %v", name, tenant, err, want)
			}
		}
	}
	long := strings.Repeat("a", 300)
	if _, err := r.Client("acme", long); !errors.Is(err, reader.ErrNotFound) {
		t.Errorf("Client(long ID) = %v, want ErrNotFound", err)
	}
	if _, err := r.Scope("acme", long); !errors.Is(err, reader.ErrNotFound) {
		t.Errorf("Scope(long name) = %v, want ErrNotFound", err)
	}
}

func TestLookupsCloseTheirFiles(t *testing.T) {
	w := newWorld(t)
	w.acme()
	w.start("")
	r, stale := w.reader(), w.reader()
	stale.MaxAge = time.Nanosecond
	first, err := r.Marker()
	w.fatal(err)
	w.client("acme", "web", 2)
	w.publish()
	w.stop()

	lookups := lookupsIn(r, "acme")
	lookups["Marker"] = func() (any, error) { return r.Marker() }
	lookups["Age"] = func() (any, error) { return r.Age() }
	lookups["stale Marker"] = func() (any, error) { return stale.Marker() }
	lookups["new Cache"] = func() (any, error) { return reader.NewCache(r).Tenant("acme") }
	lookups["Changes"] = func() (any, error) { refs, _, err := r.Changes(first); return refs, err }

	openFiles := func() int {
		dir, err := os.Open("/dev/fd")
		w.fatal(err)
		defer dir.Close()
		names, err := dir.Readdirnames(-1)
		w.fatal(err)
		return len(names)
	}
	const calls = 10
	for name, lookup := range lookups {
		before := openFiles()
		for range calls {
			if _, err := lookup(); !errors.Is(err, reader.ErrStale) {
				w.fatal(err)
			}
		}
		if got := openFiles() - before; got >= calls {
			t.Errorf("%s: %d more open files after %d calls, want 0", name, got, calls)
		}
	}
}

func TestChangedDoesNotWaitForDamagedFiles(t *testing.T) {
	w := newWorld(t)
	w.fatal(os.WriteFile(w.data(""), nil, 0o600))
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, err := w.reader().Changed(ctx, reader.Marker{})
	if !errors.Is(err, reader.ErrDamaged) || errors.Is(err, context.Canceled) {
		t.Errorf("Changed = %v, want only ErrDamaged", err)
	}
}
