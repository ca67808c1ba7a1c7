package restore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/cpctl/cpctl/internal/login/loginreview"
	"github.com/cpctl/cpctl/internal/node/clusterinfo"
	"github.com/cpctl/cpctl/internal/node/diskspace"
	"github.com/cpctl/cpctl/internal/node/propose"
	"github.com/cpctl/cpctl/internal/node/staging"
	"github.com/cpctl/cpctl/internal/state/byhand"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/pkg/store"
)

const (
	// While writers are still running, an upload stages their changes in up to catchUps rounds. It
	// blocks the writers after the last round, or as soon as a round has fewer than fewChanges
	// changes.
	catchUps   = 3
	fewChanges = 64

	// maxComparisons limits the commit attempts. The state can change even while writers are
	// blocked, through commands from before a change of leadership.
	maxComparisons = 8
)

// upload stages and commits the documents of one restore.
type upload struct {
	*goal
	restorer *Restorer
	command  mutation.Command // the commit command, without its mutation
	archive  uint64           // revision of the archive
	expect   *uint64          // revision that the caller expects
	stage    *staging.Stage   // nil until the stage is opened

	guard     *loginreview.Guard // nil unless the caller asks for it
	confirmed lockouts           // those that the caller has agreed to lift

	// records holds what the restore adds to the records of changes by hand, just before its commit.
	records map[string]byhand.Record

	whole int64         // total bytes of documents to stage
	held  time.Duration // how long writers were blocked

	revokedAccess clusterinfo.Bindings // certificates and tokens that the commit revokes
}

// run stages the documents that differ from the live state while other writes continue. It then
// blocks writers, stages their last changes, and commits. An error before the commit is proposed
// leaves the state unchanged.
func (u *upload) run(ctx context.Context, live *store.Image) propose.Outcome {
	outcome, err := u.stageAndCommit(ctx, live)
	if err != nil {
		outcome.Err = u.explain(ctx, err)
	}
	if outcome.Err == nil && outcome.Result.Refusal != nil {
		outcome.Err = outcome.Result.Refusal
	}

	// If the outcome is unknown, the stage may have been committed, in which case Abort is a no-op.
	if u.stage != nil && (outcome.Err != nil || outcome.Result.Replayed != nil) {
		u.stage.Abort()
	}
	return outcome
}

// explain returns the error for an upload that failed before its commit. The state is unchanged,
// regardless of the outcome of the last staging command.
func (u *upload) explain(ctx context.Context, err error) error {
	sent := int64(0)
	if u.stage != nil {
		sent = u.stage.Sent()
	}
	at := fmt.Sprintf("after uploading %s of %s", diskspace.Mebibytes(sent), diskspace.Mebibytes(u.whole))
	switch {
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		return propose.TimedOut("timed out "+at, "increase --timeout, up to 1h")
	case ctx.Err() != nil:
		return propose.NotProposed("the caller disconnected " + at)
	case errors.Is(err, store.ErrUnknown):
		return propose.NotProposed("this node lost leadership " + at)
	}

	return err
}

// stageAndCommit returns the outcome of the commit, or an error if it failed before the commit.
func (u *upload) stageAndCommit(ctx context.Context, live *store.Image) (outcome propose.Outcome, err error) {
	var none propose.Outcome
	node := u.restorer.Node

	// 1. Stage the differences, then catch up with concurrent changes.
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

	// 2. Block writers.
	if err := u.restorer.Writers.Close(ctx); err != nil {
		return none, err
	}

	closed := time.Now()
	defer func() {
		outcome.WhenResolved(u.restorer.Writers.Open)
		u.held = time.Since(closed)
	}()

	// 3. Stage the last changes and commit. Earlier proposals have been applied by now, unless this
	// node has lost its leadership meanwhile. Such a late change makes the commit stale, so stage it and retry.
	for range maxComparisons {
		was := live
		live = node.Image()
		if _, err := u.stageChanges(ctx, was, live); err != nil {
			return none, err
		}
		if err := AddRecords(ctx, node, u.command.Actor, u.records, live.Revision()+1); err != nil {
			return none, err
		}

		outcome, err = u.commit(ctx, live)
		if err != nil {
			return none, err
		}
		if outcome.Err != nil || !outcome.Result.Stale {
			return outcome, nil
		}
	}

	return none, propose.NotProposed(fmt.Sprintf("the state changed %d times while the restore was trying to commit", maxComparisons))
}

// commit proposes the command that commits the staged documents. The command succeeds only if the
// state has not changed since the image live was taken.
func (u *upload) commit(ctx context.Context, live *store.Image) (propose.Outcome, error) {
	change, err := clusterinfo.NewSystemMutation(mutation.SysStageCommit, mutation.StageCommit{
		Stage:     u.stage.ID,
		Base:      live.Revision(),
		Digest:    u.target.DataDigest(),
		Revision:  u.archive,
		Expect:    u.expect,
		Reinstate: u.revoked.exact,
	})
	if err != nil {
		return propose.Outcome{}, err
	}

	node := u.restorer.Node
	return staging.UntilTaken(ctx, func() propose.Outcome {
		return node.Propose(ctx, func(now store.Time) (*mutation.Command, error) {
			command := u.command
			command.Time = now
			command.Mutations = []mutation.Mutation{change}
			u.revokedAccess = u.bindings(node.Image(), now)
			return &command, nil
		})
	}), nil
}

// stageAll stages every document that differs from the live state.
func (u *upload) stageAll(ctx context.Context, live *store.Image) error {
	for change := range snapshot.Diff(live, u.target) {
		if err := u.put(ctx, change.Path); err != nil {
			return err
		}
	}
	return u.stage.Flush(ctx)
}

// stageChanges brings the staged documents up to date with concurrent writes. The parameter was is
// the state against which they were computed, and live is the current state. It returns the number
// of documents that changed in between.
func (u *upload) stageChanges(ctx context.Context, was, live *store.Image) (changes int, err error) {
	// 1. Stage the documents that matched the target state until a concurrent write changed them.
	var changed []string
	for change := range snapshot.Diff(was, live) {
		changed = append(changed, change.Path)
		adopted, err := u.kept.adoptChange(change.Path, live)
		if err != nil {
			return 0, err
		}
		want := u.target.Get(change.Path)
		staged := !same(was.Get(change.Path), want)
		if adopted || staged || same(live.Get(change.Path), want) {
			continue // keysets that were copied into the target state are handled in step 2
		}
		if err := u.put(ctx, change.Path); err != nil {
			return 0, err
		}
	}
	if len(changed) == 0 {
		return 0, nil
	}

	// 2. Update the target state, which changes when a kept keyset changes or a credential is
	// revoked.
	before := u.target
	if err := u.revoked.refresh(changed, u.unfiltered(), live); err != nil {
		return 0, err
	}
	if err := u.update(); err != nil {
		return 0, err
	}
	reverted := changeTo(u.target, live, changed, u.revoked.now)
	if err := u.checkConcurrent(reverted); err != nil {
		return 0, err
	}
	u.records = NeededRecords(live, u.records, reverted.Docs)
	if u.target != before {
		for change := range snapshot.Diff(before, u.target) {
			if err := u.put(ctx, change.Path); err != nil {
				return 0, err
			}
		}
	}

	return len(changed), u.stage.Flush(ctx)
}

// same reports whether two documents are equal. Either may be nil.
func same(a, b *store.Doc) bool {
	if a == nil || b == nil {
		return a == b
	}
	return a == b || bytes.Equal(a.Bytes, b.Bytes)
}

// put stages the target state's version of the document at path.
func (u *upload) put(ctx context.Context, path string) error {
	doc := mutation.StageDoc{Path: path}
	if wanted := u.target.Get(path); wanted != nil {
		doc.Bytes = wanted.Bytes
	}
	return u.stage.Put(ctx, doc)
}
