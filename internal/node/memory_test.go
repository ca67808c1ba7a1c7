package node

import (
	"runtime"
	"testing"
	"time"
	"weak"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// An election replaces the image of the startup before a test can see it, so this test watches one of its
// documents. The node must start from a snapshot, because its first image would otherwise be empty.
func TestStartupImageBecomesUnreachable(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1")
		c.must(tenantNamed("acme"))
		c.must(clientNamed("acme", "web"))
		if err := c.leader().raft().Snapshot().Error(); err != nil {
			t.Fatal(err)
		}
		c.close("n1")
		client := weak.Make(c.open("n1", false).Image().Get(store.ClientPath("acme", "web")))
		if client.Value() == nil {
			t.Fatal("the client is missing after the restart, want it in the state")
		}

		c.must(&mutation.Request{Op: mutation.OpClientDelete, Tenant: "acme", Name: "web"})
		c.must(tenantNamed("globex"))
		c.agree()
		poll.Until(t, time.Second, "the deleted client is collected", func() bool {
			runtime.GC()
			return client.Value() == nil
		})
	})
}
