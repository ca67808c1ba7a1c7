package manifests

import (
	"context"
	"errors"

	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/node/internal/records"
	"github.com/cpctl/cpctl/pkg/store"
)

// answerRepeated answers a request that was carried out before.
func answerRepeated(known *applier.Result) (*cluster.Applied, error) {
	if known.Refusal != nil {
		return nil, known.Refusal
	}

	record := known.Replayed
	return &cluster.Applied{
		Revision: record.Revision,
		Index:    record.Index,
		Replayed: true,
		Total:    max(record.Total, len(record.Names)),
	}, nil
}

// refuse returns a refusal. If the request was sent before, the refusal becomes the answer
// to every attempt: one that is still on its way must not be carried out after its caller
// was told otherwise.
func (a *Applier) refuse(ctx context.Context, r *request, err error) error {
	var refusal *store.Error
	if r.mode.dryRun() || !r.Again || !errors.As(err, &refusal) || refusal.Code == store.CodeUnavailable {
		return err
	}

	recorded := *refusal
	recorded.Fields = recorded.Fields[:min(len(recorded.Fields), maxRecorded)]
	change, changeErr := records.Change(mutation.SysAnswer, mutation.Answered{Refusal: &recorded})
	if changeErr != nil {
		return changeErr
	}
	outcome := a.Node.Propose(ctx, func(now store.Time) (*mutation.Command, error) {
		img := a.Node.Image()
		command := r.command(img, now)
		command.Mutations = []mutation.Mutation{change}
		return command, nil
	})
	if outcome.Err != nil {
		return outcome.Err
	}
	return err
}
