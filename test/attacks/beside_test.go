package attacks

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/load"
	"github.com/cpctl/cpctl/test/poll"
)

// beside makes changes through the socket of every node in turn, one at a time, until it
// is stopped. Each has to be acknowledged: that is what the cluster's traffic of its own,
// raft and forwarded calls, is for.
type beside struct {
	*load.Writers
	took []time.Duration // each change, once the writer has stopped
}

func (c *city) write(t *testing.T) *beside {
	t.Helper()
	b := &beside{Writers: load.NewWriters(t, load.NewLedger(0, nil))}
	var nodes inTurn
	for _, n := range c.Nodes {
		nodes.clients = append(nodes.clients, rpc.NewClient(rpc.Options{Servers: []string{n.Server()}}))
	}
	b.Go(load.Writer{
		Name:   "a change beside it",
		Client: &nodes,
		Pace:   10 * time.Millisecond, // the cluster remembers every request, and the memory that an attack takes is measured
		Wait:   live.Patience,
		Next: func(n int) *mutation.Request {
			return &mutation.Request{Op: mutation.OpTenantUpdate, Name: "globex", Patch: json.RawMessage(fmt.Sprintf(`{"display_name":"change %d"}`, n))}
		},
		Told: func(_ *mutation.Answer, took time.Duration) { b.took = append(b.took, took) },
	})
	return b
}

// inTurn asks every node in turn.
type inTurn struct {
	clients []*rpc.Client
	asked   int
}

func (c *inTurn) Write(ctx context.Context, req *mutation.Request) (*mutation.Answer, error) {
	c.asked++
	return c.clients[c.asked%len(c.clients)].Write(ctx, req)
}

func (c *inTurn) Close() (err error) {
	for _, client := range c.clients {
		err = errors.Join(err, client.Close())
	}
	return err
}

func percentile(took []time.Duration, p float64) time.Duration {
	if len(took) == 0 {
		return 0
	}
	sorted := slices.Sorted(slices.Values(took))
	return sorted[min(int(p*float64(len(sorted))), len(sorted)-1)]
}

// usage is what a node takes of the machine.
type usage struct {
	rss  int // KiB
	peak int // of rss, since the node has started
	open int // files and connections
}

func usageOf(t *testing.T, n *live.Node) (l usage) {
	t.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.PID()))
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(status)) {
		fmt.Sscanf(line, "VmRSS: %d kB", &l.rss)
		fmt.Sscanf(line, "VmHWM: %d kB", &l.peak)
	}
	open, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", n.PID()))
	if err != nil {
		t.Fatal(err)
	}
	l.open = len(open)
	if l.rss == 0 {
		t.Fatal("the kernel does not say how much memory the node takes")
	}
	return l
}

// sockets counts those that a node has open.
func sockets(t *testing.T, n *live.Node) (count int) {
	t.Helper()
	open, err := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", n.PID()))
	if err != nil || len(open) == 0 {
		t.Fatalf("the open files of node %s: %d, %v", n.Name, len(open), err)
	}
	for _, name := range open {
		if target, err := os.Readlink(name); err == nil && strings.HasPrefix(target, "socket:") { // closed since, if it cannot be read
			count++
		}
	}
	return count
}

// settles waits until a node has let go of what an attack has made it open.
func settles(t *testing.T, n *live.Node, before usage) {
	t.Helper()
	const spare = 12 // connections between nodes come and go
	poll.Until(t, live.Patience, fmt.Sprintf("node %s has at most %d files and connections open, as before", n.Name, before.open+spare), func() bool {
		return usageOf(t, n).open <= before.open+spare
	})
}

// wantBounded waits until the memory of a node has grown by no more than so much. What the
// garbage collector has freed goes back to the system a little later.
func wantBounded(t *testing.T, n *live.Node, before usage, mib int) {
	t.Helper()
	poll.Until(t, live.Patience, fmt.Sprintf("the memory of node %s has grown by at most %d MiB", n.Name, mib*slack), func() bool {
		return (usageOf(t, n).rss-before.rss)>>10 <= mib*slack
	})
}

// nothingLeft ends the only node of a cluster with a list of what it was doing:
// nobody is served any more, and nobody is waited for.
func (c *city) nothingLeft(t *testing.T, b *beside) {
	t.Helper()
	b.Stop()
	for _, client := range c.clients {
		client.Close()
	}
	n := c.Nodes[0]
	// A connection whose next call waits for its turn notices a few seconds later that its
	// peer is gone.
	const listeners = 3 // the port, the control socket and the socket for reports of use
	poll.Until(t, live.Patience, "the node has no sockets but its listeners", func() bool { return sockets(t, n) == listeners })
	if err := syscall.Kill(n.PID(), syscall.SIGQUIT); err != nil {
		t.Fatal(err)
	}
	n.Ends(2)
	log, err := os.ReadFile(n.Log)
	if err != nil {
		t.Fatal(err)
	}
	all := strings.Split(string(log), "\ngoroutine ")
	if len(all) < 10 {
		t.Fatalf("the node was doing %d things, which is too few to be true", len(all))
	}
	left := 0
	for _, stack := range all {
		for _, work := range []string{"(*Mux).shake", "(*Server).servePeer", "(*Server).serveNewcomer", "rpc.(*service).call", "(*Server).turnAway"} {
			if strings.Contains(stack, work) {
				if left++; left <= 3 {
					t.Errorf("an attacker is still served: goroutine %.1500s", stack)
				}
				break
			}
		}
	}
	if left > 0 || len(all) > 200 {
		t.Errorf("%d goroutines serve attackers, of %d", left, len(all))
	}
}
