//go:build integration

package faults

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/support/load"
)

// A single node loses power during writes. Every acknowledged write survives
// intact.
func TestPowerLossOfOneNode(t *testing.T) {
	p := beginPowered(t, 1)
	for range times(*losses, 2) {
		p.await(20 + p.rng.IntN(60))
		p.lose(p.Nodes...)
		p.reboot(p.Nodes...)
		p.check()
	}
	p.end()
}

// Like TestPowerLossOfOneNode, but either all three nodes lose power, or one
// does while the others continue.
func TestPowerLossOfThreeNodes(t *testing.T) {
	p := beginPowered(t, 3)
	for i := range times(*losses, 2) {
		p.await(20 + p.rng.IntN(60))
		if i%2 == 0 {
			p.lose(p.Nodes...)
			p.reboot(p.Nodes...)
		} else {
			victim := p.Nodes[p.rng.IntN(3)]
			p.lose(victim)
			p.await(p.rng.IntN(60))
			p.reboot(victim)
		}
		p.check()
	}
	p.end()
}

// powered is a cluster under load in which each node has its own [disk] that can lose power.
type powered struct {
	*trial
	disks map[*live.Node]*disk
}

// beginPowered starts a cluster of n such nodes.
func beginPowered(t *testing.T, n int) *powered {
	t.Helper()
	needsPower(t)
	c := live.New(t)
	p := &powered{disks: map[*live.Node]*disk{}}
	var all []*disk
	for range n {
		n := c.Add(flags...)
		d, err := newDisk(t, filepath.Join(c.Dir, n.Name))
		if err != nil {
			t.Fatal(err)
		}
		n.Dir = filepath.Join(d.mount, "d") // use a subdirectory, because the root contains lost+found
		p.disks[n] = d
		all = append(all, d)
	}
	for n, d := range p.disks {
		n.Wrap = d.wrapper(nil) // joining nodes need the socket on the first node's disk
	}
	t.Cleanup(func() { // runs before the disks are unmounted
		for _, n := range c.Nodes {
			n.Off()
		}
	})
	c.Found()
	for n, d := range p.disks {
		n.Stop()
		n.Wrap = d.wrapper(all)
		n.Start()
	}
	c.Await(c.Nodes...)
	p.trial = begin(t, c, "power losses", func(n *live.Node) string { return p.disks[n].bootID() })
	return p
}

// lose cuts the power of nodes in quick succession. The ledger ignores the
// responses that arrive meanwhile.
func (p *powered) lose(nodes ...*live.Node) {
	p.t.Helper()
	p.count++
	var names []string
	for _, n := range nodes {
		names = append(names, n.Name)
	}
	p.Findings.After("power loss %d, of %s", p.count, strings.Join(names, " and "))
	p.eachReader(nodes, (*load.Reader).Pause)
	p.Outage()
	for _, n := range nodes {
		if err := p.disks[n].cut(); err != nil {
			p.t.Fatalf("cut the power of node %s: %v", n.Name, err)
		}
	}
	for _, n := range nodes {
		n.Off()
		if code := n.ExitCode(); code != -1 && code != 13 {
			p.t.Errorf("node %s ended with exit %d when nothing could be written; 13 says so\n%s", n.Name, code, n.LogTail())
		}
	}
	p.Outage()
}

// reboot remounts the nodes' disks, and starts the nodes with new boot IDs.
func (p *powered) reboot(nodes ...*live.Node) {
	p.t.Helper()
	for _, n := range nodes {
		d := p.disks[n]
		d.detach()
		d.reboot()
		if err := d.attach(); err != nil {
			p.t.Fatal(err)
		}
	}
	p.eachReader(nodes, func(r *load.Reader) { r.Resume(p.disks[r.Node].bootID()) })
	for _, n := range nodes {
		n.Start()
	}
}

// eachReader calls do for the readers of the given nodes.
func (p *powered) eachReader(nodes []*live.Node, do func(*load.Reader)) {
	for _, r := range p.readers {
		for _, n := range nodes {
			if r.Node == n {
				do(r)
			}
		}
	}
}
