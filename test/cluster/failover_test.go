//go:build integration

package cluster

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/cpctl/cpctl/test/live"
)

// A command fails over to the next server if the first one is paused. A
// forwarded write also succeeds if the leader is paused.
func TestCommandFailsOverFromPausedNode(t *testing.T) {
	c := live.FoundApart(t, 3)
	c.Must(c.Nodes[0].Server(), "tenant", "create", "acme")
	within := func(what string, most time.Duration, f func()) {
		t.Helper()
		began := time.Now()
		f()
		took := time.Since(began)
		t.Logf("%s: %s", what, took.Round(time.Millisecond))
		if took > most {
			t.Errorf("%s took %s", what, took)
		}
	}
	paused, others := c.Followers()[0], c.Followers()[1:]
	paused.Pause()
	both := paused.Server() + "," + others[0].Server()
	within("a read", soon, func() { wantOutput(t, runWithTimeout(t, c, live.Patience, both, "tenant", "get", "acme"), 0, "acme") })
	within("a write", soon, func() {
		wantOutput(t, runWithTimeout(t, c, live.Patience, both, "tenant", "create", "one"), 0, "tenant/one created")
	})
	if !testing.Short() {
		within("health", soon, func() { wantOutput(t, runWithTimeout(t, c, live.Patience, both, "cluster", "health"), 0, "is ready") })
		within("a snapshot", soon, func() {
			wantOutput(t, runWithTimeout(t, c, live.Patience, both, "snapshot", "save", filepath.Join(c.Dir, "s.tgz")), 0, "s.tgz")
		})
		within("a check", soon, func() {
			wantOutput(t, runWithTimeout(t, c, live.Patience, others[0].Server(), "cluster", "check"), 10, `node "`+paused.Name+`" was not checked`)
		})
	}
	within("a read with that node alone", soon, func() {
		wantOutput(t, runWithTimeout(t, c, time.Second, paused.Server(), "tenant", "get", "acme"), 10, "no response from", "does not respond", "may be hung", "--server")
	})
	within("a write with that node alone", soon, func() {
		wantOutput(t, runWithTimeout(t, c, time.Second, paused.Server(), "tenant", "create", "two"), 9, "it is not known", "does not respond", "--request-id")
	})
	paused.Resume()
	c.Settled()

	leader := c.Leader()
	rest := c.Followers()
	leader.Pause()
	within("a write that was forwarded to a paused leader", soon, func() {
		wantOutput(t, runWithTimeout(t, c, live.Patience, rest[0].Server(), "tenant", "create", "three"), 0, "tenant/three created")
	})
	leader.Resume()
	c.Identical()
}
