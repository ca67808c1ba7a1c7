package reconcile

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/cpctl/cpctl/internal/state/byhand"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/node/internal/complete"
	"github.com/cpctl/cpctl/pkg/node/internal/core"
	"github.com/cpctl/cpctl/pkg/plan"
	"github.com/cpctl/cpctl/pkg/store"
)

const (
	// raisePatience limits how long a guarded apply waits for a member before it continues at the current level.
	raisePatience = 2 * time.Second

	// settleBatch is the number of records that one command deletes.
	settleBatch = 500
)

// startRecording lets a guarded apply try to raise the cluster to the level that records changes by hand. If
// that fails, the apply continues with a warning. The caller must plan again if the level was raised.
func (a *Applier) startRecording(ctx context.Context, r *request, img *store.Image, answer *cluster.Applied) (raised bool) {
	answer.RaisedLevel = r.effects.RaisedLevel
	if !r.GuardAccess || complete.Level(img) >= mutation.ByHandLevel {
		return false
	}
	if r.unrecorded == nil { // try only once
		r.unrecorded = a.reachRecording(ctx, r)
	}
	if r.unrecorded != nil {
		warning := fmt.Sprintf("until the cluster is at level %d, --guard-access misses most changes by hand, such as a removed scope; to raise the level, %v", mutation.ByHandLevel, r.unrecorded)
		answer.Warnings = append(answer.Warnings, warning)
		return false
	}
	r.effects.RaisedLevel, answer.RaisedLevel = mutation.ByHandLevel, mutation.ByHandLevel
	answer.Unsettled = r.mode.dryRun() && !onlyReads(r.by)
	return !r.mode.dryRun()
}

// warnOfEarlierChanges is for the guarded apply that raises the level, which has no records to check yet.
func warnOfEarlierChanges(r *request, p *plan.Plan, img *store.Image, answer *cluster.Applied) {
	if !r.GuardAccess || r.effects.RaisedLevel != mutation.ByHandLevel {
		return
	}
	mayRevive := func(o plan.Object) bool {
		ref, err := store.ParseRef(o.Name)
		return err == nil && o.Action == plan.Create && img.Get(store.TenantPath(ref.Tenant)) != nil
	}
	if answer.Updated > 0 || slices.ContainsFunc(p.Objects, mayRevive) {
		answer.Warnings = append(answer.Warnings, "--guard-access knows changes by hand only from this apply on; check that its changes revert no earlier lockout")
	}
}

// reachRecording raises the level, or checks in a dry run that it could. The error says what to do first.
func (a *Applier) reachRecording(ctx context.Context, r *request) error {
	if r.by.Tenant != "" {
		return errors.New("run a guarded apply once as an operator who is not bound to a tenant")
	}
	patience := raisePatience
	if deadline, ok := ctx.Deadline(); ok {
		patience = min(patience, time.Until(deadline)/2) // leave time for the apply itself
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	if a.HasRoom() != nil || core.RaiseLevel(ctx, a.Levels, mutation.ByHandLevel, "--guard-access", r.mode.dryRun()) != nil {
		return errors.New("run a guarded apply while all members are healthy and run 0.8.0 or later without --max-level; see: cpctl cluster status -o wide")
	}
	return nil
}

// settle deletes the records of the changes by hand that a successful apply has agreed with or overwritten. img
// is the state that p was planned against. A record that stays only makes the guard stricter, so the apply does
// not fail for it.
func (a *Applier) settle(ctx context.Context, r *request, p *plan.Plan, img *store.Image, answer *cluster.Applied) {
	if r.mode.source != fromManifests || complete.Level(img) < mutation.ByHandLevel || onlyReads(r.by) {
		return
	}
	paths := r.settledRecords(img, p)
	if r.mode.dryRun() {
		answer.Unsettled = len(paths) > 0
		return
	}
	for batch := range slices.Chunk(paths, settleBatch) {
		err := a.HasRoom()
		if err == nil {
			_, err = core.CommitSystemMutation(ctx, a.Node, r.by.String(), mutation.SysSettle, mutation.Settle{Paths: batch, Revision: img.Revision()})
		}
		if err != nil {
			a.Log.Warn("cannot clear the records of changes by hand", "owner", r.Owner, "error", err)
			answer.Warnings = append(answer.Warnings, "the records of changes by hand may not have been cleared, so --guard-access may refuse a later change; to clear them, apply again")
			return
		}
	}
}

// settledRecords returns the paths of the records that an apply ends. Another apply may have other files, so a
// missing manifest agrees with a deletion only if this apply would have pruned the object.
func (r *request) settledRecords(img *store.Image, p *plan.Plan) (paths []string) {
	wanted, named := map[string]bool{}, map[string]bool{}
	for i := range r.wanted {
		wanted[r.wanted[i].Ref().Path()], named[r.wanted[i].Tenant] = true, true
	}
	deleted := deletedTenants(p)

	for doc := range img.Scan(byhand.Prefix) {
		slug, object := byhand.TenantOf(doc.Path), strings.TrimPrefix(doc.Path, byhand.Prefix)
		if !named[slug] && !r.PruneTenants {
			continue
		}
		var record byhand.Record
		img.System(doc.Path, &record)
		isOwn := record.Owner == r.Owner || record.Owner == byhand.AnyOwner

		var settled bool
		switch {
		case !named[slug]:
			settled = slices.Contains(deleted, slug) || (isOwn && img.TenantUID(slug) == "")
		case strings.HasPrefix(doc.Path, byhand.BlanketPrefix(slug)) && r.GuardAccess:
			settled = isOwn && r.Prune && !record.Overflow
		case strings.HasPrefix(doc.Path, byhand.BlanketPrefix(slug)):
			settled = isOwn && (r.Prune || !r.leavesObjects(img, slug, wanted))
		case object == store.TenantPath(slug):
			settled = wanted[object] && !r.KeepTenants
		default:
			settled = wanted[object] || (isOwn && r.Prune)
		}
		if settled {
			paths = append(paths, doc.Path)
		}
	}
	return paths
}

// leavesObjects reports whether the owner has objects in a tenant that are not among the wanted paths.
func (r *request) leavesObjects(img *store.Image, slug string, wanted map[string]bool) bool {
	for doc := range img.Scan("tenants/" + slug + "/") {
		if !wanted[doc.Path] && byhand.Owner(doc) == r.Owner {
			return true
		}
	}
	return false
}
