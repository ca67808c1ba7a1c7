//go:build integration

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
	"testing"
	"time"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/load"
)

// backgroundWriter sends writes through each node's socket in turn until it is
// stopped. All must succeed, which shows that Raft and forwarding still work
// during an attack.
type backgroundWriter struct {
	*load.Writers
	took []time.Duration // latencies; read them only after Stop
}

func (c *target) write(t *testing.T) *backgroundWriter {
	t.Helper()
	b := &backgroundWriter{Writers: load.NewWriters(t, load.NewLedger(0, nil))}
	var nodes roundRobin
	for _, n := range c.Nodes {
		nodes.clients = append(nodes.clients, rpc.NewClient(rpc.Options{Servers: []string{n.Server()}}))
	}
	b.Go(load.Writer{
		Name:   "a change beside it",
		Client: &nodes,
		Pace:   10 * time.Millisecond, // limits the growth of the request table, which would distort memory checks
		Wait:   live.Patience,
		Next: func(n int) *mutation.Request {
			return &mutation.Request{Op: mutation.OpTenantUpdate, Name: "globex", Patch: json.RawMessage(fmt.Sprintf(`{"display_name":"change %d"}`, n))}
		},
		Told: func(_ *mutation.Answer, took time.Duration) { b.took = append(b.took, took) },
	})
	return b
}

// roundRobin sends each write to the next node.
type roundRobin struct {
	clients []*rpc.Client
	asked   int
}

func (c *roundRobin) Write(ctx context.Context, req *mutation.Request) (*mutation.Answer, error) {
	c.asked++
	return c.clients[c.asked%len(c.clients)].Write(ctx, req)
}

func (c *roundRobin) Close() (err error) {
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

// usage is a node's resource usage.
type usage struct {
	rss  int // KiB
	peak int // highest rss since the node started
	open int // file descriptors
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

// sockets returns the number of sockets that a node has open.
func sockets(t *testing.T, n *live.Node) (count int) {
	t.Helper()
	open, err := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", n.PID()))
	if err != nil || len(open) == 0 {
		t.Fatalf("the open files of node %s: %d, %v", n.Name, len(open), err)
	}
	for _, name := range open {
		if target, err := os.Readlink(name); err == nil && strings.HasPrefix(target, "socket:") { // Readlink fails if it was closed meanwhile
			count++
		}
	}
	return count
}

// settles waits until a node's file descriptor count is back near its level
// before the attack.
func settles(t *testing.T, n *live.Node, before usage) {
	t.Helper()
	const spare = 12 // connections between nodes come and go
	poll.Until(t, live.Patience, fmt.Sprintf("node %s has at most %d files and connections open, as before", n.Name, before.open+spare), func() bool {
		return usageOf(t, n).open <= before.open+spare
	})
}

// wantBounded waits until a node's RSS is at most mib MiB above its earlier
// value. The Go runtime returns freed memory with a delay.
func wantBounded(t *testing.T, n *live.Node, before usage, mib int) {
	t.Helper()
	poll.Until(t, live.Patience, fmt.Sprintf("the memory of node %s has grown by at most %d MiB", n.Name, mib*slack), func() bool {
		return (usageOf(t, n).rss-before.rss)>>10 <= mib*slack
	})
}
