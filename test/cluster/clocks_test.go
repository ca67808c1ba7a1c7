//go:build integration

package cluster

import (
	"testing"
	"time"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
)

// Nodes whose clocks differ by minutes form a cluster and accept writes. The timestamps of
// writes keep increasing across leader changes.
func TestWriteTimestampsIncreaseDespiteClockSkew(t *testing.T) {
	t.Parallel()
	c := live.NewApart(t)
	for _, off := range []time.Duration{0, 4 * time.Minute, -4 * time.Minute} {
		c.Add().Clock = off
	}
	c.Found()
	c.Must(c.Nodes[0].Server(), "tenant", "create", "acme")
	last := time.Time{}
	change := func(who string) {
		t.Helper()
		for _, n := range c.Nodes {
			if !n.Running() {
				continue
			}
			c.Must(n.Server(), "tenant", "update", "acme", "--display-name", who+" leads; through "+n.Name)
			got := live.Decode[struct {
				Updated time.Time `json:"updated_at"`
			}](t, c.Must(n.Server(), "tenant", "get", "acme", "-o", "json"))
			if !got.Updated.After(last) {
				t.Errorf("%s leads: a command at %s follows one at %s", who, got.Updated, last)
			}
			last = got.Updated
		}
	}
	change("n1")
	leader, rest := c.Leader(), c.Followers()
	leader.Kill()
	change(awaitLeader(t, c, rest).Name) // both candidates have a skewed clock
	leader.Start()
	c.Await(leader)
	change("somebody")

	// Do not use Settled: the leader may have a skewed clock, and so not count as
	// healthy.
	poll.Until(t, live.Patience, "every node has published everything", func() bool {
		st := c.Status()
		for _, m := range st.Nodes {
			if m.PublishedIndex != st.CommitIndex {
				return false
			}
		}
		return st.Leader != ""
	})
	first := live.Tree(t, c.Nodes[0].Data())
	for _, n := range c.Nodes[1:] {
		live.SameTree(t, "node "+n.Name+" against n1", live.Tree(t, n.Data()), first)
	}
}
