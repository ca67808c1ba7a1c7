package check

import (
	"context"
	"fmt"
	"log/slog"
	"path"
	"strings"

	"github.com/cpctl/cpctl/internal/node/nodedir"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// StateFault is the pseudo-path under which a diverged state is reported.
const StateFault = "(state)"

// TimeFault is the pseudo-path under which a cluster time in the future is reported.
const TimeFault = "(time)"

// Paths under which problems in raft/ are reported.
const (
	logPath       = "raft/raft.db"
	tailPath      = "raft/tail"
	committedPath = "raft/committed"
	snapshotsPath = "raft/snapshots"
)

// Checker checks the files of a node.
type Checker struct {
	ClusterID string
	Dir       *nodedir.Dir
	Stores    Stores
	Watcher   *Watcher
	Log       *slog.Logger

	// Settled reports whether the node has finished replaying old states, and may serve its state.
	Settled func() bool
	// ClusterKey returns the expected contents of cluster.key.
	ClusterKey func() []byte
	// Credentials calls compare with the expected content of tls/, which does not change during the call.
	Credentials func(compare func(pki.Credentials))
	// TakeSnapshot writes a new snapshot of the state.
	TakeSnapshot func() error
	// Advice returns recovery instructions for damage that cannot be repaired.
	Advice func() string
}

// check is one run of a Checker.
type check struct {
	*Checker
	result *cluster.SelfCheck
	repair bool
}

// Check checks all of the node's files. If repair is set, it also repairs what it can.
func (k *Checker) Check(ctx context.Context, repair bool) *cluster.SelfCheck {
	c := &check{Checker: k, result: new(cluster.SelfCheck), repair: repair}

	// 1. Check the state first, because the files are compared with it.
	c.checkState(ctx)
	img := k.Stores.State.Image()
	c.result.Index = img.Index
	c.result.StateDigest = img.StateDigest()

	// 2. Check the file contents.
	c.checkPublished(img)
	c.checkIdentity()
	c.checkCommitted()
	c.checkLog()
	c.checkSnapshots()
	for _, f := range c.result.Faults {
		if !f.Repaired && needsOperator(f.Path) {
			c.result.Hint = k.Advice()
		}
	}

	// 3. Check the file modes. A wrong mode loses no data, so it needs no recovery advice.
	c.checkModes()

	if faults := c.result.Faults; len(faults) > 0 {
		k.Log.Warn("check found problems", "count", len(faults), "first", faults[0].Path, "problem", faults[0].Problem, "repair", repair)
	}
	return c.result
}

// checkState reports a state that differs from the majority's, and replaces it if c.repair is set.
func (c *check) checkState(ctx context.Context) {
	d := c.Watcher.Divergence()
	if d == nil {
		return
	}

	problem := fmt.Sprintf("this node's state differs from the majority, detected at index %d (digest %.12s, majority %.12s)", d.Index, d.Digest, d.Right)
	if c.repair {
		err := c.Watcher.Repair(ctx)
		if err == nil {
			c.result.Add(StateFault, true, "%s", problem)
			return
		}
		problem += fmt.Sprintf("; not repaired yet, will retry: %v", err)
	}

	c.result.Drift = d
	c.result.Add(StateFault, false, "%s", problem)
}

// checkPublished compares the files in data/ with the state.
func (c *check) checkPublished(img *store.Image) {
	if c.Watcher.Divergence() != nil {
		c.result.Unchecked = "this node's published files are marked as unusable until its state is repaired"
		return
	}

	faults, err := c.Stores.Files.Check(img, c.repair)
	if err != nil {
		c.result.Unchecked = err.Error()
		return
	}

	// Check again to find out which problems were repaired.
	repaired := c.repair
	left := map[string]bool{}
	if c.repair && len(faults) > 0 {
		again, err := c.Stores.Files.Check(nil, false)
		if err != nil {
			c.result.Unchecked = err.Error()
			repaired = false
		}
		for _, f := range again {
			left[f.Path] = true
		}
	}
	for _, f := range faults {
		c.result.Add(path.Join("data", f.Path), repaired && !left[f.Path], "%s", f.Problem)
	}
}

// needsOperator reports whether the node is unable to repair the named file by itself.
func needsOperator(name string) bool {
	switch name {
	case StateFault, tailPath, committedPath, snapshotsPath:
		return false
	}
	return !strings.HasPrefix(name, "data/") && path.Dir(name) != snapshotsPath
}
