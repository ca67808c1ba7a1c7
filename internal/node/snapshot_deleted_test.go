package node

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/test/support/simnet"
)

// compact takes a snapshot, and drops all entries but the last from the log.
func compact(t *testing.T, n *Node) {
	t.Helper()
	if err := n.snapshotNow(); err != nil {
		t.Fatal(err)
	}
	if err := n.logs.DeleteRange(1, n.Image().Index-1); err != nil {
		t.Fatal(err)
	}
}

// deleteMatches deletes the files of a node that match a pattern. It first waits until the node is
// idle, because a node that has just started checks its snapshots, and would replace them during the deletion.
func deleteMatches(t *testing.T, n *Node, pattern string) {
	t.Helper()
	synctest.Wait()
	paths, err := filepath.Glob(n.dir.File(pattern))
	if err != nil || len(paths) == 0 {
		t.Fatalf("nothing matches %s: %v", pattern, err)
	}
	for _, path := range paths {
		if err := os.RemoveAll(path); err != nil {
			t.Fatal(err)
		}
	}
}

const snapshotGap = "raft/snapshots: no snapshot reaches the start of the log"

func TestDeletedSnapshotsAreReportedAndRepaired(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1")
		c.must(tenantNamed("acme"))
		n := c.leader()

		// A snapshot is not missed while the log is complete.
		if err := n.snapshotNow(); err != nil {
			t.Fatal(err)
		}
		deleteMatches(t, n, "raft/snapshots/*")
		wantFound(t, n.Check(t.Context(), false))

		// An older snapshot remains, which does not reach the log.
		if err := n.snapshotNow(); err != nil {
			t.Fatal(err)
		}
		c.must(tenantNamed("globex"))
		c.must(tenantNamed("initech"))
		compact(t, n)
		wantFound(t, n.Check(t.Context(), false))
		newest := fmt.Sprintf("raft/snapshots/*-%d-*", n.Image().Index)

		for _, pattern := range []string{newest, "raft/snapshots/*", "raft/snapshots"} {
			deleteMatches(t, n, pattern)
			wantFound(t, n.Check(t.Context(), false), snapshotGap)
			wantFound(t, n.Check(t.Context(), true), "(repaired)")
			wantFound(t, n.Check(t.Context(), false))

			shown := n.Image()
			c.close("n1")
			wantSettled(t, c.dirs["n1"], shown)
			n = c.open("n1", false)
			wantMembers(t, n, 1)
			c.leader()
		}
	})
}

func TestDeletedSnapshotsAreReplacedByASoleNode(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1")
		c.must(tenantNamed("acme"))
		n := c.leader()
		compact(t, n)

		deleteMatches(t, n, "raft/snapshots/*")
		time.Sleep(2 * snapshotGapInterval)
		wantFound(t, n.Check(t.Context(), false))

		for _, pattern := range []string{"raft/snapshots/*", "raft/snapshots/*/state.bin", "raft/snapshots"} {
			deleteMatches(t, n, pattern)
			digest := n.Image().DataDigest()
			c.close("n1")
			if n = c.open("n1", false); n.Image().DataDigest() != digest {
				t.Errorf("the state has changed after deleting %s", pattern)
			}
		}
	})
}

func TestDeletedSnapshotsAreReplacedForAFollower(t *testing.T) {
	t.Parallel()
	for _, pattern := range []string{"raft/snapshots/*", "raft/snapshots/*/state.bin", "raft/snapshots"} {
		t.Run(pattern, func(t *testing.T) {
			simnet.Run(t, func(t *testing.T) {
				c := newTrio(t, "n1", "n2", "n3")
				c.lead("n1")
				c.agree()
				c.close("n3")
				for i := range 3 {
					c.must(tenantNamed(fmt.Sprintf("missed-%d", i)))
				}
				c.agree()
				for _, n := range c.running() {
					compact(t, n)
					c.close(n.Name()) // Raft's cache still has the dropped entries
					deleteMatches(t, c.open(n.Name(), false), pattern)
				}

				follower := c.open("n3", false)
				deleteMatches(t, follower, "raft/snapshots")
				c.agree()

				// The follower's log is empty now, so its whole state depends on the snapshot.
				deleteMatches(t, follower, "raft/snapshots/*")
				wantFound(t, follower.Check(t.Context(), false), snapshotGap)
				wantFound(t, follower.Check(t.Context(), true), "(repaired)")
				c.restarted("n3")
				c.must(tenantNamed("later"))
				c.agree()
			})
		})
	}
}

// A state that has diverged must not be made permanent.
func TestDeletedSnapshotsAreNotReplacedByADivergedState(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2", "n3")
		c.must(tenantNamed("acme"))
		c.agree()
		compact(t, c.node("n3"))
		c.causeDivergence("n3", "n1")
		c.close("n1") // nobody can supply the right state
		c.close("n2")

		n := c.node("n3")
		deleteMatches(t, n, "raft/snapshots/*")
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		faults := n.Check(ctx, true).Faults
		require.Len(t, faults, 2)
		assert.Equal(t, "raft/snapshots", faults[1].Path)
		assert.False(t, faults[1].Repaired, "Repaired")
		if digests := snapshotsOf(t, n); len(digests) != 0 {
			t.Errorf("the diverged state is in the snapshots %q", digests)
		}
	})
}
