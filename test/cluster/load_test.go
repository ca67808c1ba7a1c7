//go:build integration

package cluster

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	messages "github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/test/support/load"
)

// A saturated leader keeps its leadership. For a longer run: go run
// ./test/bench failover -steady 10m
func TestHeavyLoadCausesNoElection(t *testing.T) {
	const callers, calls = 32, 150
	timeout := (timeoutFactor * 500 * time.Millisecond).String()
	c := found(t, 3, "--heartbeat-timeout", timeout, "--election-timeout", timeout)
	c.Must(c.Servers(0), "tenant", "create", "acme")
	before := c.Settled()
	w := load.NewWriters(t, load.NewLedger(0, nil))
	began := time.Now()
	for i := range callers {
		cl := rpc.NewClient(rpc.Options{Servers: []string{c.Nodes[i%len(c.Nodes)].Server()}})
		w.Go(load.Writer{Name: fmt.Sprintf("caller %d", i), Client: cl, Next: func(k int) *mutation.Request {
			if k > 0 { // one read per write
				if _, err := cl.Get(t.Context(), messages.GetRequest{Kind: "tenant", Name: "acme"}); err != nil {
					t.Errorf("caller %d: %v", i, err)
					return nil
				}
			}
			if k == calls {
				return nil
			}
			return &mutation.Request{Op: mutation.OpClientCreate, Tenant: "acme", Name: fmt.Sprintf("c%d-%d", i, k),
				Patch: json.RawMessage(`{"token_endpoint_auth_method":"none","redirect_uris":["https://app.example/cb"]}`)}
		}})
	}
	w.Wait()
	after := c.Settled()
	done, _ := w.Acknowledged()
	t.Logf("%d writes and as many reads in %s", done, time.Since(began).Round(time.Millisecond))
	if after.Term != before.Term || after.Leader != before.Leader {
		t.Errorf("%s leads in term %d; before the load %s did, in term %d", after.Leader, after.Term, before.Leader, before.Term)
	}
}
