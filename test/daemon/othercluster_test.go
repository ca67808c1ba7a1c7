//go:build integration

package daemon

import (
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/long"
)

// restartWith restarts a node with other flags, and waits until it is the leader. Unlike
// [live.Cluster.Await], it does not need the node to be ready.
func restartWith(t *testing.T, c *live.Cluster, n *live.Node, flags ...string) {
	t.Helper()
	n.Stop()
	n.Flags = append(flags, "--http", "127.0.0.1:0")
	n.Start()
	c.Must(n.Server(), "tenant", "list")
}

// awaitOtherCluster waits until a node is not ready, for a reason that contains all of the texts.
func awaitOtherCluster(t *testing.T, c *live.Cluster, n *live.Node, texts ...string) {
	t.Helper()
	poll.Until(t, live.Patience, "the node reports "+strings.Join(texts, " and "), func() bool {
		r := c.Cpctl(n.Server(), nil, "cluster", "health")
		for _, text := range texts {
			if !strings.Contains(r.Stderr, text) {
				return false
			}
		}
		return r.Exit == 10
	})
}

// wantNoOtherCluster checks that a node becomes ready without a warning.
func wantNoOtherCluster(t *testing.T, c *live.Cluster, n *live.Node) {
	t.Helper()
	c.Await(n)
	if h := live.Decode[cluster.HealthAnswer](t, c.Must(n.Server(), "cluster", "health", "--wait", "-o", "json")); h.Warning != "" {
		t.Errorf("node %s warns: %s", n.Name, h.Warning)
	}
}

func TestSecondClusterIsReported(t *testing.T) {
	t.Parallel()
	c, first := start(t)
	second := c.Add()
	second.Start()
	c.Await(second)
	firstID, secondID := c.StatusAt(first).ClusterID, c.StatusAt(second).ClusterID
	firstAddress, secondAddress := address(t, c, first), address(t, c, second)
	foreignToken := token(t, c, first, "node", second.Name)

	// The node's own address and an unreachable one change nothing.
	first.Stop()
	restartWith(t, c, second, "--join", secondAddress+","+firstAddress, "--election-timeout", "1h") // a lesser reason
	wantNoOtherCluster(t, c, second)

	// The other cluster becomes reachable.
	first.Start()
	awaitOtherCluster(t, c, second, "only member of cluster "+secondID, "--join "+firstAddress+" belongs to cluster "+firstID,
		"keep only one of the two clusters", "cpctl cluster remove n2")
	if code, body := getMonitor(t, second, "/readyz"); code != http.StatusServiceUnavailable || !strings.Contains(body, firstID) {
		t.Errorf("/readyz: %d %s", code, body)
	}
	if log := second.LogTail(); strings.Count(log, "belongs to cluster "+firstID) != 1 {
		t.Errorf("the log does not name the other cluster once:\n%s", log)
	}
	if reason := c.StatusAt(second).Nodes[0].Reason; reason != "other_cluster" {
		t.Errorf("the status has the reason %q", reason)
	}
	wantNoOtherCluster(t, c, first)

	// A token is enough, until it is deleted.
	restartWith(t, c, second, "--token-file", foreignToken)
	awaitOtherCluster(t, c, second, secondID, "its join token belongs to the cluster with CA "+c.CAFingerprint(first)[:len("sha256:")+16])
	if err := os.Remove(foreignToken); err != nil {
		t.Fatal(err)
	}
	wantNoOtherCluster(t, c, second)

	// With a tenant, the node may be the real cluster. It keeps its data, and only warns.
	c.Must(second.Server(), "tenant", "create", "acme")
	restartWith(t, c, second, "--join", second.Server()+","+first.Server())
	poll.Until(t, live.Patience, "the node warns", func() bool {
		return strings.Contains(c.Must(second.Server(), "cluster", "health", "--wait").Stderr, "belongs to cluster "+firstID)
	})
	c.Must(second.Server(), "tenant", "get", "acme")

	// A cluster with two members is no accident.
	third := c.Add("--join", second.Server(), "--non-voter")
	third.Start()
	c.Await(third)
	poll.Until(t, live.Patience, "the warning ends", func() bool {
		return c.Must(second.Server(), "cluster", "health", "--wait").Stderr == ""
	})

	// Its members only log that --join leads elsewhere.
	const warning = "--join leads to another cluster"
	if log := third.LogTail(); strings.Contains(log, warning) {
		t.Errorf("a node warns about its own cluster:\n%s", log)
	}
	third.Stop()
	third.Flags = []string{"--join", firstAddress}
	third.Start()
	poll.Until(t, live.Patience, "the member names both clusters", func() bool {
		log, _ := os.ReadFile(third.Log)
		_, rest, _ := strings.Cut(string(log), warning)
		return strings.Contains(rest, "member of cluster "+secondID+", but --join "+firstAddress+" belongs to cluster "+firstID)
	})
	wantNoOtherCluster(t, c, third)
}

// A token of the node's own cluster may stay in its settings, also after its CA was retired.
func TestSecondClusterIsNotReportedForAnOwnToken(t *testing.T) {
	long.Test(t)
	t.Parallel()
	c, n := start(t)
	own := token(t, c, n, "node", "n2")
	restartWith(t, c, n, "--token-file", own)
	wantNoOtherCluster(t, c, n)

	c.Must(n.Server(), "cluster", "rotate-ca", "--wait")
	poll.Until(t, live.Patience, "the previous CA is retired", func() bool {
		return c.Cpctl(n.Server(), nil, "cluster", "rotate-ca", "--retire").Exit == 0
	})
	restartWith(t, c, n, "--token-file", own)
	wantNoOtherCluster(t, c, n)
}
