package node

import (
	"fmt"
	"testing"

	"github.com/cpctl/cpctl/test/support/long"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// Calling LookForLeader on a follower that hears its leader starts no election.
func TestLeaderSearchDoesNotDeposeAHealthyLeader(t *testing.T) {
	long.Test(t)
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2", "n3")
		leader := c.leader()
		term := leader.raft().CurrentTerm()
		for i := range 50 {
			for _, n := range c.others() {
				if err := n.raftInstance.Load().transport.LookForLeader(); err != nil {
					t.Error(err)
				}
			}
			c.must(tenantNamed(fmt.Sprintf("t%d", i)))
		}
		for _, n := range c.running() {
			if got := n.raft().CurrentTerm(); got != term {
				t.Errorf("%s is in term %d, was in %d", n.Name(), got, term)
			}
			if cfg := n.raft().ReloadableConfig(); cfg.HeartbeatTimeout != c.timeout || cfg.ElectionTimeout != c.timeout {
				t.Errorf("%s has timeouts of %s and %s now, want %s", n.Name(), cfg.HeartbeatTimeout, cfg.ElectionTimeout, c.timeout)
			}
		}
	})
}
