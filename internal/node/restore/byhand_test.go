package restore

import (
	"context"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/node/propose"
	"github.com/cpctl/cpctl/internal/state/byhand"
	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// busyLeader fails to enqueue its first proposal.
type busyLeader struct {
	*world
	refused  bool
	canceled bool // a proposal's context had ended
}

func (l *busyLeader) ProposeOwn(ctx context.Context, id, actor string, changes ...mutation.Mutation) (applier.Result, uint64, error) {
	l.canceled = l.canceled || ctx.Err() != nil
	if !l.refused {
		l.refused = true
		return applier.Result{}, 0, propose.ErrNotTaken
	}
	return l.world.ProposeOwn(ctx, id, actor, changes...)
}

// A failure would discard the whole upload.
func TestAddRecordsRetriesWhileRaftIsBusy(t *testing.T) {
	t.Parallel()
	leader := &busyLeader{world: newWorldAt(t, mutation.Level)}
	records := map[string]byhand.Record{byhand.ObjectPath(store.ClientPath("acme", "batch")): {Owner: "default", Deleted: true}}

	require.NoError(t, AddRecords(t.Context(), leader, "unix/0", records, 1))
	require.True(t, leader.refused)
	require.Len(t, byhand.In(leader.Image()), 1)
}

// Writers resume when AddRecords returns, so it must neither abandon a proposal nor keep retrying.
func TestAddRecordsStopsBetweenProposalsWhenCanceled(t *testing.T) {
	t.Parallel()
	leader := &busyLeader{world: newWorldAt(t, mutation.Level)}
	records := map[string]byhand.Record{byhand.ObjectPath(store.ClientPath("acme", "batch")): {Owner: "default", Deleted: true}}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()

	require.ErrorIs(t, AddRecords(ctx, leader, "unix/0", records, 1), store.ErrUnavailable)
	require.False(t, leader.canceled, "the proposal could be canceled")
}

// Writers wait while the records are added, but each command must stay within its size limit.
func TestAddRecordsUsesFewCommands(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ records, marks, maxCommands int }{
		{records: 1000, marks: 1, maxCommands: 2},
		{records: 100, marks: 256, maxCommands: 5},
	} {
		w := newWorldAt(t, mutation.Level)
		record := byhand.Record{Owner: "default", Exact: true}
		for i := range tt.marks {
			record.Marks = append(record.Marks, fmt.Sprintf("%016x", i))
		}
		records := map[string]byhand.Record{}
		for i := range tt.records {
			records[byhand.ObjectPath(store.ClientPath("acme", fmt.Sprint("app-", i)))] = record
		}

		before := w.Image()
		require.NoError(t, AddRecords(t.Context(), w, "unix/0", records, before.Revision()+1))
		require.Len(t, byhand.In(w.Image()), tt.records)
		require.LessOrEqual(t, int(w.Image().Index-before.Index), tt.maxCommands, "commands for %+v", tt)
		for _, batch := range batches(records, 1) {
			require.Less(t, len(store.Encode(batch)), mutation.MaxCommand, "bytes of a command for %+v", tt)
		}
	}
}
