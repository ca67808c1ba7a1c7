package reader_test

import (
	"bytes"
	"errors"
	"os"
	"strings"
	"testing"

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
