package live

import (
	"fmt"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/cpctl/cpctl/test/support/loopback"
	"github.com/cpctl/cpctl/test/support/tempdir"
)

// Cluster is a group of nodes on this machine.
type Cluster struct {
	Dir   string // holds a directory and a log for each node
	Nodes []*Node
	Net   *Network // nil unless the test can partition the network

	t         testing.TB
	simulator Simulator // nil if the nodes are processes
}

// Found starts a cluster of n nodes with the given flags, and waits until all
// of them are voters.
func Found(t testing.TB, n int, flags ...string) *Cluster {
	t.Helper()
	return New(t).of(n, flags)
}

// of adds n nodes and starts them.
func (c *Cluster) of(n int, flags []string) *Cluster {
	c.t.Helper()
	for range n {
		c.Add(flags...)
	}
	c.Found()
	return c
}

// New returns a cluster without nodes. Its nodes and files are removed when the
// test ends.
func New(t testing.TB) *Cluster {
	t.Helper()
	return newIn(t, tempdir.Short(t))
}

// newIn is [New] in a temporary directory of the test.
func newIn(t testing.TB, dir string) *Cluster {
	if runtime.GOOS != "linux" {
		t.Skip("test clusters need Linux")
	}
	c := &Cluster{Dir: dir, t: t}
	t.Cleanup(func() {
		for _, n := range c.Nodes {
			n.close()
		}
		if c.Net != nil {
			c.Net.close()
		}
	})
	return c
}

// Add adds a node without starting it. Nodes are named n1, n2 and so on.
func (c *Cluster) Add(flags ...string) *Node {
	name := fmt.Sprintf("n%d", len(c.Nodes)+1)
	n := &Node{Name: name, Dir: filepath.Join(c.Dir, name), Log: filepath.Join(c.Dir, name+".log"), Flags: flags, t: c.t, address: loopback.Host() + ":0", simulator: c.simulator}
	if !c.Simulated() {
		n.thread = launches()
	}
	if c.Net != nil {
		c.Net.join(n)
	}
	c.Nodes = append(c.Nodes, n)
	return n
}

// Found starts the added nodes one by one, and waits until all are voters. The
// first node bootstraps the cluster, and the others join it.
func (c *Cluster) Found() {
	c.t.Helper()
	for i, n := range c.Nodes {
		if i > 0 {
			n.Flags = append([]string{"--join", c.Nodes[0].Server()}, n.Flags...)
		}
		n.Start()
		c.Await(n)
	}
	c.Voting()
}

// As returns a view of the cluster that reports failures to t, for subtests.
func (c *Cluster) As(t testing.TB) *Cluster { return &Cluster{c.Dir, c.Nodes, c.Net, t, c.simulator} }

// Servers returns a --server value with the sockets of all nodes, starting at
// index n.
func (c *Cluster) Servers(n int) string {
	s := ""
	for i := range c.Nodes {
		if i > 0 {
			s += ","
		}
		s += c.Nodes[(n+i)%len(c.Nodes)].Server()
	}
	return s
}
