//go:build linux || darwin

package archive

import (
	"cmp"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/cmd/internal/clitest"
	"github.com/cpctl/cpctl/pkg/store"
)

// The directory has base.tgz, which is of cluster c1 at revision 5 and time 2000, and one other file.
func TestCopyAndOfflineRestoreOfADirectoryDoNotGuess(t *testing.T) {
	const whole, torn, empty = 0, 1, 2
	for name, c := range map[string]struct {
		file, cluster string
		revision      uint64
		date          store.Time
		state         int

		chosen  string   // empty for a refusal
		choices []string // in the refusal's table
		message string
	}{
		"older":                     {file: "a.tgz", revision: 4, date: 1000, chosen: "base.tgz"},
		"newer":                     {file: "z.tgz", revision: 6, date: 3000, chosen: "z.tgz"},
		"newer in the same instant": {file: "z.tgz", revision: 6, date: 2000, chosen: "z.tgz"},
		"older and damaged":         {file: "a.tgz", revision: 4, date: 1000, state: torn, chosen: "base.tgz"},
		"older and misnamed":        {file: "a.tgz.bad", revision: 4, date: 1000, chosen: "base.tgz"},
		"a misnamed copy":           {file: "a.tgz.bad", revision: 5, date: 2000, chosen: "base.tgz"},
		"a damaged copy":            {file: "a.tgz", revision: 5, date: 3000, state: torn, chosen: "base.tgz", message: "skipping a.tgz"},
		"an interrupted upload":     {file: "a.unfinished.tgz", revision: 6, date: 3000, state: empty, chosen: "base.tgz"},
		"an interrupted save":       {file: "a.unfinished.tgz", revision: 6, date: 3000, state: torn, chosen: "base.tgz"},

		"no manifest": {file: "a.tgz", revision: 6, date: 3000, state: empty,
			choices: []string{"base.tgz"}, message: "a.tgz cannot be read"},
		"another cluster": {file: "a.tgz", cluster: "c2", revision: 4, date: 1000,
			choices: []string{"base.tgz", "a.tgz"}, message: "several clusters"},
		"another cluster, damaged": {file: "a.tgz", cluster: "c2", revision: 4, date: 1000, state: torn,
			choices: []string{"base.tgz"}, message: "several clusters"},
		"another cluster, misnamed": {file: "a.tgz.bad", cluster: "c2", revision: 4, date: 3000,
			choices: []string{"a.tgz.bad", "base.tgz"}, message: "several clusters"},
		"an earlier, higher revision": {file: "a.tgz", revision: 6, date: 1000,
			choices: []string{"base.tgz", "a.tgz"}, message: "a.tgz has revision 6"},
		"an earlier, higher revision, damaged": {file: "a.tgz", revision: 6, date: 1000, state: torn,
			choices: []string{"base.tgz"}, message: "a.tgz is damaged, and"},
		"newer and damaged": {file: "a.tgz", revision: 6, date: 3000, state: torn,
			choices: []string{"base.tgz"}, message: "a.tgz is damaged, and"},
		"newer and damaged, after a recovery": {file: "a.tgz", revision: 4, date: 3000, state: torn,
			choices: []string{"base.tgz"}, message: "a.tgz is damaged, and"},
		"newer and misnamed": {file: "a.tgz.bad", revision: 6, date: 3000,
			choices: []string{"a.tgz.bad"}, message: "does not end in .tgz"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			saveEmptyArchive(t, "base.tgz", "c1", store.Counters{Revision: 5, Time: 2000, Level: 1})
			saveEmptyArchive(t, c.file, cmp.Or(c.cluster, "c1"), store.Counters{Revision: c.revision, Time: c.date, Level: 1})
			st, err := os.Stat(c.file)
			require.NoError(t, err)
			sizes := []int64{whole: st.Size(), torn: st.Size() - 8, empty: 0}
			require.NoError(t, os.Truncate(c.file, sizes[c.state]))

			restore := func(source string) clitest.Result {
				return clitest.NewWorld().Run("restore", source, "--offline", "--data-dir", "node", "--name", "n1", "--require-authentic=false")
			}
			dest := filepath.Join(t.TempDir(), "copy.tgz")
			copied := clitest.NewWorld().Run("snapshot", "copy", ".", dest, "--stop-on-warning=false")
			r := restore(".")
			assert.Contains(t, r.Err, c.message)
			assert.Contains(t, copied.Err, c.message)
			require.Equal(t, r.Code, copied.Code, copied.Err)
			if c.chosen != "" {
				require.Zero(t, r.Code, r.Err)
				assert.Contains(t, r.Out, "founded from "+c.chosen+"\n")
				assert.Contains(t, copied.Err, c.chosen+" copied")
				return
			}
			require.Equal(t, 8, r.Code, r.Err)
			assert.Equal(t, c.choices, filesInTable(r.Err))
			assert.Equal(t, c.choices, filesInTable(copied.Err))
			assert.NoDirExists(t, "node")
			assert.NoFileExists(t, dest)

			r = restore(c.choices[0])
			assert.Zero(t, r.Code, "with a file from the table: %s", r.Err)
		})
	}
}

func TestOfflineRestoreOfADirectoryWithoutArchives(t *testing.T) {
	t.Chdir(t.TempDir())
	r := clitest.NewWorld().Run("restore", ".", "--offline", "--data-dir", t.TempDir())
	assert.Equal(t, 3, r.Code, r.Err)

	require.NoError(t, os.WriteFile("node.json", nil, 0o600))
	r = clitest.NewWorld().Run("restore", ".", "--offline", "--data-dir", t.TempDir())
	assert.Equal(t, 2, r.Code, r.Err)
	assert.Contains(t, r.Err, "it is a node's data directory")
}
