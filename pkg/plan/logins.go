package plan

import (
	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/internal/loginreview"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// reviewLogins adds the warnings for the logins of the planned tenants, and checks that each new
// restriction has a target.
//
// A missing target is only a warning for a restore, an undo and a new tenant. These bring back a state
// that has existed, in which the target may have been deleted or may be a self-registered client.
func (p *planner) reviewLogins() error {
	var docs []mutation.StageDoc
	for i := range p.plan.Objects {
		o := &p.plan.Objects[i]
		w := p.wanted[o.path]
		if w == nil || o.payload == nil || (w.Kind != kinds.Tenant && w.Archived == nil) {
			continue
		}
		next, err := store.NewDoc(o.path, o.payload)
		if err != nil {
			return err
		}
		warnings, err := loginreview.Warnings(p.img.Get(o.path), next, w.Archived != nil)
		if err != nil {
			return err
		}
		p.plan.Warnings = append(p.plan.Warnings, warnings...)
		p.plan.UpgradeWarnings = append(p.plan.UpgradeWarnings, loginreview.UpgradeWarnings(p.img.Get(o.path), next)...)

		tenant, isTenant := next.Head.(*store.Tenant)
		if !isTenant || tenant.Login == nil {
			continue
		}
		if docs == nil {
			docs = p.plan.Documents()
		}
		missing, err := loginreview.MissingTargets(p.img.Get(o.path), tenant, p.img, docs)
		if err != nil {
			return err
		}
		for _, f := range missing {
			if w.Archived != nil || p.undo || o.Action == Create {
				p.plan.Warnings = append(p.plan.Warnings, o.Name+": "+f.Path+": "+f.Message)
			} else {
				p.addError(w.Ref(), f.Path, "%s", f.Message)
			}
		}
	}
	return nil
}
