package mirror

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/activity/usage"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// If the file stayed, the mirror would send its other reports again at every start.
func TestPendingReportsWithADamagedLineAreLoadedOnce(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newCluster(t)
		n := c.addMember()
		m := c.start(Config{})
		n.accept().confirm(1)
		m.stop()
		pending := filepath.Join(m.cfg.DataDir, usage.FileName)
		require.NoError(t, os.WriteFile(pending, []byte("damaged\n"), 0o600))

		c.start(Config{DataDir: m.cfg.DataDir})
		await(t, "a stream", n.streams)
		assert.NoFileExists(t, pending)
	})
}
