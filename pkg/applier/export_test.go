package applier

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

func TestKeyExportsAreRecorded(t *testing.T) {
	kid := func(n int) string { return signingKey(n, store.KeyNext).KID }
	active := "key/acme/" + kid(1)
	export := func(tenant, kid string) func(*world) []mutation.Mutation {
		return sys(mutation.SysExport, mutation.Export{Tenant: tenant, KID: kid, Node: "n1"})
	}
	check(t, []rule{
		{
			fact:    "the active key, whichever it is",
			command: export("acme", ""),
			changes: ExportsPath("acme"),
			names:   active,
		},
		{
			fact:    "the active key by its id",
			command: export("acme", kid(1)),
			changes: ExportsPath("acme"),
			names:   active,
		},
		{
			fact:    "the next key",
			command: export("acme", kid(2)),
			changes: ExportsPath("acme"),
			names:   "key/acme/" + kid(2),
		},
		{
			fact:    "a global key",
			command: export("global", ""),
			changes: ExportsPath("global"),
			names:   "key/global/" + kid(9),
		},
		{
			fact:    "a retiring key has no private part",
			command: export("acme", kid(3)),
			code:    store.CodeRefused,
			says:    "is retiring and its private key has been deleted",
		},
		{
			fact:    "a revoked key has no private part",
			command: export("acme", kid(4)),
			code:    store.CodeRefused,
			says:    "is revoked and its private key has been deleted",
		},
		{fact: "a key of another owner", command: export("acme", kid(9)), code: store.CodeNotFound, says: kid(9)},
		{
			fact:    "a tenant without keys",
			command: export("globex", ""),
			code:    store.CodeNotFound,
			says:    "has no signing keys",
		},
		{fact: "no such tenant", command: export("nobody", ""), code: store.CodeNotFound, says: "nobody"},
		{fact: "an invalid tenant slug", command: export("../acme", ""), code: store.CodeInvalid, says: "slug"},
	})
}

func TestKeyExportHistoryIsBounded(t *testing.T) {
	w := populated(t)
	first := signingKey(1, store.KeyActive).KID
	for i := range mutation.MaxExports + 5 {
		w.must(w.system(mutation.SysExport, mutation.Export{Tenant: "acme", Node: fmt.Sprint("n", i)}))
	}
	w.restart() // the record of the export must survive a restart from a snapshot
	var all mutation.Exports
	require.True(t, w.tx.System(ExportsPath("acme"), &all), "the exports must have a record")
	require.Equal(t, uint64(mutation.MaxExports+5), all.Total, "total of exports")
	require.Len(t, all.Last, mutation.MaxExports)
	want := mutation.Exported{KID: first, Actor: actor, Node: fmt.Sprint("n", mutation.MaxExports+4), At: w.now}
	if got := all.Last[len(all.Last)-1]; got != want {
		t.Errorf("the last one is %+v, want %+v", got, want)
	}
	if got := all.Last[0].Node; got != "n5" {
		t.Errorf("the oldest one is of node %s, want n5", got)
	}
}

func TestExportableDefaultsToTheActiveKey(t *testing.T) {
	ks := &store.Keyset{Keys: []store.Key{signingKey(1, store.KeyNext), signingKey(2, store.KeyActive)}}
	if got, err := Exportable(ks, ""); got != &ks.Keys[1] {
		t.Errorf("Exportable = %+v, %v; want the active key", got, err)
	}
}
