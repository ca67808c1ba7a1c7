//go:build integration

package load

import (
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/publish"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/histories"
)

// A document may go back to an older revision only through a restore, and may
// disappear only through a deletion.
func TestReaderDetectsDocumentsThatGoBackward(t *testing.T) {
	sum := func(n byte) store.Digest { return store.Sum(web, []byte{n}) }
	see := func(m *memory, l *Ledger, revision uint64) string {
		_, violation := m.there(l, web, revision, sum(byte(revision)))
		return violation
	}
	goBack := func(l *Ledger) {
		l.expect(l.BeginRestore("a client", &Archive{Revision: 4, Docs: map[string]histories.Doc{web: {There: true, Revision: 4}}}).Op)
	}
	drop := func(l *Ledger) *Write {
		w := l.Begin("a client", &mutation.Request{Op: mutation.OpTenantDelete, Tenant: "acme", Name: "acme"})
		w.open = true
		l.expect(w.Op)
		return w
	}
	for _, tt := range []struct {
		name string
		do   func(*memory, *Ledger) string
		want string
	}{
		{"a newer one", func(m *memory, l *Ledger) string { return see(m, l, 6) }, ""},
		{"the same", func(m *memory, l *Ledger) string { return see(m, l, 5) }, ""},
		{"other bytes", func(m *memory, l *Ledger) string { _, f := m.there(l, web, 5, sum(6)); return f }, "changed its bytes"},
		{"an older one", func(m *memory, l *Ledger) string { return see(m, l, 4) }, "went back from revision 5"},
		{"an older one that a restore brings back", func(m *memory, l *Ledger) string { goBack(l); return see(m, l, 4) }, ""},
		{"other bytes twice after one restore", func(m *memory, l *Ledger) string {
			l.expect(l.BeginRestore("a client", &Archive{Revision: 5, Docs: map[string]histories.Doc{web: {There: true, Revision: 5}}}).Op)
			if _, f := m.there(l, web, 5, sum(6)); f != "" {
				return "the restore was not accepted"
			}
			_, f := m.there(l, web, 5, sum(7))
			return f
		}, "changed its bytes"},
		{"an older one than the restore brings back", func(m *memory, l *Ledger) string { goBack(l); return see(m, l, 3) }, "went back from revision 5"},
		{"what was there before a restore", func(m *memory, l *Ledger) string {
			l.newest = 5
			goBack(l)
			see(m, l, 4)
			return see(m, l, 5)
		}, "went back from revision 4 (the state was at 5)"},
		{"gone", func(m *memory, l *Ledger) string { return m.absent(l, web) }, "nobody has asked"},
		{"gone with its tenant", func(m *memory, l *Ledger) string { drop(l); return m.absent(l, web) }, ""},
		{"gone with an earlier tenant", func(m *memory, l *Ledger) string {
			l.answered(0, drop(l), &mutation.Answer{Outcome: mutation.Deleted, Revision: 3}, nil)
			return m.absent(l, web)
		}, "nobody has asked"},
		{"gone and back", func(m *memory, l *Ledger) string { drop(l); m.absent(l, web); return see(m, l, 5) }, "came back at revision 5"},
		{"a marker that is behind", func(m *memory, l *Ledger) string { return m.applied(publish.MarkerRecord{Index: 8, Revision: 5}) }, ".applied went back"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			m, l := newMemory(), NewLedger(0, nil)
			m.applied(publish.MarkerRecord{Index: 9, Revision: 5})
			see(m, l, 5)
			if got := tt.do(m, l); !strings.Contains(got, tt.want) || (got == "") != (tt.want == "") {
				t.Errorf("got %q, want %q", got, tt.want)
			}
		})
	}
}

// The active, next and retiring keys must be in the JWKS until they expire or
// the tenant is recreated.
func TestReaderDetectsKeyMissingFromJWKS(t *testing.T) {
	now := time.Now()
	later, before := store.TimeOf(now.Add(time.Hour)), store.TimeOf(now.Add(-time.Second))
	set := func(create, revision uint64, keys ...store.Key) *store.Keyset {
		return &store.Keyset{Tenant: "acme", Keys: keys, Meta: store.Meta{CreateRevision: create, Revision: revision}}
	}
	first := set(1, 1, store.Key{KID: "k1", State: store.KeyActive}, store.Key{KID: "k2", State: store.KeyNext})
	rotated := func(until store.Time) *store.Keyset {
		return set(1, 2, store.Key{KID: "k1", State: store.KeyRetiring, VerifyUntil: until}, store.Key{KID: "k2", State: store.KeyActive})
	}
	for _, tt := range []struct {
		name      string
		seen      []*store.Keyset
		published string
		want      string
	}{
		{"both", []*store.Keyset{first}, "k1 k2", ""},
		{"not the one that signs", []*store.Keyset{first}, "k2", "k1"},
		{"not the next", []*store.Keyset{first}, "k1", "k2"},
		{"not the one that has signed", []*store.Keyset{first, rotated(later)}, "k2", "k1"},
		{"not the one whose time is over", []*store.Keyset{first, rotated(before)}, "k2", ""},
		{"not that of an earlier tenant", []*store.Keyset{first, set(5, 5, store.Key{KID: "k9", State: store.KeyActive})}, "k9", ""},
		{"dropped though it has signed", []*store.Keyset{first, set(1, 2, store.Key{KID: "k2", State: store.KeyActive})}, "k2", "k1"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			m, l := newMemory(), NewLedger(0, nil)
			for _, ks := range tt.seen {
				m.signs(l, ks)
			}
			published := map[string]bool{}
			for _, kid := range strings.Fields(tt.published) {
				published[kid] = true
			}
			if got := m.unpublished("acme", published, now); got != tt.want {
				t.Errorf("missing is %q, want %q", got, tt.want)
			}
		})
	}
}

// A reader reports a file that was reverted, truncated or deleted while the
// node runs.
func TestReaderDetectsTamperedFiles(t *testing.T) {
	c := live.Found(t, 1)
	n := c.Nodes[0]
	c.Must(n.Server(), "tenant", "create", "acme")
	file := filepath.Join(n.Data(), acme)
	older, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	c.Must(n.Server(), "tenant", "update", "acme", "--display-name", "Acme")
	newer, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}

	replace := func(b []byte) error { // replace the file atomically, so that the reader never sees part of it
		return errors.Join(os.WriteFile(file+".new", b, 0o600), os.Rename(file+".new", file))
	}
	for _, tt := range []struct {
		name string
		do   func() error
		want string // "" for no finding
	}{
		{"as it is", func() error { return nil }, ""},
		{"an older one", func() error { return replace(older) }, "backward: "},
		{"half of it", func() error { return replace(newer[:len(newer)/2]) }, "torn: "},
		{"none", func() error { return os.Remove(file) }, "backward: "},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if err := replace(newer); err != nil {
				t.Fatal(err)
			}
			l := NewLedger(0, nil)
			r := &Reader{Name: "the reader", Node: n, Ledger: l, Library: new(Library), Paths: []string{acme}}
			r.Start(thisBoot(t)(n), rand.New(rand.NewPCG(1, 1)))
			defer r.Stop()
			poll.Until(t, live.Patience, "it has seen the document", func() bool { return r.Seen().Moved > 0 })
			if err := tt.do(); err != nil {
				t.Fatal(err)
			}
			looks := r.Seen().Looks
			poll.Until(t, live.Patience, "it has looked again", func() bool { return r.Seen().Looks > looks+10 })
			r.Stop()
			if got := l.Findings.Details(); !strings.HasPrefix(got, tt.want) || (got == "") != (tt.want == "") {
				t.Errorf("found %q, want %q", got, tt.want)
			}
		})
	}
}
