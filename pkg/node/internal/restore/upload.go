package restore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/cpctl/cpctl/internal/revocation"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/node/internal/complete"
	"github.com/cpctl/cpctl/pkg/node/internal/disks"
	"github.com/cpctl/cpctl/pkg/node/internal/propose"
	"github.com/cpctl/cpctl/pkg/node/internal/records"
	"github.com/cpctl/cpctl/pkg/node/internal/staging"
	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/pkg/store"
)

const (
	// catchUps is how often an upload stages the changes of others before it holds them back. With fewer than
	// fewChanges it does so at once.
	catchUps   = 3
	fewChanges = 64

	// maxComparisons bounds how often the state is compared again before the commit. It
	// may still change while writers are held back: by commands whose callers had given
	// up.
	maxComparisons = 8
)

// upload brings the documents of one restore into the state.
type upload struct {
	*goal
	restorer *Restorer
	command  mutation.Command // that commits, without its mutation
	archive  uint64           // revision of the archive
	expect   *uint64          // revision that the caller expects
	stage    *staging.Stage   // nil: it is not open yet

	whole int64         // bytes of the documents that have to be in the stage
	held  time.Duration // how long writers were held back

	revokedAccess records.Bindings // as of the commit
}

// run stages the documents that differ from the live state while others keep writing. Then it holds writers
// back, stages their last changes, and commits. Until the commit is proposed nothing has changed, even after
// an error.
func (u *upload) run(ctx context.Context, live *store.Image) propose.Outcome {
	outcome, err := u.stageAndCommit(ctx, live)
	if err != nil {
		outcome.Err = u.explain(ctx, err)
	}
	if outcome.Err == nil && outcome.Result.Refusal != nil {
		outcome.Err = outcome.Result.Refusal
	}

	// If the outcome is unknown the stage may have been committed. Then it is gone, and
	// this does nothing.
	if u.stage != nil && (outcome.Err != nil || outcome.Result.Replayed != nil) {
		u.stage.Abort()
	}
	return outcome
}

// explain says why an upload ended before its commit. Nothing was changed, whatever
// became of its last command.
func (u *upload) explain(ctx context.Context, err error) error {
	sent := int64(0)
	if u.stage != nil {
		sent = u.stage.Sent()
	}
	at := fmt.Sprintf("when %s of %s were uploaded", disks.Mebibytes(sent), disks.Mebibytes(u.whole))
	switch {
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		return propose.NotProposed("the time was over " + at).WithHint("give it more with --timeout, at most 1h")
	case ctx.Err() != nil:
		return propose.NotProposed("the caller left " + at)
	case errors.Is(err, store.ErrUnknown):
		return propose.NotProposed("this node lost the lead " + at)
	}

	return err
}

// stageAndCommit returns the outcome of the commit, or the error that came before it.
func (u *upload) stageAndCommit(ctx context.Context, live *store.Image) (propose.Outcome, error) {
	var none propose.Outcome
	node := u.restorer.Node

	// 1. Stage the difference, and then the changes of others.
	stage, err := staging.Open(ctx, node, u.command.Actor)
	u.stage = stage
	if err != nil {
		return none, err
	}
	if err := u.stageAll(ctx, live); err != nil {
		return none, err
	}

	for range catchUps {
		was := live
		live = node.Image()
		changes, err := u.stageChanges(ctx, was, live)
		if err != nil {
			return none, err
		}
		if changes < fewChanges {
			break
		}
	}

	// 2. Hold writers back.
	if err := u.restorer.Writers.Close(ctx); err != nil {
		return none, err
	}

	closed := time.Now()
	defer func() {
		u.restorer.Writers.Open()
		u.held = time.Since(closed)
	}()

	// 3. Stage the last changes, and commit. What was proposed before is applied, unless
	// its caller gave up. Then the commit is stale, and there is one more change.
	for range maxComparisons {
		was := live
		live = node.Image()
		if _, err := u.stageChanges(ctx, was, live); err != nil {
			return none, err
		}

		outcome, err := u.commit(ctx, live)
		if err != nil {
			return none, err
		}
		if outcome.Err != nil || !outcome.Result.Stale {
			return outcome, nil
		}
	}

	return none, propose.NotProposed(fmt.Sprintf("the state changed %d times while the restore was to take its place", maxComparisons))
}

// commit switches the stage in, if the state is still the live one.
func (u *upload) commit(ctx context.Context, live *store.Image) (propose.Outcome, error) {
	level := complete.Level(live) // a revocation may have raised it during the upload
	change, err := records.Change(mutation.SysStageCommit, mutation.StageCommit{
		Stage:     u.stage.ID,
		Base:      live.Revision(),
		Digest:    u.target.DataDigest(),
		Revision:  u.archive,
		Expect:    u.expect,
		Reinstate: u.revoked.exact && level >= revocation.Level,
	})
	if err != nil {
		return propose.Outcome{}, err
	}

	node := u.restorer.Node
	return staging.UntilTaken(ctx, func() propose.Outcome {
		return node.Propose(ctx, func(now store.Time) (*mutation.Command, error) {
			command := u.command
			command.Time = now
			command.Level = level
			command.Mutations = []mutation.Mutation{change}
			u.revokedAccess = u.bindings(node.Image(), now)
			return &command, u.revokedAccess.Revoke(&command)
		})
	}), nil
}

// stageAll puts every document into the stage that differs from the live state.
func (u *upload) stageAll(ctx context.Context, live *store.Image) error {
	for change := range snapshot.Diff(live, u.target) {
		if err := u.put(ctx, change.Path); err != nil {
			return err
		}
	}
	return u.stage.Flush(ctx)
}

// stageChanges updates the stage, which is complete for the state was, for the changes that others
// made between was and live. It returns how many documents they changed.
func (u *upload) stageChanges(ctx context.Context, was, live *store.Image) (changes int, err error) {
	// 1. Stage what now differs from the target.
	var changed []string
	for change := range snapshot.Diff(was, live) {
		changed = append(changed, change.Path)
		followed, err := u.kept.follow(change.Path, live)
		if err != nil {
			return 0, err
		}
		want := u.target.Get(change.Path)
		staged := !same(was.Get(change.Path), want)
		if followed || staged || same(live.Get(change.Path), want) {
			continue // step 2 handles what was followed
		}
		if err := u.put(ctx, change.Path); err != nil {
			return 0, err
		}
	}
	if len(changed) == 0 {
		return 0, nil
	}

	// 2. The target itself changes with the keys that it keeps and with new revocations.
	before := u.target
	if err := u.revoked.refresh(changed, u.unfiltered(), live); err != nil {
		return 0, err
	}
	if err := u.update(); err != nil {
		return 0, err
	}
	if u.target != before {
		for change := range snapshot.Diff(before, u.target) {
			if err := u.put(ctx, change.Path); err != nil {
				return 0, err
			}
		}
	}

	return len(changed), u.stage.Flush(ctx)
}

// same reports whether two documents are equal, nil standing for none.
func same(a, b *store.Doc) bool {
	if a == nil || b == nil {
		return a == b
	}
	return a == b || bytes.Equal(a.Bytes, b.Bytes)
}

// put puts a document of the target into the stage.
func (u *upload) put(ctx context.Context, path string) error {
	doc := mutation.StageDoc{Path: path}
	if wanted := u.target.Get(path); wanted != nil {
		doc.Bytes = wanted.Bytes
	}
	return u.stage.Put(ctx, doc)
}
