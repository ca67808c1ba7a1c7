package manifests

import (
	"context"
	"errors"
	"slices"

	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/node/internal/complete"
	"github.com/cpctl/cpctl/pkg/node/internal/propose"
	"github.com/cpctl/cpctl/pkg/node/internal/records"
	"github.com/cpctl/cpctl/pkg/node/internal/staging"
	"github.com/cpctl/cpctl/pkg/plan"
	"github.com/cpctl/cpctl/pkg/store"
)

// carryOut puts the change into the log.
func (a *Applier) carryOut(ctx context.Context, r *request, p *plan.Plan, img *store.Image) (propose.Outcome, error) {
	var none propose.Outcome
	if err := a.HasRoom(); err != nil {
		return none, err
	}

	docs := p.Documents()
	r.tenants = tenantUIDsOf(img, docs)
	size := 0
	for _, d := range docs {
		size += len(d.Bytes) + len(d.Path)
	}
	// Replacing a tenant closes the gate, which only the holder of the stage's turn may do.
	if size <= maxInline && len(r.replaced) == 0 && (r.mode.restores() || judgedAlike(docs)) {
		change, err := changeOf(img, docs, "")
		if err != nil {
			return none, err
		}
		return a.propose(ctx, r, change, docs), nil
	}
	return a.carryOutStaged(ctx, r, img, docs)
}

// judgedAlike reports whether applying finds no fault in documents that this node has
// accepted. It would in one that had the fault before, unless the document is staged.
func judgedAlike(docs []mutation.StageDoc) bool {
	return !slices.ContainsFunc(docs, func(d mutation.StageDoc) bool {
		if d.Bytes == nil {
			return false
		}
		_, err := store.DecodeDoc(d.Path, d.Bytes)
		return err != nil
	})
}

// carryOutStaged brings the documents into the stage first, while others keep writing.
func (a *Applier) carryOutStaged(ctx context.Context, r *request, img *store.Image, docs []mutation.StageDoc) (propose.Outcome, error) {
	var none propose.Outcome
	end, err := a.Turn.Take(ctx, staging.Caller{What: Operation, Request: r.RequestID, Actor: r.by.String(), Since: a.Node.Now()}, patience)
	if err != nil {
		return none, err
	}
	defer end()

	stage, err := staging.Open(ctx, a.Node, r.by.String())
	if err != nil {
		return none, notApplied(err)
	}
	stage.Complete = !r.mode.restores()
	for _, d := range docs {
		if err := stage.Put(ctx, d); err != nil {
			stage.Abort()
			return none, notApplied(err)
		}
	}
	if err := stage.Flush(ctx); err != nil {
		stage.Abort()
		return none, notApplied(err)
	}

	change, err := changeOf(img, docs, stage.ID)
	if err != nil {
		return none, err
	}
	outcome := staging.UntilTaken(ctx, func() propose.Outcome { return a.propose(ctx, r, change, docs) })
	if outcome.Err != nil || outcome.Result.Refusal != nil || outcome.Result.Replayed != nil {
		stage.Abort()
	}
	return outcome, nil
}

// notApplied says of an error that came before the change itself that nothing was changed.
func notApplied(err error) error {
	if errors.Is(err, store.ErrUnknown) {
		return propose.NotProposed("this node lost the lead while the documents were uploaded")
	}
	return err
}

// errIssuerTaken reports that another tenant got one of a plan's issuers after the plan was checked.
var errIssuerTaken = propose.NotProposed("another tenant has just taken the issuer")

// propose proposes the change, which writes docs. It waits while a restore commits.
func (a *Applier) propose(ctx context.Context, r *request, change mutation.Mutation, docs []mutation.StageDoc) propose.Outcome {
	issuers := complete.IssuersOf(docs)
	build := func(now store.Time) (*mutation.Command, error) {
		img := a.Node.Image()
		if img.Get(applier.TimePath) != r.timeSet {
			return nil, errTimeSet
		}
		if !r.tenants.match(img) {
			return nil, errTenantReplaced
		}
		if r.checkIssuers(img, issuers) != nil {
			return nil, errIssuerTaken
		}
		command := r.command(img, now)
		command.Mutations = []mutation.Mutation{change}
		return command, r.revokedAccess(img, now).Revoke(command)
	}

	// A write that was checked against the former tenant must not follow its replacement in the log.
	if len(r.replaced) > 0 {
		if err := a.Gate.Close(ctx); err != nil {
			return propose.Outcome{Err: err}
		}
		defer a.Gate.Open()
		return a.Node.Propose(context.WithoutCancel(ctx), build)
	}
	return a.Gate.Pass(ctx, issuers.Addresses(), func(ctx context.Context) propose.Outcome { return a.Node.Propose(ctx, build) })
}

// checkIssuers rejects new collisions of issuers. A restore may bring back a collision that an
// earlier version accepted.
func (r *request) checkIssuers(img *store.Image, issuers complete.Issuers) error {
	if r.mode.restores() {
		return nil
	}
	return issuers.Check(img)
}

// changeOf makes the mutation of a change that was computed from a state. stage is the id
// of the stage that has the documents, "" if the mutation itself has them.
func changeOf(img *store.Image, docs []mutation.StageDoc, stage string) (mutation.Mutation, error) {
	paths := make([]string, len(docs))
	for i, d := range docs {
		paths[i] = d.Path
	}

	change := mutation.Change{Before: img.DigestOf(paths), Stage: stage}
	if stage == "" {
		change.Docs = docs
	}
	return records.Change(mutation.SysChange, change)
}
