package node

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"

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
			cfg := n.raft().ReloadableConfig()
			assert.Equal(t, c.timeout, cfg.HeartbeatTimeout, "heartbeat timeout of %s", n.Name())
			assert.Equal(t, c.timeout, cfg.ElectionTimeout, "election timeout of %s", n.Name())
		}
	})
}
