package member

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/node"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/poll"
)

// The leader hands over its audit log and its leadership, and the client retries. The retry repeats the handover,
// which fails if it is so slow that the next leader finishes the removal meanwhile.
func TestRemovalOfTheLeaderReportsNoMissingAuditLog(t *testing.T) {
	runLoggedCluster(t, node.Config{}, func(c *loggedCluster) {
		c.net.SetRoundTrip("n1", "n2", 100*time.Millisecond, 0)
		c.net.SetRoundTrip("n1", "n3", 100*time.Millisecond, 0)
		client := rpc.NewClient(rpc.Options{Servers: c.sockets})
		defer client.Close()

		removed, err := client.Remove(c.soon(), cluster.RemoveRequest{Name: "n1"})
		require.NoError(c, err)
		assert.Empty(c, removed.AuditLogMissing)
		poll.Until(c, time.Minute, "n2 has a complete copy", func() bool {
			copies, err := c.members["n2"].Audit.Copies()
			return err == nil && len(copies) == 1 && copies[0].Complete
		})
	})
}

func TestRemovalReportsAnAuditLogWhoseCopyIsOutdated(t *testing.T) {
	for name, test := range map[string]struct {
		isRetry bool
		delay   time.Duration
	}{
		"a new request at once": {},
		"a late retry":          {isRetry: true, delay: 10 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			runLoggedCluster(t, node.Config{}, func(c *loggedCluster) {
				_, err := c.client.Remove(c.soon(), cluster.RemoveRequest{Name: "n3", Members: 1}) // rejected after the handover
				require.ErrorIs(c, err, store.ErrRefused)
				c.net.SetPaused("n3", true)
				time.Sleep(test.delay)

				removed, err := c.client.Remove(c.soon(), cluster.RemoveRequest{Name: "n3", Again: test.isRetry})
				require.NoError(c, err)
				assert.NotEmpty(c, removed.AuditLogMissing)
			})
		})
	}
}
