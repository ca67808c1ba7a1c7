package write

import (
	"context"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/node/internal/complete"
	"github.com/cpctl/cpctl/pkg/node/internal/core"
	"github.com/cpctl/cpctl/pkg/store"
)

// reachLevel raises the cluster to the level that a request needs or benefits from. A dry
// run only checks that this is possible. The result again is true if the request's command must be
// rebuilt, either for the new level or without the default values that needed that level.
func (w *Writer) reachLevel(ctx context.Context, pending *complete.PendingRequest, completed *complete.Completion, img *store.Image) (again bool, err error) {
	dryRun := pending.Request.DryRun

	// 1. Try to reach the cluster level at which revocations are recorded, which is optional. A
	// request from a self-registered client never triggers this, because raising the cluster level
	// is up to the operators.
	if !pending.Unrecorded && pending.Request.Registration == nil {
		if object := completed.NeedsRecord(img); object != "" {
			var effects cluster.SideEffects
			if core.RaiseLevelForRevocations(ctx, w.Levels, object, dryRun, &effects) {
				pending.RaisedLevel = effects.RaisedLevel
				return !dryRun, nil
			}
			pending.Unrecorded = true
			if pending.Request.Reason != "" { // the command must not store it at this level
				return true, nil
			}
		}
	}

	// 2. Raise the cluster to the level that the documents need. This is required, unless only their
	// default values need that level.
	level := completed.Command.Level
	if level <= complete.Level(img) {
		return false, nil
	}
	err = core.RaiseLevel(ctx, w.Levels, level, completed.Because, dryRun)
	switch {
	case err == nil:
		pending.RaisedLevel, pending.OmitNewDefaults = level, false
		return !dryRun, nil
	case pending.OmitNewDefaults:
		return false, err
	}
	pending.OmitNewDefaults = true
	return true, nil
}

// levelNotes describes the request's effect on the cluster level.
func levelNotes(pending *complete.PendingRequest) []string {
	effects := cluster.SideEffects{RaisedLevel: pending.RaisedLevel, RevocationUnrecorded: pending.Unrecorded}
	return effects.LevelNotes(pending.Request.DryRun)
}
