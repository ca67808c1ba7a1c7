package node

import (
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/internal/node/raftlog"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// A log may end with entries that were never committed and may still be replaced. A
// start therefore replays only as far as the node had published.
func TestStartDoesNotApplyUncommittedEntries(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2")
		c.must(tenantNamed("acme"))
		c.agree()
		shown := c.nodes["n2"].Image()
		deletion := mutation.Command{
			ID:        "never-committed",
			Op:        "tenant.delete",
			Actor:     "test",
			Time:      shown.Counters().Time + 1,
			Level:     1,
			Mutations: []mutation.Mutation{{Kind: mutation.TenantDelete, Tenant: "acme"}},
		}
		c.close("n1")
		c.close("n2")

		stop := func(err error) { t.Errorf("the log stopped: %v", err) }
		log, err := raftlog.Open(nil, filepath.Join(c.dirs["n2"], "raft", "raft.db"), stop)
		if err != nil {
			t.Fatal(err)
		}
		last, err := log.LastIndex()
		if err != nil {
			t.Fatal(err)
		}
		var end raft.Log
		if err := log.GetLog(last, &end); err != nil {
			t.Fatal(err)
		}
		tail := &raft.Log{
			Index: last + 1,
			Term:  end.Term,
			Type:  raft.LogCommand,
			Data:  mutation.EncodeEntry([][]byte{mutation.AppendCommand(nil, &deletion)}),
		}
		if err := log.StoreLog(tail); err != nil {
			t.Fatal(err)
		}
		if err := log.Close(); err != nil {
			t.Fatal(err)
		}

		alone := c.open("n2", false)
		img := alone.Image()
		assert.LessOrEqual(t, img.Index, last, "without a quorum, the node must not apply the uncommitted entry")
		assert.Nil(t, img.Request("never-committed"), "the record of the uncommitted request")
		assert.NotNil(t, img.Get(store.TenantPath("acme")), "the tenant that the uncommitted entry deletes")
	})
}
