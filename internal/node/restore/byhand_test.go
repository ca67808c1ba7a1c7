package restore

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/state/byhand"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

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
