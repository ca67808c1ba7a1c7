//go:build integration

package cluster

import (
	"context"
	"errors"
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	messages "github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/long"
	"github.com/cpctl/cpctl/test/support/loopback"
)

// want runs a command, logs its output, and checks its exit code and that the
// output contains text.
func (c *cluster) want(exit int, text, server string, args ...string) *live.Result {
	c.t.Helper()
	r := c.Cpctl(server, nil, args...)
	c.t.Logf("cpctl %s\n%s%s", strings.Join(args, " "), r.Stdout, r.Stderr)
	if out := string(r.Stdout) + r.Stderr; r.Exit != exit || !strings.Contains(out, text) {
		c.t.Errorf("cpctl %s: exit %d, want %d and %q", strings.Join(args, " "), r.Exit, exit, text)
	}
	return r
}

func (c *cluster) without(gone *live.Node) (server string) {
	for _, n := range c.Nodes {
		if n != gone && n.Running() {
			server = n.Server()
		}
	}
	return server
}

// A leader and then a follower leave the cluster. Each exits with code 0. The
// leader logs the reason, its directory can no longer be started, and its name
// can be reused.
func TestLeaveRemovesAndStopsTheNode(t *testing.T) {
	t.Parallel()
	c := found(t, 3)
	leader := c.Leader()
	c.Nodes[0].Kill()
	other := c.Nodes[1]
	if other == leader {
		other = c.Nodes[2]
	}
	c.want(8, "are needed for a quorum", other.Server(), "cluster", "leave", "--yes")
	if !other.Running() {
		t.Fatal("it has gone all the same")
	}
	c.Nodes[0].Start()
	c.Await(c.Nodes...)

	leader = c.Leader()
	c.want(0, "node/"+leader.Name+" has left", leader.Server(), "cluster", "leave", "--yes")
	leader.Ends(0)
	if log := leader.LogTail(); !strings.Contains(log, "this node has left the cluster") {
		t.Errorf("the log says\n%s", log)
	}
	for _, again := range []string{"at once", "and again"} {
		leader.Start()
		leader.Ends(8)
		if log := leader.LogTail(); !strings.Contains(log, "has left cluster") || !strings.Contains(log, "To rejoin") {
			t.Errorf("started %s it says\n%s", again, log)
		}
	}
	t.Log(leader.LogTail()[max(0, len(leader.LogTail())-500):])
	c.want(3, "is not a member of this cluster anymore: left the cluster, as unix/0 asked", c.without(leader), "cluster", "remove", leader.Name, "--yes")

	// A node with an empty directory can reuse the name.
	if err := os.RemoveAll(leader.Dir); err != nil {
		t.Fatal(err)
	}
	leader.Flags = []string{"--join", c.without(leader)}
	leader.Start()
	c.Await(leader)
	c.Voting()
	follower := c.Followers()[0]
	if follower == leader {
		follower = c.Followers()[1]
	}
	c.want(0, "the cluster can no longer tolerate a failure", follower.Server(), "cluster", "leave", "--yes")
	follower.Ends(0)
	c.Must(c.without(follower), "tenant", "create", "acme")
}

// Two operators concurrently remove different followers, based on the same
// member list. One asks the leader, and the other asks the node to be removed.
// Exactly one succeeds.
func TestConcurrentRemovalsOnlyOneSucceeds(t *testing.T) {
	t.Parallel()
	c := found(t, 3)
	two := c.Followers()
	errs := make([]error, 2)
	var seen [2]*messages.Roster
	clients := make([]*rpc.Client, 2)
	ctx, cancel := context.WithTimeout(context.Background(), live.Patience)
	defer cancel()
	for i, n := range []*live.Node{c.Leader(), two[1]} {
		clients[i] = rpc.NewClient(rpc.Options{Servers: []string{n.Server()}})
		defer clients[i].Close()
		var err error
		seen[i], err = clients[i].Roster(ctx)
		require.NoError(t, err, "roster at %s", n.Name)
		require.Len(t, seen[i].Members, 3, "members at %s", n.Name)
		require.NotZero(t, seen[i].Index, "roster index at %s", n.Name)
		require.Equal(t, seen[0].Index, seen[i].Index, "roster index at %s", n.Name)
	}
	var done sync.WaitGroup
	for i := range two {
		done.Go(func() {
			_, errs[i] = clients[i].Remove(ctx, messages.RemoveRequest{Name: two[i].Name, Members: seen[i].Index})
		})
	}
	done.Wait()
	t.Logf("%v; %v", errs[0], errs[1])
	refused := errors.Join(errs...)
	if (errs[0] == nil) == (errs[1] == nil) {
		t.Fatalf("the removals returned %v and %v, want exactly one to succeed", errs[0], errs[1])
	}
	require.ErrorIs(t, refused, store.ErrRefused)
	require.ErrorContains(t, refused, "there are 2 voters; without node ")
	poll.Until(t, live.Patience, "there are two members", func() bool { return len(c.StatusAt(c.Leader()).Nodes) == 2 })
	for i, n := range two {
		if errs[i] == nil {
			n.Ends(1)
			if log := n.LogTail(); !strings.Contains(log, "removed by unix/0") {
				t.Errorf("%s says\n%s", n.Name, log)
			}
		}
	}
	c.Must(c.Leader().Server(), "tenant", "create", "acme")
}

// A node that was removed while it was down exits with the reason at every
// start. A wiped node cannot join under the name of a current member.
func TestRemovedNodeExitsAtEveryStart(t *testing.T) {
	t.Parallel()
	c := found(t, 3)
	away := c.Followers()[0]
	away.Kill()
	server := c.without(away)
	c.want(0, "node/"+away.Name+" removed, 2 voters left", server, "cluster", "remove", away.Name, "--yes")
	c.want(3, "is not a member of this cluster anymore: removed by unix/0", server, "cluster", "remove", away.Name, "--yes")
	for range 2 { // the second start reads the removal from the node's own directory
		away.Start()
		away.Ends(1)
	}
	log := away.LogTail()
	t.Log(log[max(0, len(log)-600):])
	if !strings.Contains(log, "this node was removed from the cluster: node \""+away.Name+"\" of cluster") || !strings.Contains(log, "removed by unix/0") {
		t.Errorf("it says\n%s", log)
	}

	// Wipe the node, and try to join under the name of a current member.
	wiped := c.Followers()[0]
	away.Name, away.Flags = wiped.Name, []string{"--join", server}
	if err := os.RemoveAll(away.Dir); err != nil {
		t.Fatal(err)
	}
	away.Start()
	away.Ends(4)
	log = away.LogTail()
	t.Log(log[max(0, len(log)-300):])
	if !strings.Contains(log, "a node named \""+wiped.Name+"\" already exists in the cluster") || !strings.Contains(log, "cpctl cluster remove "+wiped.Name) {
		t.Errorf("it says\n%s", log)
	}
}

// All nodes restart at new addresses. It is enough to tell one of them where
// the others are.
func TestClusterRestartsAtNewAddresses(t *testing.T) {
	t.Parallel()
	if long.Raced {
		t.Skip("raft has a race of its own when an address changes; run it without -race")
	}
	c := found(t, 3)
	c.Must(c.Servers(0), "tenant", "create", "acme")
	for _, n := range c.Nodes {
		n.Stop()
	}
	var there []string
	for i := len(c.Nodes) - 1; i >= 0; i-- {
		n := c.Nodes[i]
		n.Flags = append(n.Flags, "--listen", loopback.Host()+":0")
		if i == 0 {
			n.Flags = append(n.Flags, "--join", strings.Join(there, ","))
		}
		n.Start()
		poll.Until(t, live.Patience, n.Name+" answers", func() bool { return c.Cpctl(n.Server(), nil, "cluster", "members", "-o", "name").Exit == 0 })
		there = append(there, c.listenAddress(n))
	}
	c.Await(c.Nodes...)
	poll.Until(t, live.Patience, "everybody is known where it is", func() bool {
		for _, n := range c.Nodes {
			for _, m := range c.StatusAt(n).Nodes {
				for i, other := range c.Nodes {
					if other.Name == m.Name && m.Address != there[len(there)-1-i] {
						return false
					}
				}
			}
		}
		return true
	})
	c.Must(c.Servers(0), "tenant", "create", "globex")
	c.Identical()
	t.Log(c.Nodes[0].LogTail())
}

// listenAddress waits until a restarted node is ready, and returns the address
// that it has logged.
func (c *cluster) listenAddress(n *live.Node) (address string) {
	c.t.Helper()
	poll.Until(c.t, live.Patience, n.Name+" is ready", func() bool {
		b, err := os.ReadFile(n.Log)
		if err != nil {
			c.t.Fatal(err)
		}
		lines := strings.Split(string(b), "ready: node "+n.Name)
		if len(lines) < 3 {
			return false
		}
		line, _, _ := strings.Cut(lines[len(lines)-1], "\n")
		address = line[strings.LastIndex(line, " ")+1:]
		return true
	})
	return address
}

// With autoremove, a voter that has been unreachable for ten seconds is removed
// once a replacement has joined.
func TestAutoremoveRemovesReplacedVoter(t *testing.T) {
	t.Parallel()
	c := found(t, 3)
	c.want(2, "--after must be at least 10s", c.Servers(0), "cluster", "autoremove", "--after", "9s")
	c.want(0, "autoremove on: removes members that are unreachable for 10s, keeping at least 3 reachable voters", c.Servers(0), "cluster", "autoremove", "--after", "10s")
	c.want(0, "keeping at least 3 reachable voters", c.Servers(1), "cluster", "autoremove")
	lost := c.Followers()[0]
	lost.Kill()
	next := c.Add("--join", c.without(lost))
	next.Start()
	c.Await(next)
	poll.Until(t, live.Patience, "the lost voter is removed", func() bool { return len(c.StatusAt(next).Nodes) == 3 })
	c.want(0, "member.remove", c.Leader().Server(), "audit")
	c.wantMissingUntilNow(next, lost.Name, "removed by system")
	c.want(0, "autoremove", c.without(lost), "cluster", "status", "-o", "wide")
	lost.Start()
	lost.Ends(1)
	if log := lost.LogTail(); !strings.Contains(log, "removed by system: lost for more than 10s") {
		t.Errorf("it says\n%s", log)
	}
	c.want(0, "autoremove off", next.Server(), "cluster", "autoremove", "--off")
}

// "cluster promote" turns a reachable non-voter into a voter.
func TestPromoteTurnsNonVoterIntoVoter(t *testing.T) {
	t.Parallel()
	c := found(t, 1)
	extra := c.Add("--join", c.Nodes[0].Server(), "--non-voter")
	extra.Start()
	c.Await(extra)
	c.want(0, "node/"+extra.Name+" promoted, 2 voters", extra.Server(), "cluster", "promote", extra.Name)
	c.want(0, "node/"+extra.Name+" unchanged", c.Nodes[0].Server(), "cluster", "promote", extra.Name)
	c.want(3, "is not a member", c.Nodes[0].Server(), "cluster", "promote", "n9")
	quiet := c.Add("--join", c.Nodes[0].Server(), "--non-voter")
	quiet.Start()
	c.Await(quiet)
	quiet.Kill()
	c.want(8, "cannot be promoted yet: it ", c.Nodes[0].Server(), "cluster", "promote", quiet.Name)
}
