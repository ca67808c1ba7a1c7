package node

import (
	"context"
	"errors"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"

	"github.com/cpctl/cpctl/internal/base/loop"
	"github.com/cpctl/cpctl/internal/node/check"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/publish"
	"github.com/cpctl/cpctl/pkg/store"
)

// Check verifies every file of this node. With repair, it rewrites the damaged files that it can
// rebuild from its other data.
func (n *Node) Check(ctx context.Context, repair bool) *cluster.SelfCheck {
	checker := &check.Checker{
		ClusterID:    n.self.ClusterID,
		Dir:          n.dir,
		Stores:       n.stores(),
		Watcher:      n.divergence,
		Log:          n.cfg.Log,
		Settled:      n.settled.Load,
		ClusterKey:   func() []byte { return n.Keys.Ring().Encode() },
		Credentials:  n.ownCertificate.CompareFiles,
		TakeSnapshot: n.takeSnapshot,
		Advice:       n.recoveryInstructions,
	}
	result := checker.Check(ctx, repair)
	if err := n.checkSettled(); err != nil && result.Unchecked != "" && result.Drift == nil {
		result.Unchecked = err.Error()
	}
	n.checkTime(ctx, repair, result)
	return result
}

// stores returns the components that hold this node's state.
func (n *Node) stores() check.Stores {
	return check.Stores{
		State:     n.fsm,
		Files:     n.files,
		Shown:     n.committed,
		Log:       n.logs,
		Snapshots: n.snapshots,
		HasRoom:   n.hasRoomOnLogDisk,
	}
}

// takeSnapshot writes a Raft snapshot, even if nothing was applied since the last one.
func (n *Node) takeSnapshot() error {
	if err := n.divergence.AllowSnapshot(); err != nil {
		return err
	}

	err := n.snapshotNow()
	if errors.Is(err, raft.ErrNothingNewToSnapshot) {
		return n.divergence.RewriteSnapshot()
	}
	return err
}

// snapshotGapPause is the least time between two attempts to replace deleted snapshots.
const snapshotGapPause = 5 * time.Second

// snapshotGapInterval is the delay between checks for deleted snapshots.
const snapshotGapInterval = time.Minute

// wantSnapshot wakes [Node.replaceDeletedSnapshots].
func (n *Node) wantSnapshot() { loop.Wake(n.snapshotWanted) }

// replaceDeletedSnapshots makes a leader check for deleted snapshots periodically, and whenever a follower
// needs one, until ctx is done. Raft itself would wait for enough new entries, which may need that follower.
func (n *Node) replaceDeletedSnapshots(ctx context.Context) {
	for {
		select {
		case <-n.snapshotWanted:
		case <-time.After(snapshotGapInterval):
		case <-ctx.Done():
			return
		}

		if n.raft().State() != raft.Leader || !n.closeSnapshotGap() {
			continue
		}
		if !loop.Sleep(ctx, snapshotGapPause) {
			return
		}
	}
}

// closeSnapshotGap takes a snapshot if the one that precedes the log was deleted, and reports whether it tried.
func (n *Node) closeSnapshotGap() bool {
	if index, _ := n.stores().SnapshotGap(); index == 0 { // Raft logs the errors of its stores
		return false
	}
	if err := n.takeSnapshot(); err != nil {
		n.cfg.Log.Error("a Raft snapshot was deleted, and taking a new one failed; this node cannot start again without one", "error", err)
	} else {
		n.cfg.Log.Warn("took a new Raft snapshot, because the previous one was deleted")
	}
	return true
}

// PublishedKeySet reads a tenant's public keys from this node's published files. It fails with
// [store.ErrUnavailable] while the node has not written its first files.
func (n *Node) PublishedKeySet(tenant string) (*cluster.KeySet, error) {
	if n.awaitsFirstFiles() {
		if err := n.checkSettled(); err != nil {
			return nil, err
		}
		return nil, store.Errorf(store.CodeUnavailable, "node %s is joining the cluster or starting, and has not published its files yet", n.self.Name)
	}
	return check.PublishedKeySet(n.filesLocation.Config.Dir, tenant)
}

// awaitsFirstFiles reports whether the node has no published files yet, although nothing has failed.
// Files from before a restart count even if they are not verified yet, because servers read them.
func (n *Node) awaitsFirstFiles() bool {
	if files := n.files.Status(); files.Ready || files.Degraded {
		return false
	}
	applied, err := publish.ReadApplied(filepath.Join(n.filesLocation.Config.Dir, "data"))
	return err != nil || applied.Index == 0
}
