package node

import (
	"bytes"
	"io"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/node/clusterinfo"
	"github.com/cpctl/cpctl/internal/node/raftsnap"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// delayedSnapshot takes a snapshot on the leader. The result delivers it to a follower, as if the
// network had held up a transfer that the leader has long given up.
func delayedSnapshot(t *testing.T, leader *Node) (deliver func(to *Node)) {
	t.Helper()
	future := leader.raft().Snapshot()
	require.NoError(t, future.Error())
	meta, state, err := future.Open()
	require.NoError(t, err)
	defer state.Close()
	body, err := io.ReadAll(state)
	require.NoError(t, err)

	from := []byte(clusterinfo.JoinAddress(leader.ID(), leader.Address()))
	request := &raft.InstallSnapshotRequest{
		RPCHeader:       raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(leader.ID()), Addr: from},
		SnapshotVersion: meta.Version, Term: leader.raft().CurrentTerm(), Size: meta.Size,
		LastLogIndex: meta.Index, LastLogTerm: meta.Term,
		Configuration: raft.EncodeConfiguration(meta.Configuration), ConfigurationIndex: meta.ConfigurationIndex,
	}
	return func(to *Node) {
		err := leader.raftInstance.Load().transport.InstallSnapshot(raft.ServerID(to.ID()), clusterinfo.JoinAddress(to.ID(), to.Address()),
			request, new(raft.InstallSnapshotResponse), bytes.NewReader(body))
		t.Log("the delayed snapshot:", err)
	}
}

// dropLog takes a snapshot on a node and compacts its log, including Raft's cache of it.
func dropLog(t *testing.T, n *Node) {
	t.Helper()
	config := n.raft().ReloadableConfig()
	config.TrailingLogs = 1
	require.NoError(t, n.raft().ReloadConfig(config))
	require.NoError(t, n.snapshotNow())
}

// newestSnapshotOf returns the index of a node's newest snapshot.
func newestSnapshotOf(t *testing.T, n *Node) uint64 {
	t.Helper()
	mark, err := n.logs.NewestSnapshot()
	require.NoError(t, err)
	return mark.Index
}

func TestDelayedSnapshotDeletesNoAcknowledgedEntries(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2", "n3")
		c.lead("n1")
		c.agree()
		c.close("n3")
		c.must(tenantNamed("first"))
		deliver := delayedSnapshot(t, c.node("n1"))
		c.must(tenantNamed("second"))
		c.must(tenantNamed("third"))
		c.must(tenantNamed("fourth"))
		dropLog(t, c.node("n1"))
		var log journal
		c.log = log.logger()
		follower := c.open("n3", false)
		c.agree()

		c.close("n2")
		c.must(tenantNamed("only-on-n1-and-n3"))
		c.agree()
		acknowledged := follower.Image().Index

		deliver(follower)
		last, err := follower.logs.LastIndex()
		require.NoError(t, err)
		assert.GreaterOrEqual(t, last, acknowledged, "the follower's last entry")
		assert.Contains(t, log.String(), raftsnap.ErrOutdated.Error(), "the follower's log")
		c.restarted("n3")
	})
}

func TestDelayedSnapshotRevertsNoMembershipChange(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2")
		c.lead("n1")
		deliver := delayedSnapshot(t, c.node("n1"))
		c.dirs["n3"] = c.dirs["n1"] + "-n3"
		c.open("n3", true)
		time.Sleep(10 * time.Second)
		follower := c.node("n2")
		require.NoError(t, follower.snapshotNow())
		wantMembers(t, follower, 3)
		c.must(tenantNamed("first"))
		c.agree()

		deliver(follower)
		c.must(tenantNamed("second"))
		c.agree()
		require.NoError(t, follower.snapshotNow())
		c.restarted("n2")
		wantMembers(t, c.node("n2"), 3)
	})
}

// Raft would go back to the snapshot's index, and apply the later entries again. If the follower is
// taking a snapshot of its own, that one may compact them first, and Raft panics.
func TestDelayedSnapshotRevertsNoAppliedEntries(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2", "n3")
		c.lead("n1")
		c.must(tenantNamed("first"))
		deliver := delayedSnapshot(t, c.node("n1"))
		c.must(tenantNamed("second"))
		c.agree()

		follower := c.node("n3")
		applied := follower.raft().AppliedIndex()
		deliver(follower)
		assert.Equal(t, applied, follower.raft().AppliedIndex(), "the follower's applied index")
		c.must(tenantNamed("third"))
		c.agree()
	})
}

// A deposed leader stops after it has stored a snapshot, and before Raft deletes its old log. When it
// returns, the leader is one that has only an older snapshot to offer.
func TestInterruptedInstallNeedsNoOlderSnapshot(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2", "n3")
		c.lead("n3")
		c.agree()
		c.network().SetPaused("n3", true)
		for range 20 {
			c.node("n3").raft().Apply([]byte("never committed"), 0)
		}
		c.must(tenantNamed("first"))
		c.close("n3")
		c.network().SetPaused("n3", false)
		c.lead("n2")
		dropLog(t, c.node("n2"))
		c.must(tenantNamed("second"))
		c.must(tenantNamed("third"))
		c.lead("n1")
		dropLog(t, c.node("n1"))
		time.Sleep(time.Second) // an earlier leader may make one more attempt to replicate

		at := newPausePoint()
		c.between = map[string]func(raft.BatchingFSM) raft.BatchingFSM{
			"n3": func(m raft.BatchingFSM) raft.BatchingFSM { return heldRestore{m, at, true} },
		}
		c.open("n3", false)
		select {
		case <-at.reached:
		case <-time.After(patience):
			t.Fatal("no snapshot is installed")
		}
		time.AfterFunc(time.Second, func() { close(at.goOn) })
		c.close("n3")
		c.lead("n2")
		time.Sleep(time.Second)

		offered := newestSnapshotOf(t, c.node("n2"))
		follower := c.open("n3", false)
		select {
		case <-follower.failed:
			t.Fatal(follower.failure)
		case <-time.After(20 * time.Second):
			c.agree()
		}
		assert.Equal(t, offered, newestSnapshotOf(t, c.node("n2")), "the leader needs no new snapshot")
	})
}

// A follower stores a snapshot but fails to load it, and the next leader has only an older one. The
// cluster is idle, so Raft itself takes no other.
func TestFollowerCatchesUpAfterAnOlderSnapshot(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2", "n3")
		c.lead("n1")
		c.agree()
		c.close("n3")
		for _, name := range []string{"first", "second", "third"} {
			c.must(tenantNamed(name))
		}
		c.agree()
		dropLog(t, c.node("n2"))
		c.must(tenantNamed("fourth"))
		dropLog(t, c.node("n1"))
		time.Sleep(time.Second)

		at := newPausePoint()
		c.between = map[string]func(raft.BatchingFSM) raft.BatchingFSM{
			"n3": func(m raft.BatchingFSM) raft.BatchingFSM { return heldRestore{m, at, true} },
		}
		follower := c.open("n3", false)
		select {
		case <-at.reached:
		case <-time.After(patience):
			t.Fatal("no snapshot is installed")
		}
		c.lead("n2")
		require.Less(t, newestSnapshotOf(t, c.node("n2")), newestSnapshotOf(t, follower))
		time.Sleep(time.Second)
		close(at.goOn)

		time.Sleep(20 * time.Second)
		require.Equal(t, c.node("n2").Image().Index, follower.Image().Index, "the follower's index")
	})
}
