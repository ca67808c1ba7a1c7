package reconcile

import (
	"cmp"
	"context"

	"github.com/cpctl/cpctl/internal/state/revocation"
	"github.com/cpctl/cpctl/pkg/node/internal/complete"
	"github.com/cpctl/cpctl/pkg/node/internal/core"
	"github.com/cpctl/cpctl/pkg/plan"
	"github.com/cpctl/cpctl/pkg/store"
)

// reachLevel raises the cluster to the level that a plan's documents need. This must happen
// before the documents enter the log, because versions that do not support the level validate them
// differently. If the plan revokes a credential, reachLevel also tries to reach the level at which
// revocations are recorded. A dry run only checks that this is possible. The result is stored in
// r.effects.
func (a *Applier) reachLevel(ctx context.Context, r *request, p *plan.Plan, img *store.Image) (raised bool, err error) {
	current := complete.Level(img)
	revoking := ""
	if !r.effects.RevocationUnrecorded {
		revoking = complete.NeedsRecord(img, p.Documents(), revocation.Change{Time: r.made.now, Actor: r.by.String(), Restore: r.mode.restores()})
	}
	remembersSecret := r.need.Ends != "" && !r.forgets
	if r.need.Level <= current && revoking == "" && !remembersSecret {
		return false, nil
	}
	if err := cmp.Or(r.need.CheckRaise(img, r.by.Tenant), a.HasRoom()); err != nil {
		return false, err
	}

	if revoking != "" && core.RaiseLevelForRevocations(ctx, a.Levels, revoking, r.mode.dryRun(), &r.effects) {
		return true, nil
	}
	if r.need.Level > current {
		if err := core.RaiseLevel(ctx, a.Levels, r.need.Level, r.need.Because, r.mode.dryRun()); err != nil {
			return false, a.refuse(ctx, r, err)
		}
		r.effects.RaisedLevel, raised = r.need.Level, true
	}
	if remembersSecret {
		r.forgets = core.RaiseLevel(ctx, a.Levels, revocation.EndedSecretsLevel, "ended_secrets of "+r.need.Ends, r.mode.dryRun()) != nil
		if !r.forgets {
			r.effects.RaisedLevel, raised = max(r.effects.RaisedLevel, revocation.EndedSecretsLevel), true
		}
	}
	return raised, nil
}

// checkCluster returns an error if the plan of a dry run could not be applied because of the
// cluster's condition: the disks are full, or a member does not support the cluster level that the
// documents need.
func (a *Applier) checkCluster(ctx context.Context, r *request, p *plan.Plan, img *store.Image) error {
	if err := a.HasRoom(); err != nil {
		return err
	}
	_, err := a.reachLevel(ctx, r, p, img)
	return err
}
