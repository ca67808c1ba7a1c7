//go:build integration

package compat

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/load"
	"github.com/cpctl/cpctl/test/support/long"
)

// foundAtLevel1 starts the nodes of c with the previous release, and creates the tenant acme.
func foundAtLevel1(t *testing.T, c *live.Cluster) {
	t.Helper()
	for _, n := range c.Nodes {
		previous(t).runs(n)
	}
	c.Found()
	c.Must(c.Servers(0), "tenant", "create", "acme", "--set", "quotas.max_clients=1000000")
	require.EqualValues(t, 1, c.Settled().Level, "the level of a new cluster of the previous release")
}

// restart stops a node and starts it with this version.
func (v version) restart(c *live.Cluster, n *live.Node) {
	n.Stop()
	v.runs(n)
	n.Start()
	c.Await(n)
	c.Voting()
}

// The new leader is elected while the old one is down, and a member holds the level. It must raise the level
// nevertheless, because it cannot write at a lower one.
func TestUpgradeFromLevel1AndBackFailsNoWrite(t *testing.T) {
	long.Test(t)
	t.Parallel()
	c := live.New(t)
	c.Add()
	c.Add("--max-level", "1")
	c.Add()
	foundAtLevel1(t, c)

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

	leader := c.Leader()
	for _, n := range c.Followers() {
		today.restart(c, n)
		writers.More(t, 3)
	}
	require.Same(t, leader, c.Leader(), "the leader while the followers are upgraded")
	require.EqualValues(t, 1, c.Status().Level, "the level under the old leader")
	assert.Contains(t, string(c.Must(leader.Server(), "cluster", "status").Stdout), leader.Name+" runs v1.12.0")

	leader.Stop()
	writers.More(t, 3)
	assert.Equal(t, mutation.BaseLevel, c.Status().Level, "the level while the old leader is down")
	today.runs(leader)
	leader.Start()
	c.Await(leader)
	c.Voting()
	assert.NotContains(t, string(c.Must(leader.Server(), "cluster", "status").Stdout), " runs v")

	for _, n := range append(c.Followers(), c.Leader()) {
		previous(t).restart(c, n)
		writers.More(t, 3)
	}
	writers.Stop()
	c.Identical()
	writers.CheckState(t, c.Leader())
	c.Must(c.Servers(0), "cluster", "check")
}

func TestLeaderDiesDuringTheRaise(t *testing.T) {
	long.Test(t)
	t.Parallel()
	for name, lost := range map[string]bool{"the entry is lost": true, "the entry is on its way": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := live.NewApart(t)
			for range 3 {
				c.Add()
			}
			foundAtLevel1(t, c)
			old, upgraded := c.Leader(), c.Followers()
			for _, n := range upgraded {
				today.restart(c, n)
			}
			before := c.Settled().CommitIndex

			// The new leader applies the first entry of its term, and appends the raise at once. On a slow
			// link, it then waits for a round trip.
			const delay = 400 * time.Millisecond
			c.Net.Slow(upgraded[0], upgraded[1], delay, 0)
			c.Net.Slow(upgraded[1], upgraded[0], delay, 0)
			old.Kill()
			elected := firstToApplyAfter(t, before, upgraded)
			if lost {
				c.Net.Split()
			}
			elected.Kill()
			log, err := os.ReadFile(elected.Log)
			require.NoError(t, err)
			if strings.Contains(string(log), "raised the cluster level") {
				t.Skip("this machine was too busy to kill the leader within a round trip")
			}

			old.Start() // its log is the shortest, so the other upgraded node must lead
			c.Net.Heal()
			c.Await(old)
			c.Must(old.Server(), "scope", "create", "after", "-t", "acme")
			assert.Equal(t, mutation.BaseLevel, c.Status().Level)

			elected.Start()
			c.Await(elected)
			c.Identical()
			c.Must(c.Servers(0), "cluster", "check")
		})
	}
}

// firstToApplyAfter waits for one of the nodes to apply a command after a log index.
func firstToApplyAfter(t *testing.T, index uint64, nodes []*live.Node) (first *live.Node) {
	t.Helper()
	clients := map[*live.Node]*rpc.Client{}
	for _, n := range nodes {
		clients[n] = rpc.NewClient(rpc.Options{Servers: []string{n.Server()}})
		defer clients[n].Close()
	}
	poll.Until(t, live.Patience, "a new leader has applied its first entry", func() bool {
		for n, client := range clients {
			read, err := client.Get(t.Context(), cluster.GetRequest{Kind: kinds.Tenant, Name: "acme", Read: cluster.ReadOptions{Stale: true}})
			if err == nil && read.Index > index {
				first = n
			}
		}
		return first != nil
	})
	return first
}
