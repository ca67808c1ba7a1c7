package recovery

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"

	"github.com/cpctl/cpctl/internal/node/raftlog"
	"github.com/cpctl/cpctl/internal/node/raftsnap"
	"github.com/cpctl/cpctl/pkg/fsm"
	"github.com/cpctl/cpctl/pkg/publish"
	"github.com/cpctl/cpctl/pkg/store"
)

// raftState is the content of a node's raft/ directory. The image is the state after all log
// entries, including any that were not committed.
type raftState struct {
	image    *store.Image // nil if the state cannot be rebuilt
	members  raft.Configuration
	snapshot raftlog.SnapshotMark // snapshot from which the replay started
	entries  []entry              // log entries after the snapshot
	last     entry                // last log entry, or the snapshot's if no entry follows it
	term     uint64               // the latest term that Raft has stored

	shown      publish.Committed // commit marker: the last index exposed to readers
	shownKnown bool              // false if the commit marker is missing or damaged

	faults []error // damage found; image may still be valid
}

// entry identifies a log entry.
type entry struct {
	index   uint64
	term    uint64
	command bool // it holds a command, not a change of leader or members
}

func (r *raftState) addFault(err error) { r.faults = append(r.faults, err) }

// has reports whether the log contains the entry with the given index and term. Entries that the
// snapshot covers always count as present, because they were committed and so are the same in all
// logs.
func (r *raftState) has(index, term uint64) bool {
	if index <= r.snapshot.Index {
		return true
	}
	at := index - r.snapshot.Index - 1
	return at < uint64(len(r.entries)) && r.entries[at].term == term
}

// readRaft reads the raft/ directory of a stopped node without changing it. Damage is recorded in
// the result's faults. It returns an error only if the disk is unreadable, or if an entry or
// snapshot was written by a newer version.
func readRaft(dir, clusterID string) (*raftState, error) {
	r := &raftState{image: store.NewImage()}
	if err := r.readCommitted(filepath.Join(dir, "committed"), clusterID); err != nil {
		return nil, err
	}

	before := len(r.faults)
	if err := r.readSnapshot(filepath.Join(dir, "snapshots"), clusterID); err != nil {
		return nil, err
	}

	snapshotDamaged := len(r.faults) > before

	log, err := raftlog.OpenReadOnly(filepath.Join(dir, "raft.db"))
	if errors.Is(err, store.ErrIntegrity) || errors.Is(err, os.ErrNotExist) {
		r.image = nil
		r.addFault(err)
		return r, nil
	}
	if err != nil {
		return nil, err
	}
	defer log.Close()

	err = r.replay(log, snapshotDamaged)
	if errors.Is(err, store.ErrIntegrity) {
		r.image = nil
		r.addFault(err)
		return r, nil
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", dir, err)
	}
	return r, nil
}

// readCommitted reads the commit marker.
func (r *raftState) readCommitted(path, clusterID string) error {
	whole, err := publish.ReadMarker(path, &r.shown)
	switch {
	case errors.Is(err, os.ErrNotExist):
	case errors.Is(err, store.ErrIntegrity):
		r.addFault(err)
	case err != nil:
		return err
	case !whole:
		r.addFault(store.Errorf(store.CodeIntegrity, "one of the two records in %s is damaged", path))
	case r.shown.ClusterID != clusterID:
		r.addFault(store.Errorf(store.CodeIntegrity, "%s belongs to cluster %s", path, r.shown.ClusterID))
	default:
		r.shownKnown = r.shown.Index > 0
	}

	return nil
}

// readSnapshot reads the newest intact snapshot.
func (r *raftState) readSnapshot(dir, clusterID string) error {
	snapshots := raftsnap.OpenReadOnly(dir)
	metas, damaged, err := snapshots.Scan()
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}

	for _, d := range damaged {
		if errors.Is(d.Err, os.ErrPermission) {
			return d.Err
		}
		r.addFault(fmt.Errorf("snapshot %s: %w", d.ID, d.Err))
	}

	for _, meta := range metas {
		contents, err := snapshots.Load(meta, clusterID)
		if err == nil {
			r.image = contents.Image
			r.members = meta.Configuration
			r.snapshot = raftlog.SnapshotMark{Index: meta.Index, Term: meta.Term}
			r.last = entry{index: meta.Index, term: meta.Term}
			return nil
		}

		err = fmt.Errorf("snapshot %s: %w", filepath.Join(dir, meta.ID), err)
		if errors.Is(err, store.ErrNewer) || errors.Is(err, os.ErrPermission) {
			return err
		}
		r.addFault(err)
	}

	return nil
}

// replay applies the log to the state of the snapshot, up to the end of the log.
func (r *raftState) replay(log *raftlog.Store, snapshotDamaged bool) error {
	if err := log.Verify(); err != nil {
		return err
	}
	if term, err := log.GetUint64(raftlog.KeyTerm); err == nil {
		r.term = term
	}

	// 1. Find the first entry after the snapshot.
	first, last, err := log.Bounds()
	if err != nil {
		return err
	}

	next, err := r.nextEntry(log, first, last)
	if err != nil {
		return err
	}
	if next > r.snapshot.Index+1 {
		why := ""
		if snapshotDamaged {
			why = " (newer snapshots are damaged)"
		}
		return store.Errorf(store.CodeIntegrity, "%s starts at entry %d, but no snapshot reaches that index%s: the earlier entries are lost", log.Path(), first, why)
	}

	// 2. Apply the entries one at a time: a log may be larger than the memory.
	state := fsm.New(fsm.Config{Image: r.image})
	if err := r.checkCommitted(state.Image(), log.Path()); err != nil {
		return err
	}
	if next > 0 {
		for i := next; i <= last; i++ {
			if err := r.apply(state, log, i); err != nil {
				return err
			}
		}
	}
	r.image = state.Image()
	r.term = max(r.term, r.last.term)

	// 3. The log must reach the index in the commit marker.
	if r.shownKnown && r.shown.Index > r.last.index {
		return store.Errorf(store.CodeIntegrity, "%s ends at entry %d, but this node had applied entry %d: the log was truncated or replaced", log.Path(), r.last.index, r.shown.Index)
	}
	return nil
}

// apply records one log entry and applies it, unless it is internal to Raft.
func (r *raftState) apply(state *fsm.FSM, log *raftlog.Store, index uint64) error {
	e, err := log.Entry(index)
	if err != nil {
		return err
	}
	if e.Type == raft.LogConfiguration {
		r.members = raft.DecodeConfiguration(e.Data)
	}
	r.last = entry{index: e.Index, term: e.Term, command: e.Type == raft.LogCommand}
	r.entries = append(r.entries, r.last)

	if e.Type != raft.LogCommand && e.Type != raft.LogConfiguration {
		return nil
	}
	if err := state.Replay([]*raft.Log{e}); err != nil {
		return err
	}
	return r.checkCommitted(state.Image(), log.Path())
}

// checkCommitted returns an error if img is at the commit marker's index but does not match it.
func (r *raftState) checkCommitted(img *store.Image, logPath string) error {
	if !r.shownKnown || r.shown.Index != img.Index {
		return nil
	}
	if img.Term == r.shown.Term && img.StateDigest() == r.shown.Digest {
		return nil
	}
	return store.Errorf(store.CodeIntegrity, "replaying %s produces a different state than this node had recorded: got digest %.12s (term %d, entry %d), expected digest %.12s (term %d)",
		logPath, img.StateDigest(), img.Term, img.Index, r.shown.Digest, r.shown.Term)
}

// nextEntry returns the index of the first entry after the snapshot, or 0 if there is none. If the
// machine stopped right after installing the snapshot, the log may still hold a deposed leader's
// entries. Those were never committed and are ignored.
func (r *raftState) nextEntry(log *raftlog.Store, first, last uint64) (uint64, error) {
	if first == 0 || last <= r.snapshot.Index {
		return 0, nil
	}

	// The log continues the snapshot if it contains the snapshot's last entry and the following
	// entry does not have an earlier term.
	if r.snapshot.Index >= first {
		e, err := log.Entry(r.snapshot.Index)
		if err != nil || e.Term != r.snapshot.Term {
			return 0, err
		}
	}
	next := max(first, r.snapshot.Index+1)
	e, err := log.Entry(next)
	if err != nil || e.Term < r.snapshot.Term {
		return 0, err
	}
	return next, nil
}
