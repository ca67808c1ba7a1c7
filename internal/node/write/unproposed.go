package write

import (
	"context"
	"errors"
	"slices"

	"github.com/cpctl/cpctl/internal/base/credential"
	"github.com/cpctl/cpctl/internal/node/clusterinfo"
	"github.com/cpctl/cpctl/internal/node/prepare"
	"github.com/cpctl/cpctl/internal/node/propose"
	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// answerUnproposed responds to a request that proposes no command: a rejection, a dry run or a
// no-op. The response depends on the state, so it uses a state that is confirmed to be no older
// than the request.
func (w *Writer) answerUnproposed(ctx context.Context, pending *prepare.PendingRequest) (*mutation.Answer, error) {
	answer, err := w.answerFromState(ctx, pending)
	if pending.Request.DryRun || (answer != nil && answer.Replayed) {
		return answer, err
	}
	return w.recordAnswer(ctx, pending, answer, err)
}

// answerFromState confirms leadership and evaluates a request against the current state.
func (w *Writer) answerFromState(ctx context.Context, pending *prepare.PendingRequest) (*mutation.Answer, error) {
	if err := w.Node.ConfirmLeadership(ctx); err != nil {
		return nil, err
	}

	img := w.Node.Image()
	now := w.Node.Now()
	if known := applier.Remembered(img, pending.Command(now)); known != nil {
		return w.answerRepeated(img, pending, known)
	}
	if err := pending.CheckTeam(img); err != nil && pending.Denied == nil { // Complete decides about a denied request
		return nil, err
	}

	completed, err := pending.Complete(img, now)
	if err != nil {
		return nil, err
	}
	if completed.Command == nil {
		return completed.AnswerUnchanged(img), nil
	}

	result := applier.Check(img, completed.Command)
	if result.Refusal != nil && !result.Stale {
		return nil, pending.AddClientHint(img, completed, result.Refusal)
	}
	if !pending.Request.DryRun { // the request would succeed in the current state, so the caller must retry
		return nil, propose.NotProposed("the state changed while the request was being validated")
	}
	if pending.Request.Op == mutation.OpClientSecretRotate { // after this check, --secrets-exec overwrites the stored secret
		if err := w.HasRoom(); err != nil {
			return nil, err
		}
	}

	answer, err := completed.Answer(img, img.Index, result)
	if err != nil {
		return nil, err
	}

	answer.DryRun = true
	answer.Secret = ""
	return answer, nil
}

// recordAnswer commits a no-op or a rejection as the final result of a retried request. Otherwise a
// delayed earlier attempt could find a different state and take effect after the caller was told
// that nothing changed. A request that was sent only once needs no record.
func (w *Writer) recordAnswer(ctx context.Context, pending *prepare.PendingRequest, answer *mutation.Answer, err error) (*mutation.Answer, error) {
	var refusal *store.Error
	isFinal := err == nil || (errors.As(err, &refusal) && propose.IsFinal(refusal))
	if !pending.Request.Again || !isFinal {
		return answer, err
	}

	change, changeErr := clusterinfo.NewSystemMutation(mutation.SysAnswer, mutation.Answered{Refusal: withoutCredentials(refusal)})
	if changeErr != nil {
		return nil, changeErr
	}

	outcome := w.Node.Propose(ctx, func(now store.Time) (*mutation.Command, error) { return pending.Command(now, change), nil })
	switch {
	case outcome.Err != nil:
		return nil, outcome.Err
	case outcome.Result.Replayed != nil:
		return w.answerRepeated(w.Node.Image(), pending, &outcome.Result)
	case outcome.Result.Refusal != nil && outcome.Result.Refusal.Code == store.CodeRequestReused:
		return nil, outcome.Result.Refusal
	}

	return answer, err
}

// withoutCredentials returns a refusal, which may be nil, as it is stored. A refusal can quote any part of a request.
func withoutCredentials(refusal *store.Error) *store.Error {
	if refusal == nil {
		return nil
	}
	stored := *refusal
	stored.Message, stored.Hint = credential.Hide(stored.Message), credential.Hide(stored.Hint)
	stored.Fields = slices.Clone(stored.Fields)
	for i, f := range stored.Fields {
		stored.Fields[i].Message = credential.Hide(f.Message)
	}
	return &stored
}

// answerRepeated responds to a retry from the record of the original request.
func (w *Writer) answerRepeated(img *store.Image, pending *prepare.PendingRequest, known *applier.Result) (*mutation.Answer, error) {
	if known.Refusal != nil {
		return nil, known.Refusal
	}

	record := known.Replayed
	answer := &mutation.Answer{
		Outcome:  mutation.OutcomeOf(mutation.Op(record.Op)),
		Index:    record.Index,
		Revision: record.Revision,
		Replayed: true,
	}

	// 1. There was nothing to change.
	if len(record.Names) == 0 {
		answer.Outcome = mutation.Unchanged
		completed, err := pending.Complete(img, w.Node.Now())
		if err == nil {
			answer.Name = completed.Ref.String()
		}
		return answer, nil
	}

	// 2. Documents were deleted.
	answer.Name = record.Names[0]
	if answer.Outcome == mutation.Deleted {
		answer.Deleted = record.Names
		answer.DeletedTotal = max(record.Total, len(record.Names))
		if pending.Request.Op == mutation.OpTenantDelete {
			answer.Saved = (*mutation.Saved)(w.Deletions.Find(pending.Request.ID))
		}
		return answer, nil
	}

	// 3. A document was written. Include it unless it has changed since.
	ref, err := store.ParseRef(answer.Name)
	if err != nil {
		return answer, nil
	}

	doc := img.Get(ref.Path())
	if doc == nil || doc.Revision != record.Revision {
		answer.Changed = true
		return answer, nil
	}

	answer.Document, err = store.View(doc.Bytes)
	if err != nil {
		return nil, err
	}

	if keys, ok := doc.Head.(*store.KeysetHead); ok && keys.Rotation != 0 {
		answer.Outcome = mutation.Scheduled
		answer.EffectiveAt = keys.Rotation
	}
	answer.Secret = pending.SecretIn(doc)
	return answer, nil
}
