package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/internal/node/transport"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/fsm"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/publish"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/files"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// If a starting node does not know which index it had published, it waits until it has
// applied its whole log, or an entry from a later term, which supersedes that log.
func TestNodeIsCaughtUpOnlyAfterItsWholeLog(t *testing.T) {
	for _, c := range []struct {
		fact        string
		index, term uint64 // index and term of the state
		caughtUp    bool
	}{
		{"the state at startup", 50, 3, false},
		{"further, in the log's last term", 59, 3, false},
		{"all of the log", 60, 3, true},
		{"more than the log", 61, 3, true},
		{"the whole log, in an earlier term", 60, 2, true},
		{"a later term replaced the end of the log", 55, 4, true},
	} {
		img, _ := store.NewImage().Begin().Freeze(c.index, c.term)
		n := &Node{fsm: fsm.New(fsm.Config{Image: img}), startIndex: 50}
		n.lastEntryAtStart.index, n.lastEntryAtStart.term = 60, 3
		if got := n.caughtUp(); got != c.caughtUp {
			t.Errorf("%s: %v, want %v", c.fact, got, c.caughtUp)
		}
	}
}

// lostEnrollment is a Joiner that never receives the response to its enrollment.
type lostEnrollment struct{ *trio }

var errLostResponse = errors.New("the response was lost")

func (l lostEnrollment) Enrol(ctx context.Context, req cluster.EnrolRequest) (*cluster.Enrolment, error) {
	if _, err := l.trio.Enrol(ctx, req); err != nil {
		return nil, err
	}
	return nil, errLostResponse
}

// abandonJoin lets a new node enroll, but not save the response.
func (c *trio) abandonJoin(name string) {
	c.t.Helper()
	c.dirs[name] = filepath.Join(filepath.Dir(c.dirs["n1"]), name)
	_, err := Open(c.t.Context(), Config{
		Dir:    c.dirs[name],
		Name:   name,
		Listen: c.listen(name),
		Join:   lostEnrollment{c},
	})
	if !errors.Is(err, errLostResponse) {
		c.t.Fatalf("Open = %v, want %v", err, errLostResponse)
	}
}

func (c *trio) replaceCA() {
	c.t.Helper()
	if _, err := c.rotate(cluster.RotateRequest{}); err != nil {
		c.t.Fatal(err)
	}
	c.until("retirement", func() error {
		_, err := c.rotate(cluster.RotateRequest{Retire: true})
		return err
	})
}

// The old state already has the node's certificate, but not the cluster key that the retry received.
func TestJoinSurvivesARekeyDuringItsEnrollment(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1")
		c.abandonJoin("n2")
		c.must(tenantNamed("acme"))
		for i := range transport.Batch {
			c.must(clientNamed("acme", fmt.Sprint("c", i)))
		}
		rekeyed := c.rekey()

		c.network().SetLatency(300 * time.Millisecond)
		n := c.open("n2", true)
		if err := n.WaitApplied(c.soon(), 1); err != nil {
			t.Fatal(err)
		}
		old := n.Image()
		if !n.Keys.Missing(old) || n.Readable() == nil {
			t.Fatalf("the state at index %d is readable, or does not predate the rekey", old.Index)
		}

		// Version 1.2.0 recorded such a state as served, and then refused to start with it.
		err := n.committed.Write(publish.Committed{
			Index:     old.Index,
			Term:      old.Term,
			Digest:    old.StateDigest(),
			ClusterID: n.ClusterID(),
		})
		if err != nil {
			t.Fatal(err)
		}
		c.close("n2")
		if n = c.open("n2", true); n.Image().Index != old.Index || n.Readable() == nil {
			t.Errorf("after a restart, the state is readable, or its index is not %d", old.Index)
		}
		c.agree()
		c.wantOneKey(rekeyed.KeyID)

		c.close("n1")
		c.close("n2")
		if err := c.open("n2", false).Readable(); err != nil {
			t.Errorf("a restarted member without a quorum: Readable = %v", err)
		}
	})
}

// Without raft/committed, a member starts from a snapshot that predates both its key and its CA.
func TestLostCommitMarkerSurvivesRotations(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := keyed(t)
		c.must(tenantNamed("beta"))
		c.agree()
		if err := c.node("n3").snapshotNow(); err != nil {
			t.Fatal(err)
		}
		c.replaceCA()
		c.wantOneKey(c.rekey().KeyID)
		c.close("n3")
		if err := os.Remove(filepath.Join(c.dirs["n3"], "raft", "committed")); err != nil {
			t.Fatal(err)
		}
		c.open("n3", false)
		c.agree()
	})
}

// wantForeign checks that n stops without serving anything, because a file is another cluster's.
func wantForeign(t *testing.T, n *Node, file string) {
	t.Helper()
	select {
	case <-n.failed:
	case <-time.After(patience):
		t.Fatalf("the node runs with a foreign %s", file)
	}
	assert.Equal(t, 11, ExitCode(n.failure), "exit code of %v", n.failure)
	assert.ErrorContains(t, n.failure, file+" belongs to another cluster")
	if n.Readable() == nil {
		t.Error("the node has served its state")
	}
}

func TestJoinRefusesAForeignClusterKey(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1")
		foreign, err := pki.NewClusterKey()
		if err != nil {
			t.Fatal(err)
		}
		c.stale, c.dirs["n2"] = foreign.Encode(), filepath.Join(filepath.Dir(c.dirs["n1"]), "n2")
		wantForeign(t, c.open("n2", true), "cluster.key")
		c.must(tenantNamed("acme"))
	})
}

// The foreign log has the same terms as the leader's, so Raft takes its entries for committed ones.
func TestLostCommitMarkerDoesNotHideAForeignLog(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		other := newTrio(t, "other")
		other.must(tenantNamed("alien"))
		other.close("other")
		c := keyed(t)
		c.close("n3")
		log := filepath.Join(c.dirs["n3"], "raft")
		err := errors.Join(
			os.RemoveAll(log),
			files.CopyDir(filepath.Join(other.dirs["other"], "raft"), log),
			os.Remove(filepath.Join(log, "committed")),
		)
		if err != nil {
			t.Fatal(err)
		}
		wantForeign(t, c.open("n3", false), "raft")
		c.must(tenantNamed("beta"))
	})
}

// lingeringRestore lets time pass between a snapshot's restore and the deletion of the outdated log.
type lingeringRestore struct{ raft.BatchingFSM }

func (l lingeringRestore) Restore(r io.ReadCloser) error {
	defer time.Sleep(time.Second)
	return l.BatchingFSM.Restore(r)
}

// No entry follows the snapshot, because the cluster is idle and a non-voter is not promoted.
func TestJoinResumedFromASnapshotNeedsNoFurtherEntry(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1")
		c.must(tenantNamed("acme"))
		for i := range 2 * transport.Batch {
			c.must(clientNamed("acme", fmt.Sprint("c", i)))
		}
		c.quiet["n2"], c.dirs["n2"] = true, filepath.Join(filepath.Dir(c.dirs["n1"]), "n2")
		c.network().SetLatency(300 * time.Millisecond)
		if err := c.open("n2", true).WaitApplied(c.soon(), 1); err != nil {
			t.Fatal(err)
		}
		c.close("n2")

		leader := c.node("n1")
		config := leader.raft().ReloadableConfig()
		config.TrailingLogs = 1
		if err := errors.Join(leader.raft().ReloadConfig(config), leader.snapshotNow()); err != nil {
			t.Fatal(err)
		}
		c.between = map[string]func(raft.BatchingFSM) raft.BatchingFSM{
			"n2": func(f raft.BatchingFSM) raft.BatchingFSM { return lingeringRestore{f} },
		}
		if err := c.open("n2", true).WaitPublished(c.soon(), leader.Image().Index); err != nil {
			t.Errorf("WaitPublished = %v", err)
		}
	})
}
