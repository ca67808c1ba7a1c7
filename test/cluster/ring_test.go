//go:build integration

package cluster

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/cpctl/cpctl/test/live"
)

// Each of five nodes can reach only its two neighbors. The leader and its
// neighbors form a majority, so writes continue, and the other two nodes do not
// depose it.
func TestRingPartitionKeepsItsLeader(t *testing.T) {
	c := live.FoundApart(t, 5)
	r := startRegister(t, c, "acme")
	r.wantWrite(t, "before")
	leader := c.Leader()
	at := 0
	for i, n := range c.Nodes {
		if n == leader {
			at = i
		}
		for j := i + 2; j < len(c.Nodes) && j-i < len(c.Nodes)-1; j++ {
			c.Net.Cut(n, c.Nodes[j])
			c.Net.Cut(c.Nodes[j], n)
		}
	}
	t.Logf("%s leads; %s", leader.Name, c.Net.Broken())
	neighbours := []*live.Node{leader, c.Nodes[(at+1)%5], c.Nodes[(at+4)%5]}
	r.wantWrite(t, "in the ring")
	term := c.StatusAt(leader).Term
	for _, n := range neighbours {
		r.wantRead(t, n, "in the ring")
	}
	// Give the nodes that cannot reach the leader time to campaign several times.
	for deadline := time.Now().Add(10 * time.Second); time.Now().Before(deadline); {
		r.awaitWrite(t)
	}
	if st := c.StatusAt(leader); st.Leader != leader.Name || st.Term != term {
		t.Errorf("%s led in term %d, and now %s leads in term %d", leader.Name, term, st.Leader, st.Term)
	}
	c.Net.Heal()
	for _, n := range c.Nodes {
		r.wantRead(t, n, "after healing")
	}
	r.end()
	c.Identical()
}

// Randomly cutting and restoring links causes no lost writes and no stale
// reads.
func TestFlappingLinksLoseNoWrites(t *testing.T) {
	t.Parallel()
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	c := live.FoundApart(t, 3, quickElections...)
	r := startRegister(t, c, "acme")
	flaps := 60
	if testing.Short() {
		flaps = 20
	}
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for range flaps {
		<-tick.C
		from := random.IntN(3)
		to := (from + 1 + random.IntN(2)) % 3
		if random.IntN(5) < 2 {
			c.Net.Cut(c.Nodes[from], c.Nodes[to])
		} else {
			c.Net.Mend(c.Nodes[from], c.Nodes[to])
		}
	}
	c.Net.Heal()
	r.wantWrite(t, "after healing")
	for _, n := range c.Nodes {
		r.wantRead(t, n, "after healing")
	}
	r.end()
	t.Logf("%d writes", r.acked.Load())
	c.Identical()
}
