//go:build integration

package cluster

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/test/live"
)

// A resumed leader does not know that it was paused. It must not serve stale
// reads, or acknowledge writes that were not replicated.
func TestPausedLeaderResumesWithoutStaleReads(t *testing.T) {
	t.Parallel()
	c := live.FoundApart(t, 3, quickElections...)
	r := startRegister(t, c, "acme")
	pauses := []time.Duration{100 * time.Millisecond, time.Second, 5 * time.Second}
	if testing.Short() {
		pauses = pauses[:2]
	}
	for _, pause := range pauses {
		t.Run(pause.String(), func(t *testing.T) {
			c := c.As(t)
			r.awaitWrite(t)
			paused := c.Leader()
			paused.Pause()
			over, nearly := time.After(pause), time.After(pause-pause/10)
			if pause > 3*time.Second { // long enough to elect a new leader
				r.wantWrite(t, "while the leader was paused")
			}
			<-nearly
			answered := startReads(r, paused)
			<-over // the reads are now queued in the paused node's sockets
			paused.Resume()
			answered()
			r.wantRead(t, paused, "after a pause of "+pause.String())
			r.wantWrite(t, "afterwards")
		})
	}
	r.end()
	c.Identical()
}

// startReads sends concurrent linearizable reads to a paused node. It returns a
// function that waits for the responses.
func startReads(r *register, n *live.Node) (answered func()) {
	var asked sync.WaitGroup
	for range 16 {
		c := rpc.NewClient(rpc.Options{Servers: []string{n.Server()}})
		sent := make(chan struct{})
		asked.Go(func() {
			defer c.Close()
			close(sent)
			r.readOnce(context.Background(), c, n, soon)
		})
		<-sent
	}
	return asked.Wait
}
