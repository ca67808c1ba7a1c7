//go:build integration

package sim

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/cpctl/cpctl/internal/node"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/mixture"
)

// stateChecker watches the states that the nodes expose. It checks that all nodes have
// the same state at the same log index, and that the index that a node serves never decreases,
// even across a restart.
type stateChecker struct {
	t *testing.T

	mu            sync.Mutex
	digests       map[uint64]string // by log index
	indexes       map[string]uint64 // the last index of each node, by name
	served        map[string]uint64 // like indexes, but only of the states that were readable
	droppedStages map[string]bool   // by stage ID
	revisions     []mixture.State   // the first state of each revision

	// After a revert, the states may fork, and are only recorded.
	mayFork  bool
	branches map[position]string // the first digest at each position
	forks    []position          // those at which a second digest was seen
}

// position identifies a log entry, unless a revert has led to two leaders in one term.
type position struct{ term, index uint64 }

func newStateChecker(t *testing.T) *stateChecker {
	return &stateChecker{
		t:             t,
		digests:       map[uint64]string{},
		indexes:       map[string]uint64{},
		served:        map[string]uint64{},
		droppedStages: map[string]bool{},
		branches:      map[position]string{},
	}
}

// watch checks the states of a node until ctx is canceled or a check fails.
func (c *stateChecker) watch(ctx context.Context, n *node.Node) {
	previous := n.Image()
	for current := previous; ctx.Err() == nil && c.check(n, previous, current); previous, current = current, n.Image() {
		err := n.WaitApplied(ctx, current.Index+1)
		if err != nil {
			if ctx.Err() == nil && !c.forksAllowed() { // a fork may be reported as drift
				c.t.Errorf("node %s: %v", n.Name(), err)
			}
			return
		}
	}
}

func (c *stateChecker) check(n *node.Node, previous, current *store.Image) (ok bool) {
	name, isServed := n.Name(), n.Readable() == nil
	c.mu.Lock()
	defer c.mu.Unlock()

	at := position{current.Term, current.Index}
	if first, seen := c.branches[at]; !seen {
		c.branches[at] = current.StateDigest()
	} else if first != current.StateDigest() {
		c.forks = append(c.forks, at)
	}
	if c.mayFork {
		return true
	}

	if last := c.served[name]; current.Index < last {
		c.t.Errorf("node %s went back from index %d to %d", name, last, current.Index)
		return false
	}
	c.indexes[name] = current.Index
	if isServed {
		c.served[name] = current.Index
	}

	digest := current.StateDigest()
	if known, seen := c.digests[current.Index]; seen && known != digest {
		c.t.Errorf("node %s has digest %.12s at index %d, but %.12s was seen there before", name, digest, current.Index, known)
		return false
	}
	c.digests[current.Index] = digest
	if n := len(c.revisions); n == 0 || current.Revision() > c.revisions[n-1].Image.Revision() {
		c.revisions = append(c.revisions, mixture.State{Image: current, At: time.Now()})
	}

	// Committing a stage increments the revision, and dropping it does not.
	if stage := previous.OpenStage(); stage != nil && current.OpenStage() == nil && current.Revision() == previous.Revision() {
		c.droppedStages[stage.ID] = true
	}
	return true
}

// allowForks ends the checks, because a disk is about to be reverted.
func (c *stateChecker) allowForks() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mayFork = true
}

func (c *stateChecker) forksAllowed() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mayFork
}

// isUndetectable reports whether new entries have reached the state that a node had when the forks began,
// in the same term. Raft cannot tell such logs apart.
func (c *stateChecker) isUndetectable(name string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.ContainsFunc(c.forks, func(at position) bool { return at.index >= c.indexes[name] })
}

// indexesOf returns the indexes of a node's latest state and of its latest readable one.
func (c *stateChecker) indexesOf(name string) (applied, served uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.indexes[name], c.served[name]
}

// history returns one state for each revision so far.
func (c *stateChecker) history() []mixture.State {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.revisions
}

// dropped returns the number of stages that were dropped.
func (c *stateChecker) dropped() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.droppedStages)
}
