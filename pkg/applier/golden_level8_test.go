package applier

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/state/byhand"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// managedBy returns the creation of an object with an owner.
func (w *world) managedBy(owner string, m mutation.Mutation) mutation.Mutation {
	doc, err := store.DecodeDoc(m.Ref().Path(), m.Payload)
	w.fatal(err)
	applied := &store.Ownership{Owner: owner, Fields: []string{}}
	switch v := doc.(type) {
	case *store.Tenant:
		v.Applied = applied
	case *store.Client:
		v.Applied = applied
	case *store.Scope:
		v.Applied = applied
	}
	m.Payload = store.Encode(doc)
	return m
}

// byHandLog makes each kind of change by hand, exceeds each limit, and checks the records on the way.
func byHandLog(t *testing.T) (entries [][]byte) {
	w := newWorld(t)
	send := func(c *mutation.Command) {
		t.Helper()
		entries = append(entries, mutation.EncodeEntry([][]byte{mutation.AppendCommand(nil, c)}))
		if refusal := w.apply(c).Refusal; refusal != nil {
			t.Fatalf("%s: %v", c.Op, refusal)
		}
	}
	do := func(ms ...mutation.Mutation) { t.Helper(); send(w.command(ms...)) }
	wantRecords := func(want int) {
		t.Helper()
		got := 0
		for range w.tx.Scan(byhand.Prefix) {
			got++
		}
		if got != want {
			t.Fatalf("got %d records, want %d", got, want)
		}
	}
	record := func(path string) (r byhand.Record) { w.tx.System(path, &r); return r }
	const service = `{"grant_types": ["client_credentials"], "scopes": ["admin"]}`
	web := byhand.ObjectPath(store.ClientPath("acme", "web"))

	// 1. Nothing is recorded below level 8, for an unmanaged object, for an apply, or for the cluster's own writes.
	do(w.system(mutation.SysFound, mutation.Found{ClusterID: cluster, Generation: 1, Level: 1}))
	do(w.system(mutation.SysLevel, mutation.Raise{Level: 7}))
	tenant := w.createTenant("acme", `{"login": {"upstream": "corp", "allow": [{"groups": "eng"}]}}`)
	tenant[0] = w.managedBy("git", tenant[0])
	do(tenant...)
	do(w.createScope("acme", "admin", `{}`))
	do(w.managedBy("git", w.createClient("acme", "web", service)))
	do(w.updateClient("acme", "web", `{"audience": ["a"]}`))
	do(w.system(mutation.SysLevel, mutation.Raise{Level: 8}))
	do(w.replaceScope("acme", "admin", `{"default": true}`))
	c := w.command(w.updateClient("acme", "web", `{"audience": ["b"]}`))
	c.Op = applyOp
	send(c)
	c = w.command(w.updateClient("acme", "web", `{"audience": ["c"]}`))
	c.Actor = systemActor
	send(c)
	wantRecords(0)

	// 2. A record outlives a sys.settle that was planned before its latest change.
	do(w.updateTenant("acme", `{"resources": [{"uri": "urn:a:b", "introspection_client": "web"}], "settings": {"a": {"b": [1.50]}},
		"login": {"restrict": [{"client": "web", "allow": [{"groups": "sre"}]}]}}`))
	do(w.updateClient("acme", "web", `{"audience": [], "access_token_ttl": "1m"}`))
	revision := w.tx.Counters().Revision
	do(w.system(mutation.SysSettle, mutation.Settle{Paths: []string{web, ClusterPath}, Revision: revision - 1}))
	wantRecords(2)
	do(w.system(mutation.SysSettle, mutation.Settle{Paths: []string{web}, Revision: revision}))
	wantRecords(1)
	if w.tx.Counters().Revision != revision || w.tx.Get(ClusterPath) == nil {
		t.Fatal("sys.settle changed more than the records")
	}

	// 3. A record follows the name of a deleted object, and overflows.
	do(w.delete(mutation.ClientDelete, "acme", "web", 0))
	do(w.createClient("acme", "web", service))
	for i := range 6 {
		var audience []string
		for n := range 50 {
			audience = append(audience, fmt.Sprintf(`"%d-%d"`, i, n))
		}
		do(w.updateClient("acme", "web", `{"audience": [`+strings.Join(audience, ",")+`]}`))
	}
	overflowed := record(web)
	require.True(t, overflowed.Deleted, "Deleted")
	require.True(t, overflowed.Overflow, "Overflow")
	require.Nil(t, overflowed.Marks)
	require.Equal(t, "git", overflowed.Owner)

	// 4. A cascading deletion exceeds the tenant's limit, and then its limit of owners.
	for batch := range 12 {
		var clients []mutation.Mutation
		for i := range 100 {
			owner := "git"
			if batch >= 10 {
				owner = fmt.Sprintf("Team/%d-%d", batch, i)
			}
			client := w.createClient("acme", fmt.Sprintf("c%02d-%d", batch, i), service)
			clients = append(clients, w.managedBy(owner, client))
		}
		do(clients...)
	}
	do(w.delete(mutation.ScopeDelete, "acme", "admin", mutation.Detach))
	wantRecords(1000 + 101)
	if !record(byhand.BlanketPath("acme", byhand.AnyOwner)).Overflow {
		t.Fatal("the last owners have no record")
	}
	w.restart()

	// 5. A deleted tenant keeps only blanket records, also if only its clients were managed.
	do(w.delete(mutation.TenantDelete, "acme", "", 0))
	wantRecords(101)
	do(w.createTenant("globex", `{}`)...)
	do(w.managedBy("git", w.createClient("globex", "web", `{"grant_types": ["client_credentials"]}`)))
	do(w.delete(mutation.TenantDelete, "globex", "", 0))
	wantRecords(102)
	if r := record(byhand.BlanketPath("globex", "git")); !r.Deleted || r.Overflow {
		t.Fatalf("got the record %+v", r)
	}
	return entries
}

func TestChangesByHandAreRecordedWithinLimits(t *testing.T) {
	t.Parallel()
	byHandLog(t)
}

func TestGoldenLogOfLevel8FeaturesReplays(t *testing.T) {
	t.Parallel()
	wantGolden(t, "level8-features", func() [][]byte { return byHandLog(t) })
}
