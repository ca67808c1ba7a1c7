//go:build integration

package cluster

import (
	"strings"
	"testing"
	"time"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
)

// runWithTimeout runs a command with the given --timeout.
func runWithTimeout(t *testing.T, c *live.Cluster, timeout time.Duration, servers string, args ...string) *live.Result {
	t.Helper()
	r, err := live.Run(c.Dir, nil, append(args, "-s", servers, "--timeout", timeout.String())...)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// wantOutput checks the exit code, and that each of words appears in stdout or
// stderr.
func wantOutput(t *testing.T, r *live.Result, exit int, words ...string) {
	t.Helper()
	out := string(r.Stdout) + r.Stderr
	for _, w := range words {
		if r.Exit != exit || !strings.Contains(out, w) {
			t.Errorf("cpctl %s: exit %d, want %d and %q\n%s", strings.Join(r.Args, " "), r.Exit, exit, w, out)
			return
		}
	}
}

// When the leader is isolated, the majority elects a new one. The isolated node
// serves no stale data unless asked to, and its errors suggest what to do.
func TestIsolatedLeaderServesNoStaleReads(t *testing.T) {
	t.Parallel()
	c := live.FoundApart(t, 3)
	c.Must(c.Nodes[0].Server(), "tenant", "create", "acme", "--display-name", "Old")
	r := startRegister(t, c, "counted")
	alone, others := c.Leader(), c.Followers()
	began := time.Now()
	c.Net.Split(others)
	r.awaitWrite(t)
	inTime(t, "the majority wrote", began)
	awaitLeader(t, c, others)
	c.Must(others[0].Server(), "tenant", "update", "acme", "--display-name", "New")
	at := r.answered(alone)

	const timeout = 1500 * time.Millisecond
	began = time.Now()
	wantOutput(t, runWithTimeout(t, c, timeout, alone.Server(), "tenant", "get", "acme"), 10, "no leader after", `node "`+alone.Name+`" knows of no leader`, "--stale", "cluster status", "--server "+alone.Server())
	if took := time.Since(began); took > timeout+soon/2 {
		t.Errorf("a read with --timeout %s took %s", timeout, took)
	}
	var saved *live.Result
	poll.Until(t, live.Patience, "the node says in time why it saves nothing", func() bool { // on a busy machine, the response may miss the timeout
		saved = runWithTimeout(t, c, timeout, alone.Server(), "snapshot", "save", c.Dir+"/s.tgz")
		return saved.Exit != 10 || strings.Contains(saved.Stderr, "knows of no leader")
	})
	wantOutput(t, saved, 10, `node "`+alone.Name+`" knows of no leader`, "cluster status", "--server "+alone.Server())
	var late *live.Result
	poll.Until(t, live.Patience, "a write is not cut off in the middle of an attempt", func() bool { // exit 9 means that the timeout interrupted an attempt
		late = runWithTimeout(t, c, timeout, alone.Server(), "tenant", "create", "late")
		return late.Exit != 9
	})
	wantOutput(t, late, 10, `node "`+alone.Name+`" knows of no leader`)
	wantOutput(t, runWithTimeout(t, c, live.Patience, alone.Server(), "tenant", "get", "acme", "--stale"), 0, "Old", alone.Name+" last heard from a leader ", " ago")
	wantOutput(t, runWithTimeout(t, c, live.Patience, alone.Server(), "cluster", "status"), 0, "leader     none", "0 voters; 1 of 3 is reachable, and writes need 2", "lost")
	wantOutput(t, runWithTimeout(t, c, live.Patience, alone.Server(), "cluster", "health"), 10, "node "+alone.Name+" is not ready", "knows of no leader")
	wantOutput(t, runWithTimeout(t, c, live.Patience, alone.Server()+","+others[0].Server(), "tenant", "get", "acme"), 0, "New")
	wantOutput(t, runWithTimeout(t, c, live.Patience, others[1].Server(), "cluster", "status"), 0, "can lose   0 voters\n")
	if now := r.answered(alone); now > at {
		t.Errorf("%s has answered %d reads while it was alone", alone.Name, now-at)
	}

	c.Net.Heal()
	r.wantRead(t, alone, "after healing")
	wantOutput(t, runWithTimeout(t, c, live.Patience, alone.Server(), "tenant", "get", "acme"), 0, "New")
	wantOutput(t, runWithTimeout(t, c, live.Patience, alone.Server(), "tenant", "get", "late"), 3, `tenant "late"`)
	r.end()
	c.Identical()
}
