package node

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/cpctl/cpctl/internal/files/freshness"
	"github.com/cpctl/cpctl/internal/node/core"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// readIndex returns the [Config.ReadIndex] of a node, which asks the leader that the node knows.
func (c *trio) readIndex(name string) func(context.Context) (uint64, error) {
	return func(ctx context.Context) (uint64, error) {
		nodes := c.running()
		self := slices.IndexFunc(nodes, func(n *Node) bool { return n.Name() == name })
		if self < 0 {
			return 0, core.ErrNotLeader
		}
		leader, _ := nodes[self].Leader()
		for _, n := range nodes {
			if n.ID() == leader.ID {
				return n.ReadIndex(ctx)
			}
		}
		return 0, core.ErrNotLeader
	}
}

// untilAge waits until the staleness of a node's state is known and within a
// range.
func (c *trio) untilAge(n *Node, least, most time.Duration) {
	c.t.Helper()
	c.until(fmt.Sprintf("age of %s between %s and %s", n.Name(), least, most), func() error {
		if age, known := n.Age(); !known || age < least || age > most {
			return fmt.Errorf("age %s, known %v", age, known)
		}
		return nil
	})
}

func TestStalenessGrowsWithoutAMajority(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2")
		for _, n := range c.running() {
			c.untilAge(n, 0, freshnessInterval)
		}

		// The leader keeps its role until its lease ends, but cannot confirm during
		// that time that its state is current.
		leader, other := c.leader(), "n2"
		if leader.Name() == other {
			other = "n1"
		}
		c.close(other)
		lost := time.Now()
		c.untilAge(leader, 10*time.Second, time.Hour)
		if age, _ := leader.Age(); age+time.Millisecond < time.Since(lost) {
			t.Errorf("age %s, but the majority was lost %s ago", age, time.Since(lost))
		}

		name := leader.Name()
		c.close(name)
		restarted := c.open(name, false)
		if age, known := restarted.Age(); known {
			t.Errorf("age %s before any contact with a leader", age)
		}
		c.untilAge(c.open(other, false), 0, freshnessInterval)
		c.untilAge(restarted, 0, freshnessInterval)
	})
}

// stalledFSM applies nothing until the channel in gate, if any, is closed.
type stalledFSM struct {
	raft.BatchingFSM
	gate *atomic.Pointer[chan struct{}]
}

func (f stalledFSM) ApplyBatch(entries []*raft.Log) []any {
	if gate := f.gate.Load(); gate != nil {
		<-*gate
	}
	return f.BatchingFSM.ApplyBatch(entries)
}

func TestStalenessGrowsOnALaggingFollower(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		var gate atomic.Pointer[chan struct{}]
		c := trioIn(t, "")
		c.between = map[string]func(raft.BatchingFSM) raft.BatchingFSM{
			"n2": func(m raft.BatchingFSM) raft.BatchingFSM { return stalledFSM{m, &gate} },
		}
		c.found("n1", "n2")
		follower := c.nodes["n2"]
		c.untilAge(follower, 0, freshnessInterval)

		func() {
			stall := make(chan struct{})
			gate.Store(&stall)
			defer close(stall)
			c.must(tenantNamed("acme"))
			c.untilAge(follower, 10*time.Second, time.Hour)
			if since := follower.SinceContact(); since > c.timeout {
				t.Errorf("the last contact with the leader was %s ago", since)
			}
		}()
		c.untilAge(follower, 0, freshnessInterval)
	})
}

func TestStalenessIsUnknownOnADivergedNode(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2", "n3")
		c.must(tenantNamed("acme"))
		c.untilAge(c.node("n3"), 0, freshnessInterval)
		c.causeDivergence("n3", "n1")
		if age, known := c.node("n3").Age(); known {
			t.Errorf("a withdrawn node has the age %s", age)
		}
		boot, err := freshness.CurrentBoot()
		if err != nil {
			t.Fatal(err)
		}
		c.until("unknown age in the file", func() error {
			if age, err := freshness.Read(c.dirs["n3"], boot); err == nil {
				return fmt.Errorf("age %s", age)
			}
			return nil
		})

		repaired(c, "n3")
		c.untilAge(c.node("n3"), 0, freshnessInterval)
	})
}

func TestStalenessIsPublishedForFileReaders(t *testing.T) {
	t.Parallel()
	c := newTrio(t, "n1")
	boot, err := freshness.CurrentBoot()
	if err != nil {
		t.Fatal(err)
	}
	c.until("published age", func() error {
		_, err := freshness.Read(c.dirs["n1"], boot)
		return err
	})
}
