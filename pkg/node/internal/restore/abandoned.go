package restore

import (
	"github.com/cpctl/cpctl/pkg/node/internal/core"
	"github.com/cpctl/cpctl/pkg/node/internal/staging"
)

// DropAbandoned clears the staging area if an upload ended without committing or aborting it. The
// leader calls it periodically.
func (r *Restorer) DropAbandoned() {
	// Read the state before checking whether an upload is running, so that a newly opened stage is
	// never aborted.
	open := r.Node.Image().OpenStage()
	if open == nil || !r.Turn.Idle() {
		return
	}
	r.Log.Warn("discarding the uploaded objects of an unfinished restore or apply", "actor", open.Actor, "since", open.Since.String())
	staging.Abort(r.Node, core.System, open.ID)
}
