//go:build integration

package cluster

import (
	"os"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
)

// A node restarts after the others have compacted the entries that it lacks,
// and catches up from a snapshot.
func TestLaggingNodeCatchesUpFromSnapshot(t *testing.T) {
	t.Parallel()
	c := found(t, 3, "--snapshot-threshold", "64", "--snapshot-interval", "300ms", "--trailing-logs", "1024")
	c.Must(c.Nodes[0].Server(), "tenant", "create", "acme")
	c.Must(c.Nodes[0].Server(), "key", "rotate", "-t", "acme")
	c.Flood(live.ManyCallers, "acme", 0, 50)
	c.Settled()
	away := c.Followers()[0]
	was := live.Tree(t, away.Data())
	had := c.StatusAt(away)
	missing := had.CommitIndex + 1
	away.Kill()

	// Update, create and delete documents while the node is down.
	leader := c.Leader()
	c.Must(leader.Server(), "tenant", "update", "acme", "--display-name", "Acme Corp")
	c.Must(leader.Server(), "tenant", "create", "later")
	c.Must(leader.Server(), "client", "delete", "app-00007", "-t", "acme", "--yes")
	// Raft keeps the last 1,024 entries of the log, wherever the snapshot ends.
	// With a single caller, each write is one entry.
	const enough, nextSnapshot = 1024 + 100, 64
	made := 50 + enough + nextSnapshot
	c.Flood(1, "acme", 50, made)
	poll.Until(t, live.Patience, "the others have dropped what the node lacks", func() bool {
		for _, n := range c.Nodes {
			if n.Running() && n.NewestSnapshot() < missing+enough {
				return false
			}
		}
		return true
	})
	c.Must(leader.Server(), "key", "rotate", "-t", "acme")

	away.Start()
	c.Await(away)
	is := c.Identical()
	if want := len(was) + made - 50 - 1 + 7; len(is) != want { // one client deleted; one tenant and its six scopes added
		t.Errorf("%d files, want %d", len(is), want)
	}
	if log, err := os.ReadFile(away.Log); err != nil || !strings.Contains(string(log), "Installed remote snapshot") { // logged by hashicorp/raft
		t.Errorf("the node did not log an installed snapshot (%v)\n%s", err, away.LogTail())
	}

	// The node must also restart from the installed snapshot.
	away.Kill()
	away.Start()
	c.Await(away)
	c.Flood(live.ManyCallers, "acme", made, made+10)
	c.Identical()
}
