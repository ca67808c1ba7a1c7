package applier

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// rule is a test case for one command applied to the populated state.
type rule struct {
	fact    string
	command func(w *world) []mutation.Mutation
	code    store.Code // expected error code; "" means accepted
	says    string     // substring of the error, including its fields
	changes string     // if accepted: the changed paths, separated by spaces
	names   string     // if accepted: the names in the result; "" skips this check
}

// stale marks a command that is rejected because its document changed, although the
// caller expected no particular revision.
const stale store.Code = "stale"

func one(m mutation.Mutation) []mutation.Mutation { return []mutation.Mutation{m} }

// check runs each rule against a fresh state.
func check(t *testing.T, rules []rule) {
	t.Helper()
	for _, r := range rules {
		t.Run(strings.ReplaceAll(r.fact, " ", "_"), func(t *testing.T) {
			w := populated(t)
			c := w.command(r.command(w)...) // r.command may apply setup commands first
			before := w.image()
			res := w.apply(c)
			if r.code != "" {
				wantRefused(t, w, before, c, res, r)
				return
			}
			wantAccepted(t, w, before, res, r)
		})
	}
}

func wantAccepted(t *testing.T, w *world, before *store.Image, res Result, r rule) {
	t.Helper()
	require.Nil(t, res.Refusal, "the command must be accepted (stale: %v)", res.Stale)
	require.False(t, res.Stale, "Stale")
	require.Nil(t, res.Replayed)
	after, touched := w.tx.Freeze(w.index, 1)
	got, want := differing(before, after), strings.Fields(r.changes)
	if slices.Sort(want); !slices.Equal(got, want) {
		t.Errorf("changed %v, want %v", got, want)
	}
	isSystem := func(p string) bool { return strings.HasPrefix(p, store.SystemPrefix) }
	published := slices.DeleteFunc(slices.Clone(got), isSystem)
	for _, path := range published {
		if !slices.Contains(touched, path) {
			t.Errorf("%s changed and would not be published", path)
		}
		if d := after.Get(path); d != nil && d.Head != nil {
			assert.Equal(t, res.Revision, d.Revision, "revision of %s", path)
		}
	}
	revision := before.Revision()
	if len(published) > 0 {
		revision++
	}
	if after.Revision() != revision || res.Revision != revision {
		t.Errorf("revision %d (answered %d), want %d", after.Revision(), res.Revision, revision)
	}
	if r.names != "" && strings.Join(res.Names, " ") != r.names {
		t.Errorf("names %v, want %s", res.Names, r.names)
	}
	assert.Empty(t, inconsistent(after), "inconsistency of the state")
}

// wantRefused checks the error, and that only the request's record was added to the
// state.
func wantRefused(t *testing.T, w *world, before *store.Image, c *mutation.Command, res Result, r rule) {
	t.Helper()
	after, touched := w.tx.Freeze(w.index, 1)
	assert.Empty(t, touched, "paths touched by a refused command")
	assert.Equal(t, before.Revision(), after.Revision(), "revision after a refused command")
	assert.Empty(t, differing(before, after), "paths changed by a refused command")
	assert.Equal(t, before.DataDigest(), after.DataDigest(), "data digest after a refused command")
	if res.Refusal == nil {
		t.Fatalf("accepted, want a refusal with code %s", r.code)
	}
	want := before.Overlay() // a rejected command still updates the state's timestamp
	want.Touch(c.Time)
	if res.Stale != (r.code == stale) {
		t.Errorf("stale = %v: %v", res.Stale, res.Refusal)
	}
	if !res.Stale {
		want.Remember(store.Record{
			ID:       c.ID,
			Digest:   c.Digest,
			Time:     c.Time,
			Op:       c.Op,
			Index:    w.index,
			Revision: before.Revision(),
			Refusal:  res.Refusal,
		})
		if res.Refusal.Code != r.code {
			t.Errorf("code %s, want %s: %v", res.Refusal.Code, r.code, res.Refusal)
		}
	}
	if after.StateDigest() != want.StateDigest() {
		t.Errorf("the state differs in more than the record of the request (%+v)", after.Request(c.ID))
	}
	if text := res.Refusal.Error(); !strings.Contains(text, r.says) {
		t.Errorf("the error is %q, want it to contain %q", text, r.says)
	}
}

// differing returns the sorted paths at which two images differ.
func differing(a, b *store.Image) (paths []string) {
	for d := range a.Scan("") {
		if o := b.Get(d.Path); o == nil || o.Sum != d.Sum {
			paths = append(paths, d.Path)
		}
	}
	for d := range b.Scan("") {
		if a.Get(d.Path) == nil {
			paths = append(paths, d.Path)
		}
	}
	slices.Sort(paths)
	return paths
}

// These short names keep the tables readable.
func tenantAt(slug string) string      { return store.TenantPath(slug) }
func clientAt(slug, id string) string  { return store.ClientPath(slug, id) }
func scopeAt(slug, name string) string { return store.ScopePath(slug, name) }
func keysAt(slug string) string        { return store.KeysetPath(slug) + " " + store.JWKSPath(slug) }
func with(m mutation.Mutation, f mutation.Flags, base uint64) mutation.Mutation {
	m.Flags |= f
	m.Base = base
	return m
}

// tenantPaths returns all paths of a tenant, separated by spaces.
func tenantPaths(w *world, slug string) string {
	var paths []string
	for _, prefix := range []string{"tenants/" + slug + "/", "keys/" + slug + "/"} {
		for d := range w.tx.Scan(prefix) {
			paths = append(paths, d.Path)
		}
	}
	return strings.Join(paths, " ")
}

func manyClients(w *world, slug string, n int) {
	for i := range n {
		w.must(w.createClient(slug, fmt.Sprintf("c%d", i), `{"grant_types":["client_credentials"]}`))
	}
}

// accepts returns a rule for a command that changes exactly the given paths.
func accepts(fact string, command func(*world) []mutation.Mutation, paths ...string) rule {
	return rule{fact: fact, command: command, changes: strings.Join(paths, " ")}
}

// rejects returns a rule for a command that fails with the given code and reason.
func rejects(fact string, command func(*world) []mutation.Mutation, code store.Code, reason string) rule {
	return rule{fact: fact, command: command, code: code, says: reason}
}

// wantResult checks the code and the reason of a rejection. The empty code means success.
func wantResult(t *testing.T, name string, res Result, code store.Code, reason string) {
	t.Helper()
	got := cmp.Or(res.Refusal, new(store.Error))
	if got.Code != code || !strings.Contains(got.Error(), reason) {
		t.Errorf("%s: got code %q and %q, want code %q and %q", name, got.Code, got, code, reason)
	}
}

// at sets the time of a rule's command.
func at(when store.Time, command func(*world) []mutation.Mutation) func(*world) []mutation.Mutation {
	return func(w *world) []mutation.Mutation {
		ms := command(w)
		w.now = when - second
		return ms
	}
}
