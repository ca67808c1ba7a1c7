package node

import (
	"context"
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/cpctl/cpctl/internal/node/propose"
	"github.com/cpctl/cpctl/pkg/store"
)

// Raft is restarted within the process when its in-memory state is permanently wrong, because only a
// new instance rereads the log, the snapshots and the term. Only the watch goroutine restarts it.

// The reasons for a restart, as they are logged.
const (
	staleMemory  = "raft's last index does not match the log after a snapshot was installed"
	stuckForever = "raft is rejecting all writes because of a leadership transfer that has already ended"
	notLoaded    = "raft does not know the newest stored snapshot"
)

// askRestart asks the watch goroutine to restart Raft. It never blocks, because Raft's own
// goroutines call it.
func (n *Node) askRestart(why string) {
	select {
	case n.restart <- why:
	default: // a restart is already pending
	}
}

// restartRaft starts a new Raft on the same stores.
func (n *Node) restartRaft(why string) error {
	n.lifecycle.Lock()
	defer n.lifecycle.Unlock()

	select {
	case <-n.closing:
		return nil
	default:
	}

	n.cfg.Log.Warn("restarting raft", "reason", why)
	if err := n.stopRaft(); err != nil {
		return err
	}
	return n.resumeRaft()
}

// raftPause asks the watch goroutine to run a change to Raft's files while Raft is stopped.
type raftPause struct {
	change func() error
	done   chan error
}

// withoutRaft stops Raft, calls change, and restarts Raft on the changed files. It returns the
// error from change, or the error that prevented the call.
func (n *Node) withoutRaft(ctx context.Context, change func() error) error {
	pause := raftPause{change: change, done: make(chan error, 1)}
	select {
	case n.pauses <- pause:
		return <-pause.done
	case <-ctx.Done():
		return ctx.Err()
	}
}

// pauseRaft runs change while Raft is stopped. Failing to stop or restart Raft is fatal.
func (n *Node) pauseRaft(change func() error) error {
	n.lifecycle.Lock()
	defer n.lifecycle.Unlock()

	if n.Stopping() {
		return propose.NotProposed("this node is stopping")
	}
	if n.raft().State() == raft.Leader {
		return store.Errorf(store.CodeUnavailable, "this node was elected in the meantime")
	}

	if err := n.stopRaft(); err != nil {
		err = fmt.Errorf("repair: %w", err)
		n.fail(err)
		return err
	}

	changed := change()
	if err := n.resumeRaft(); err != nil {
		n.fail(err)
		return errors.Join(changed, err)
	}
	return changed
}

// stopRaft shuts Raft down and fences its stores, so that leftover goroutines cannot write to them.
func (n *Node) stopRaft() error {
	old := n.raftInstance.Load()
	err := old.stop()
	old.fence.Close()
	if errors.Is(err, errStuck) {
		n.cfg.Log.Warn("raft did not shut down cleanly; continuing anyway", "error", err)
		return nil
	}
	return err
}

// resumeRaft starts a new Raft instance on the previous one's stores.
func (n *Node) resumeRaft() error {
	if err := n.loadInstalled(); err != nil {
		return err
	}
	if err := n.logs.BeginBehindSnapshot(); err != nil {
		return err
	}
	n.fsm.Restarted()
	return n.startRaft()
}

// loadInstalled loads the newest snapshot if the state machine is behind it. A new Raft instance
// assumes that this snapshot is already loaded, but the previous instance may have stopped after
// saving it and before loading it.
func (n *Node) loadInstalled() error {
	newest, err := n.logs.NewestSnapshot()
	if err != nil {
		return err
	}
	if newest.Index <= n.Image().Index {
		return nil
	}

	img, _, err := n.newestSnapshot() // a corrupt snapshot is moved aside, and the leader resends it
	if err != nil {
		return fmt.Errorf("load the snapshot that was being installed: %w", err)
	}
	if img.Index <= n.Image().Index {
		return nil
	}
	return n.fsm.Adopt(img)
}
