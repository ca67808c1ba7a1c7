package check

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/cpctl/cpctl/internal/node/raftlog"
	"github.com/cpctl/cpctl/internal/node/raftsnap"
	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/pkg/store"
)

var errMembersChange = store.Errorf(store.CodeUnavailable, "a membership change is in progress")

// Replacement is a state that will replace the node's own. It is stored as an unfinished Raft
// snapshot.
type Replacement struct {
	watcher *Watcher
	img     *store.Image
	sink    raft.SnapshotSink
	members uint64 // index of the configuration in the snapshot
}

// membersAt returns the configuration for a snapshot at index. It fails if the log has a newer
// configuration, which may never be committed.
func (w *Watcher) membersAt(index uint64) (raftlog.Membership, error) {
	m, err := w.stores.Log.Membership()
	if err != nil {
		return m, err
	}
	if m.Index > index {
		return m, errMembersChange
	}
	if m.Index > 0 {
		return m, nil
	}

	// The configuration was stored only in a snapshot that is damaged. Raft still has the
	// configuration in memory, but does not report its log index.
	configuration, err := w.host.Configuration()
	return raftlog.Membership{Index: index, Configuration: configuration}, err
}

// Stage writes img as a snapshot but does not finalize it.
func (w *Watcher) Stage(img *store.Image, members raftlog.Membership) (*Replacement, error) {
	snapshots, err := w.stores.Snapshots()
	if err != nil {
		return nil, err
	}

	limited := &raftsnap.Limited{SnapshotStore: snapshots, HasRoom: w.stores.HasRoom}
	sink, err := limited.Create(raft.SnapshotVersionMax, img.Index, img.Term, members.Configuration, members.Index, nil)
	if err != nil {
		return nil, err
	}
	if err := snapshot.Write(sink, img, w.options.ClusterID); err != nil {
		return nil, errors.Join(err, sink.Cancel())
	}
	return &Replacement{watcher: w, img: img, sink: sink, members: members.Index}, nil
}

// cancel removes the snapshot unless it has been finalized.
func (r *Replacement) cancel() error { return r.sink.Cancel() }

// replaceIfNewest replaces the state unless the replacement has become outdated. Raft must be
// stopped, so that nothing changes concurrently.
func (r *Replacement) replaceIfNewest() error {
	r.watcher.options.Log.Warn("restarting Raft to replace this node's state", "index", r.img.Index)
	err := r.check()
	if err == nil {
		err = r.Replace()
	}
	if err != nil {
		return errors.Join(err, r.cancel())
	}
	return nil
}

// check returns an error if the replacement no longer fits this node's log and snapshots.
func (r *Replacement) check() error {
	newest, err := r.watcher.stores.Log.NewestSnapshot()
	if err != nil {
		return err
	}

	members, err := r.watcher.membersAt(r.img.Index)
	if err != nil {
		return err
	}

	switch {
	case members.Index != r.members:
		return errMembersChange
	case newest.Index > r.img.Index:
		return store.Errorf(store.CodeUnavailable, "the leader sent this node a newer snapshot during the repair")
	case r.watcher.host.Image().Index < r.img.Index:
		return store.Errorf(store.CodeUnavailable, "this node has not applied index %d yet", r.img.Index)
	}

	return nil
}

// Replace replaces the node's state on disk and in memory. Raft must be stopped. An interruption is
// safe, because the divergence marker is removed only after all traces of the wrong state are gone.
func (r *Replacement) Replace() error {
	stores := r.watcher.stores

	// 1. Finalize the snapshot and remove all others.
	snapshots, err := stores.Snapshots()
	if err != nil {
		return err
	}
	if err := r.sink.Close(); err != nil {
		return err
	}
	if err := snapshots.KeepOnly(r.sink.ID()); err != nil {
		return fmt.Errorf("remove the snapshots that contain this node's diverged state: %w", err)
	}
	if err := stores.Log.BeginBehindSnapshot(); err != nil {
		return err
	}

	// 2. Replace the in-memory state and sync raft/committed.
	if err := stores.State.Adopt(r.img); err != nil {
		return err
	}
	if err := stores.Shown.Sync(); err != nil {
		return err
	}

	// 3. Resume serving.
	if err := r.watcher.removeMark(); err != nil {
		return err
	}

	stores.Files.Readmit(r.img)
	return nil
}

// RewriteSnapshot writes a snapshot of the current state, even if Raft has no new entries for one.
func (w *Watcher) RewriteSnapshot() error {
	img := w.host.Image()
	members, err := w.membersAt(img.Index)
	if err != nil {
		return fmt.Errorf("cannot take a snapshot now: %w", err)
	}

	r, err := w.Stage(img, members)
	if err != nil {
		return err
	}
	return r.sink.Close()
}
