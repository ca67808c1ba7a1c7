package live

import (
	"context"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/test/poll"
)

// Await waits until the given nodes accept writes.
func (c *Cluster) Await(nodes ...*Node) {
	c.t.Helper()
	for _, n := range nodes {
		if c.Simulated() {
			c.awaitSimulated(n)
			continue
		}
		r := c.Cpctl(n.Server(), nil, "cluster", "health", "--wait")
		if r.Exit != 0 {
			c.t.Fatalf("node %s: exit %d of cluster health --wait\n%s\n%s", n.Name, r.Exit, r.Stderr, n.LogTail())
		}
	}
}

// Status returns the cluster status from the first node that is running and not
// paused.
func (c *Cluster) Status() *cluster.Status {
	c.t.Helper()
	for _, n := range c.Nodes {
		if n.Running() && !n.paused {
			return c.StatusAt(n)
		}
	}
	c.t.Fatal("no node runs")
	return nil
}

// StatusAt returns the cluster status from the given node. It uses RPC instead
// of running "cpctl cluster status", because tests poll it often.
func (c *Cluster) StatusAt(n *Node) *cluster.Status {
	c.t.Helper()
	conn := rpc.NewClient(rpc.Options{Servers: []string{n.Server()}})
	defer conn.Close()
	ctx, cancel := context.WithTimeout(context.Background(), Patience)
	defer cancel()
	st, err := conn.Status(ctx)
	if err != nil {
		c.t.Fatalf("the status of the cluster at node %s: %v\n%s", n.Name, err, n.LogTail())
	}
	return st
}

// Voting waits until every node is alive and a voter, so that the cluster can
// tolerate a failure.
func (c *Cluster) Voting() {
	c.t.Helper()
	poll.Until(c.t, Patience, "every node votes", func() bool {
		st := c.Status()
		if st.Leader == "" || len(st.Nodes) != len(c.Nodes) {
			return false
		}
		for _, m := range st.Nodes {
			if m.State != "alive" || m.Role == "non-voter" {
				return false
			}
		}
		return true
	})
}

// Leader waits until a running node is the leader, and returns it.
func (c *Cluster) Leader() *Node {
	c.t.Helper()
	var leader *Node
	poll.Until(c.t, Patience, "there is a leader", func() bool {
		name := c.Status().Leader
		for _, n := range c.Nodes {
			if n.Name == name && n.Running() {
				leader = n
			}
		}
		return leader != nil
	})
	return leader
}

// Followers returns the running nodes other than the leader.
func (c *Cluster) Followers() []*Node {
	c.t.Helper()
	var out []*Node
	leader := c.Leader()
	for _, n := range c.Nodes {
		if n != leader && n.Running() {
			out = append(out, n)
		}
	}
	return out
}

// Settled waits until every node has applied and published all committed
// entries, and returns the status.
func (c *Cluster) Settled() *cluster.Status {
	c.t.Helper()
	var st *cluster.Status
	poll.Until(c.t, Patience, "every node has applied and published everything", func() bool {
		st = c.Status()
		for _, m := range st.Nodes {
			if m.State != "alive" || m.AppliedIndex != st.CommitIndex || m.PublishedIndex != st.CommitIndex {
				return false
			}
		}
		return st.Leader != ""
	})
	return st
}
