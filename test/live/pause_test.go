//go:build integration

package live

import (
	"slices"
	"testing"
	"time"
)

// A paused node does not respond until it is resumed. It counts as running, can
// be killed, and is cleaned up with the test.
func TestPausedNodeDoesNotRespond(t *testing.T) {
	t.Parallel()
	c := Found(t, 1)
	n := c.Nodes[0]
	n.Pause()
	if r := c.Cpctl(n.Server(), nil, "tenant", "list", "--timeout", "300ms"); r.Exit != 10 || slices.Contains(r.Args, Patience.String()) {
		t.Errorf("%q exits %d at a paused node\n%s", r.Args, r.Exit, r.Stderr)
	}
	if !n.Running() || !n.Paused() {
		t.Error("it does not count as running and paused")
	}
	n.Resume()
	c.Must(n.Server(), "tenant", "list")
	n.Pause()
	n.Kill()
	if n.Running() || n.Paused() {
		t.Error("it was killed and counts as running")
	}
	n.Start()
	c.Await(n)
	n.Pause() // the node stays paused until the test ends
}

// Node.Clock shifts the timestamps that the node writes.
func TestNodeUsesClockOffset(t *testing.T) {
	t.Parallel()
	c := New(t)
	n := c.Add()
	n.Clock = time.Hour
	c.Found()
	c.Must(n.Server(), "tenant", "create", "acme")
	got := Decode[struct {
		CreatedAt time.Time `json:"created_at"`
	}](t, c.Must(n.Server(), "tenant", "get", "acme", "-o", "json"))
	if off := time.Until(got.CreatedAt); off < 55*time.Minute || off > time.Hour {
		t.Errorf("the clock is off by %s, not by an hour", off)
	}
}
