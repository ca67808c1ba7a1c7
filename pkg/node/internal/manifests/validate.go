package manifests

import (
	"errors"
	"fmt"

	"github.com/cpctl/cpctl/internal/errtext"
	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/node/internal/complete"
	"github.com/cpctl/cpctl/pkg/plan"
	"github.com/cpctl/cpctl/pkg/store"
)

// check refuses a plan that the caller may not carry out, or that applying would refuse.
func (a *Applier) check(img *store.Image, r *request, p *plan.Plan, command *mutation.Command) error {
	if err := a.authorizePlan(r, p); err != nil {
		return err
	}
	if err := r.accept(img, p); err != nil {
		return err
	}
	if err := r.checkIssuers(img, complete.IssuersOf(p.Documents())); err != nil {
		return err
	}
	if r.mode.checksEverything() {
		if err := checkDeletes(p.Count(plan.Delete), r.MaxDeletes); err != nil {
			return err
		}
		if r.mode.source != fromHistory { // a client that was deleted comes back without its secrets
			if err := r.needSecrets(p); err != nil {
				return err
			}
		}
	}

	if r.Brief { // a large change is judged once before it is staged, and once when it is applied
		return nil
	}
	if refusal := refusalOf(img, p, command); refusal != nil {
		return refusal
	}
	return nil
}

// checkDeletes refuses to delete more objects than the caller allows.
func checkDeletes(deleted, most int) error {
	if most < 0 || deleted <= most {
		return nil
	}
	objects := "1 object"
	if deleted > 1 {
		objects = fmt.Sprintf("%d objects", deleted)
	}
	return store.Errorf(store.CodeRefused, "%s would be deleted, and at most %d may be; nothing was changed", objects, most).
		WithHint("look at them with cpctl diff, then allow them with %s%d", errtext.MaxDeletesFlag, deleted)
}

const missingSecret = "is missing: " + errtext.SecretAdvice

// needSecrets returns an error with the clients that authenticate with a secret and have
// none, nil if there are none.
func (r *request) needSecrets(p *plan.Plan) error {
	follows := map[string]bool{}
	for i := range r.wanted {
		if w := &r.wanted[i]; r.mode.dryRun() && w.SecretFollows {
			follows[w.Ref().String()] = true
		}
	}

	var missing []store.Field
	for i := range p.Objects {
		if o := &p.Objects[i]; o.NeedsSecret && !follows[o.Name] && len(missing) < maxListed {
			missing = append(missing, store.Field{Object: o.Name, Path: "client_secret", Message: missingSecret})
		}
	}
	if missing == nil {
		return nil
	}
	return store.Invalid("the change", missing)
}

// refusalOf returns why applying would refuse a plan, nil if it would not.
func refusalOf(img *store.Image, p *plan.Plan, command *mutation.Command) *store.Error {
	return applier.CheckDocuments(img, command, p.Documents())
}

// withFaultsOfState adds to the faults of some manifests those that only the state can tell
// of the others, so that all of them are named at once.
func withFaultsOfState(img *store.Image, p *plan.Plan, command *mutation.Command, err error) error {
	var invalid *store.Error
	if p == nil || !errors.As(err, &invalid) || invalid.Code != store.CodeInvalid {
		return err
	}
	if more := refusalOf(img, p, command); more != nil {
		invalid.Fields = append(invalid.Fields, more.Fields...)
	}
	return invalid
}

// accept judges the documents of a plan, and notes which level of rules they need. A restore can
// bring back those that no request could bring in.
func (r *request) accept(img *store.Image, p *plan.Plan) error {
	need, err := complete.Accept(img, p.Documents())
	if err != nil && !r.mode.restores() {
		return err
	}
	if err != nil && need.Level < complete.StoredLevel {
		need = complete.Need{Level: complete.StoredLevel, Because: "restoring what no request could bring in"}
	}
	if need.Level < level {
		need = complete.Need{Level: level, Because: "applying manifests"}
	}
	if r.mode.restores() { // the secrets of a client are kept, or are those of another one
		need.Ends = ""
	}
	if level, because := r.revokedAccess(img, r.made.now).Level(); level > need.Level {
		need.Level, need.Because = level, because
	}
	r.need = need
	return nil
}
