//go:build integration

package faults

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/earlier"
)

// An upgraded node that wins an election on a nearly full disk keeps neither writes nor the new level from
// the healthy members.
func TestUpgradeFinishesDespiteALeaderOnANearlyFullDisk(t *testing.T) {
	t.Parallel()
	needMounts(t)
	const size = 64 << 20
	c := live.New(t)
	old, full, behind := c.Add(), c.Add(), c.Add()
	for _, n := range c.Nodes {
		n.Wrap = earlier.Wrap(earlier.Cpctl(t))
	}
	mountTmpfs(t, filepath.Join(full.Dir, "raft"), "size=64m")
	c.Found()
	full.Stop()
	full.Wrap = nil
	full.Start()
	c.Await(full)

	// Only the node with the full disk has the last entry, so it must win the election.
	behind.Stop()
	c.Must(old.Server(), "tenant", "create", tenant)
	level := c.Status().Level
	old.Kill()
	fillBut(t, filepath.Join(full.Dir, "raft"), reserve(size)*2/5) // enough for an election, but for no other change
	behind.Wrap = nil
	behind.Start()

	poll.Until(t, live.Patience, "the cluster serves reads", func() bool {
		return c.Cpctl(behind.Server(), nil, "tenant", "get", tenant, "--timeout", "2s").Exit == 0
	})
	assert.Equal(t, level, c.StatusAt(behind).Level, "the level while a member is down")

	old.Wrap = nil
	old.Start()
	poll.Until(t, live.Patience, "the healthy members accept writes", func() bool {
		return c.Cpctl(old.Server(), nil, "tenant", "create", "globex", "--if-not-exists", "--timeout", "2s").Exit == 0
	})
	poll.Until(t, live.Patience, "the cluster has the newest level", func() bool { return c.StatusAt(old).Level == mutation.Level })
}
