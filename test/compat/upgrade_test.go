//go:build integration

package compat

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/earlier"
	"github.com/cpctl/cpctl/test/support/load"
	"github.com/cpctl/cpctl/test/support/long"
)

// restart stops a node and starts it with this version.
func (v version) restart(c *live.Cluster, n *live.Node) {
	n.Stop()
	v.runs(n)
	n.Start()
	c.Await(n)
	c.Voting()
}

// One node holds the level, so that the cluster can go back. The second upgrade reaches the new level.
func TestUpgradeAndBackFailsNoWrite(t *testing.T) {
	long.Test(t)
	t.Parallel()
	c, level := live.New(t), levels[earlier.Previous]
	for range 3 {
		previous(t).runs(c.Add())
	}
	held := c.Nodes[1]
	held.Flags = []string{"--max-level", fmt.Sprint(level)}
	c.Found()
	c.Must(c.Servers(0), "tenant", "create", "acme", "--set", "quotas.max_clients=1000000")

	writers := load.NewWriters(t, load.Open(t, c))
	for i := range c.Nodes {
		writers.Go(load.Writer{
			Name:   fmt.Sprintf("caller %d", i),
			Client: rpc.NewClient(rpc.Options{Servers: strings.Split(c.Servers(i), ",")}),
			Pace:   20 * time.Millisecond,
			Wait:   live.Patience,
			Next: func(n int) *mutation.Request {
				return &mutation.Request{Op: mutation.OpScopeCreate, Tenant: "acme", Name: fmt.Sprintf("w%d-%d", i, n)}
			},
		})
	}

	replace := func(v version, nodes ...*live.Node) {
		for _, n := range nodes {
			v.restart(c, n)
			writers.More(t, 3)
		}
	}
	leader := c.Leader()
	replace(today, c.Followers()...)
	assert.Contains(t, string(c.Must(leader.Server(), "cluster", "status").Stdout), leader.Name+" runs v")
	replace(today, leader)
	assert.NotContains(t, string(c.Must(leader.Server(), "cluster", "status").Stdout), " runs v")
	require.Equal(t, level, c.Settled().Level, "the level while a node holds it")

	replace(previous(t), append(c.Followers(), c.Leader())...)
	held.Flags = nil
	replace(today, append(c.Followers(), c.Leader())...)
	awaitNewestLevel(t, c)
	writers.More(t, 3)

	writers.Stop()
	c.Identical()
	writers.CheckState(t, c.Leader())
	c.Must(c.Servers(0), "cluster", "check")
}

func awaitNewestLevel(t *testing.T, c *live.Cluster) {
	t.Helper()
	poll.Until(t, live.Patience, "the cluster has the newest level", func() bool { return c.Status().Level == mutation.Level })
}
