package node

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"uuid"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// Failed restores neither evict the archive from before a mistaken restore, nor fill the disk with their own.
func TestFailedRestoresKeepTheArchiveThatUndoesAnEarlierOne(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1")
		n := c.leader()
		restore := func(ctx context.Context, archive string) (*cluster.RestoreResult, error) {
			return n.Restorer.Restore(ctx, strings.NewReader(archive), cluster.RestoreRequest{RequestID: uuid.New().String()}, access.Local("0"))
		}
		archives := func() []string {
			paths, err := filepath.Glob(filepath.Join(c.dirs["n1"], "before", "*"))
			require.NoError(t, err)
			return paths
		}
		c.must(tenantNamed("acme"))
		wrong := archiveOf(t, n)
		c.must(tenantNamed("globex"))
		mistake, err := restore(t.Context(), wrong)
		require.NoError(t, err)
		undo, err := os.ReadFile(mistake.Saved.Path)
		require.NoError(t, err)

		for i := range 5 {
			c.must(clientNamed("acme", fmt.Sprint("web-", i)))
			ctx, cancel := context.WithCancel(t.Context())
			interrupt := func(_ string, m *mutation.Command) {
				if m.Op == string(mutation.SysStageBegin) {
					cancel()
				}
			}
			c.before.Store(&interrupt)
			_, err := restore(ctx, string(undo))
			require.ErrorContains(t, err, "nothing was changed")
			c.before.Store(nil)
		}
		assert.FileExists(t, mistake.Saved.Path)
		assert.Len(t, archives(), 1, "archives after the failed restores")

		// Only the restores that succeed count toward the limit of three.
		var saved []string
		for i := range 3 {
			assert.FileExists(t, mistake.Saved.Path, "after %d later restores", i)
			c.must(clientNamed("acme", fmt.Sprint("app-", i)))
			restored, err := restore(t.Context(), string(undo))
			require.NoError(t, err)
			saved = append(saved, restored.Saved.Path)
		}
		assert.ElementsMatch(t, saved, archives())
	})
}
