//go:build integration

package daemon

import (
	"encoding/json"
	"net"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/long"
)

// maxStartupLines limits the INFO lines of a first start.
const maxStartupLines = 5

// Warnings from a healthy node would teach operators to ignore warnings.
func TestHealthyClusterLogsNoWarnings(t *testing.T) {
	long.Test(t)
	c := live.Found(t, 3)
	for _, n := range c.Nodes {
		info := 0
		for line := range strings.Lines(logOf(t, n)) {
			if strings.Contains(line, "level=INFO") && !strings.Contains(line, "admitted a node") && !strings.Contains(line, "promoted a member") {
				info++
			}
		}
		if info > maxStartupLines {
			t.Errorf("node %s begins with %d lines, want %d at most:\n%s", n.Name, info, maxStartupLines, logOf(t, n))
		}
	}

	follower := c.Followers()[0]
	follower.Stop()
	follower.Start()
	c.Await(follower)
	c.Voting()

	c.Must(c.Servers(0), "cluster", "transfer", follower.Name)
	follower.Stop() // this node has become the leader, so it transfers leadership
	follower.Start()
	c.Await(follower)
	c.Voting()

	for _, n := range c.Nodes {
		n.Stop()
	}
	for _, n := range c.Nodes {
		for line := range strings.Lines(logOf(t, n)) {
			if strings.Contains(line, "level=WARN") || strings.Contains(line, "level=ERROR") {
				t.Errorf("healthy node %s logs: %s", n.Name, line)
			}
		}
	}
}

// logOf returns a node's whole log.
func logOf(t *testing.T, n *live.Node) string {
	t.Helper()
	b, err := os.ReadFile(n.Log)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// A single node has no peers to notify of its new address.
func TestSingleNodeChangesAddressWithoutAWarning(t *testing.T) {
	t.Parallel()
	c := live.Found(t, 1)
	n := c.Nodes[0]
	address := func() string {
		var status struct {
			Nodes []struct {
				Address string `json:"address"`
			} `json:"nodes"`
		}
		require.NoError(t, json.Unmarshal(c.Must(n.Server(), "cluster", "status", "-o", "json").Stdout, &status))
		require.Len(t, status.Nodes, 1)
		return status.Nodes[0].Address
	}
	host, port, err := net.SplitHostPort(address())
	if err != nil {
		t.Fatal(err)
	}

	n.Stop()
	moved := net.JoinHostPort("::ffff:"+host, port) // the same address, spelled differently
	n.Flags = append(n.Flags, "--advertise", moved)
	n.Start()
	c.Await(n)
	poll.Until(t, live.Patience, "the cluster knows the new address", func() bool { return address() == moved })
	n.Stop()

	for line := range strings.Lines(logOf(t, n)) {
		if strings.Contains(line, "level=WARN") || strings.Contains(line, "level=ERROR") {
			t.Errorf("the node says: %s", line)
		}
	}
}
