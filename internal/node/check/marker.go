package check

import (
	"errors"
	"fmt"

	"github.com/cpctl/cpctl/internal/activity/audit"
	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/internal/node/core"
	"github.com/cpctl/cpctl/internal/node/nodedir"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

// File is the divergence marker in the data directory. It is written when the node detects that its
// state differs from the majority, and only a repair removes it. It survives restarts and stays
// even if the state matches again, because files and snapshots may still hold the wrong state.
const File = "drift.json"

// ErrNoSnapshot prevents Raft from taking a snapshot of a diverged state.
var ErrNoSnapshot = errors.New("cannot take a snapshot: this node's state differs from the majority")

// Load returns the divergence recorded in [File], or nil if there is no such file. If the file is
// damaged, Load returns both an error and an empty Drift.
func Load(dir *nodedir.Dir) (*cluster.Drift, error) {
	divergence := new(cluster.Drift)
	found, err := dir.LoadRecord(File, divergence)
	if !found {
		return nil, nil
	}
	return divergence, err
}

// Load reads any divergence that was recorded before the node last stopped.
func (w *Watcher) Load() error {
	d, err := Load(w.options.Dir)
	if err != nil || d == nil {
		return err
	}

	w.divergence.Store(d)
	w.saved = d
	w.options.Log.Error("this node's state differed from the majority before the restart and will not be served until it is repaired",
		"index", d.Index, "digest", d.Digest, "majority", d.Right, "repair", d.Repair)
	return nil
}

// Divergence returns the detected divergence, or nil if there is none.
func (w *Watcher) Divergence() *cluster.Drift { return w.divergence.Load() }

// Refusal returns the error for requests while the state has diverged, or nil if it has not.
func (w *Watcher) Refusal() *store.Error {
	d := w.Divergence()
	if d == nil {
		return nil
	}
	return store.Errorf(store.CodeIntegrity, "the state of node %q differs from the majority (detected at index %d) and is not being served", w.host.Name(), d.Index).
		WithHint("use another node; repair this one with: cpctl cluster check --repair")
}

// AllowSnapshot returns ErrNoSnapshot if the state is known to be wrong.
func (w *Watcher) AllowSnapshot() error {
	if w.Divergence() != nil {
		return ErrNoSnapshot
	}
	return nil
}

// Report records that the node's state has diverged. It first stops serving the state and then
// writes the divergence marker.
func (w *Watcher) Report(d cluster.Drift) {
	w.marking.Lock() // blocks repair requests until the divergence is recorded
	w.divergence.Store(&d)
	w.stores.Files.Withdraw(w.Refusal().Message)
	w.marking.Unlock()
	w.options.Log.Error("this node's state differs from the majority and will not be served until it is repaired with cpctl cluster check --repair",
		"index", d.Index, "digest", d.Digest, "majority", d.Right)

	w.saveMark()
	w.options.Record(audit.Event{
		Actor:   core.System,
		Type:    "state.drift",
		Target:  "node/" + w.host.Name(),
		Index:   d.Index,
		Result:  audit.OK,
		Message: fmt.Sprintf("state digest is %.12s, but the majority has %.12s", d.Digest, d.Right),
	})
}

// saveMark writes File if its content is out of date. Run tries again if that fails.
func (w *Watcher) saveMark() {
	w.marking.Lock()
	defer w.marking.Unlock()

	d := w.Divergence()
	if d == nil || d == w.saved {
		return
	}
	if err := w.options.Dir.SaveRecord(File, d); err != nil {
		w.options.Log.Error("failed to record on disk that this node's state differs from the majority; after a restart, the difference must be detected again", "error", err)
		return
	}
	w.saved = d
}

// RequestRepair records a repair request on disk, so that the repair resumes after a restart.
func (w *Watcher) RequestRepair() error {
	w.marking.Lock()
	defer w.marking.Unlock()

	d := w.Divergence()
	if d == nil || d.Repair {
		return nil
	}

	wanted := *d
	wanted.Repair = true
	if err := w.options.Dir.SaveRecord(File, &wanted); err != nil {
		return err
	}

	w.saved = &wanted
	w.divergence.Store(&wanted)
	return nil
}

// removeMark deletes the divergence marker and clears the divergence.
func (w *Watcher) removeMark() error {
	w.marking.Lock()
	defer w.marking.Unlock()

	dir := w.options.Dir
	if err := disk.Remove(dir.Disk, dir.File(File)); err != nil {
		return err
	}
	if err := disk.SyncDir(dir.Disk, dir.Path); err != nil {
		return err
	}

	w.divergence.Store(nil)
	w.saved = nil
	return nil
}
