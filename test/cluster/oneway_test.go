//go:build integration

package cluster

import (
	"testing"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
)

// A node that can only send, or only receive, does not block writes and serves
// no stale reads.
func TestOneWayPartitionDoesNotBlockWrites(t *testing.T) {
	t.Parallel()
	c := live.FoundApart(t, 3)
	r := startRegister(t, c, "acme")
	for _, tt := range []struct {
		name          string
		leader, sends bool // the node's role, and whether it can still send
	}{
		{"a leader that cannot receive", true, true},
		{"a leader that cannot send", true, false},
		{"a follower that cannot receive", false, true},
		{"a follower that cannot send", false, false},
	} {
		if testing.Short() && !tt.leader {
			continue
		}
		t.Run(tt.name, func(t *testing.T) {
			c := c.As(t)
			affected := c.Leader()
			if !tt.leader {
				affected = c.Followers()[0]
			}
			var others []*live.Node
			for _, n := range c.Nodes {
				if n == affected {
					continue
				}
				others = append(others, n)
				if tt.sends {
					c.Net.Cut(n, affected)
				} else {
					c.Net.Cut(affected, n)
				}
			}
			t.Log(c.Net.Broken())
			r.wantWrite(t, "with "+tt.name)
			awaitLeader(t, c, others)
			at := r.answered(affected)
			for range 20 {
				r.awaitWrite(t)
			}
			if now := r.answered(affected); now > at+1 { // one read may already have been in flight
				t.Errorf("%s has answered %d reads", affected.Name, now-at)
			}
			c.Net.Heal()
			r.wantRead(t, affected, "after healing")
			r.wantWrite(t, "after healing")
		})
	}
	r.end()
	c.Identical()
}

// awaitLeader waits until the given nodes agree that one of them is the leader.
func awaitLeader(t *testing.T, c *live.Cluster, among []*live.Node) (leader *live.Node) {
	t.Helper()
	poll.Until(t, live.Patience, "one of them leads", func() bool {
		leader = nil
		names := map[string]bool{}
		for _, n := range among {
			names[c.StatusAt(n).Leader] = true
		}
		for _, n := range among {
			if len(names) == 1 && names[n.Name] {
				leader = n
			}
		}
		return leader != nil
	})
	return leader
}
