package archive

import (
	"encoding/json"
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/clitest"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/pkg/store"
)

func TestSnapshotListShowsEveryArchiveInADirectory(t *testing.T) {
	t.Chdir(t.TempDir())
	list := func(format string) clitest.Result {
		t.Helper()
		w := clitest.NewWorld()
		dial := func(rpc.Options) cli.Cluster {
			t.Error("the command connects to a cluster")
			return w.Fake
		}
		r := w.With(func(e *cli.Env) { e.Dial = dial }, "snapshot", "list", ".", "-o", format)
		require.Zero(t, r.Code, r.Err)
		return r
	}
	assert.Contains(t, list("table").Err, "no archives in .")
	assert.JSONEq(t, `{"format_version": "`+store.FormatVersion+`", "kind": "snapshot_files", "items": []}`, list("json").Out)

	saveEmptyArchive(t, "a.tgz", "c1", store.Counters{Revision: 6, Time: 1000, Level: 1})
	saveEmptyArchive(t, "b.tgz", "c2", store.Counters{Revision: 5, Time: 3000, Level: 1})
	saveEmptyArchive(t, "c.tar.gz", "c1", store.Counters{Revision: 7, Time: 2000, Level: 1})
	require.NoError(t, os.WriteFile("empty.tgz", nil, 0o600))
	require.NoError(t, os.WriteFile("notes.txt", []byte("not an archive"), 0o600))

	table := list("table")
	assert.Equal(t, []string{"b.tgz", "c.tar.gz", "a.tgz"}, filesInTable(table.Out))
	assert.Contains(t, table.Err, "skipping empty.tgz")
	assert.Equal(t, "b.tgz\nc.tar.gz\na.tgz\n", list("name").Out)

	type item struct {
		File     string `json:"file"`
		Cluster  string `json:"cluster_id"`
		Revision uint64 `json:"revision"`
	}
	var doc struct{ Items []item }
	require.NoError(t, json.Unmarshal([]byte(list("json").Out), &doc))
	assert.Equal(t, []item{{"b.tgz", "c2", 5}, {"c.tar.gz", "c1", 7}, {"a.tgz", "c1", 6}}, doc.Items)
}
