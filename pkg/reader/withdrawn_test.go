package reader_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/cpctl/cpctl/pkg/reader"
)

// A node whose state has diverged marks its files invalid. Reads then fail, a
// view in progress is not reported as consistent, and Changed returns once the
// files are valid again.
func TestFilesOfADivergedNodeAreNotRead(t *testing.T) {
	w := newWorld(t)
	w.acme()
	w.start("")
	r := w.reader()
	since, err := r.Marker()
	w.fatal(err)
	refused := func() bool {
		_, one := r.Client("acme", "web")
		_, list := r.Clients("acme")
		_, marker := r.Marker()
		for _, err := range []error{one, list, marker} {
			if !errors.Is(err, reader.ErrWithdrawn) || !errors.Is(err, reader.ErrNotReady) {
				return false
			}
		}
		return true
	}
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	attempts := 0
	m, err := r.View(func(v *reader.View) error {
		if attempts++; attempts == 1 {
			w.files.Withdraw("another state than the others")
			for !refused() {
				select {
				case <-ctx.Done():
					return ctx.Err()
				case <-time.After(time.Millisecond):
				}
			}
		}
		_, err := v.Client("acme", "web")
		return err
	})
	if m.Settled || !errors.Is(err, reader.ErrWithdrawn) {
		t.Errorf("a view in progress: settled %v, %v", m.Settled, err)
	}

	changed := make(chan error, 1)
	go func() {
		m, err := r.Changed(ctx, since)
		if err == nil && !m.Settled {
			err = errors.New("it is not settled")
		}
		changed <- err
	}()
	w.tenant("acme", 2)
	img, _ := w.image()
	w.files.Readmit(img)
	w.fatal(<-changed)
	if a, err := r.Tenant("acme"); err != nil || a.Revision != 2 {
		t.Errorf("after the repair: %+v, %v", a, err)
	}
}

func TestEveryLookupFailsAfterAMirrorsTokenIsRevoked(t *testing.T) {
	w := newWorld(t)
	w.acme()
	w.start("")
	w.stop()
	r := w.reader()
	first, err := r.Marker()
	w.fatal(err)
	lookups := map[string]func(*reader.Cache) error{
		"Marker":  func(c *reader.Cache) error { _, err := c.Marker(); return err },
		"Issuer":  func(c *reader.Cache) error { _, _, err := c.Issuer("acme.example", "/"); return err },
		"Usable":  func(c *reader.Cache) error { _, _, err := c.Usable("acme", "web"); return err },
		"JWKS":    func(c *reader.Cache) error { _, err := c.JWKS("acme"); return err },
		"Changes": func(*reader.Cache) error { _, _, err := r.Changes(first); return err },
	}
	caches := map[string]*reader.Cache{}
	for name, lookup := range lookups {
		caches[name] = reader.NewCache(r)
		w.fatal(lookup(caches[name]))
	}

	w.mark(map[string]string{"state": `"withdrawn"`, "revoked": "true"})
	for name, lookup := range lookups {
		err := lookup(caches[name])
		if !errors.Is(err, reader.ErrWithdrawn) || !strings.Contains(err.Error(), "cpctl token create") {
			t.Errorf("%s = %v, want ErrWithdrawn with a hint to replace the token", name, err)
		}
	}
	if _, err := r.Age(); !errors.Is(err, reader.ErrWithdrawn) {
		t.Errorf("Age = %v, want ErrWithdrawn", err)
	}
}
