//go:build integration

package cluster

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	messages "github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/histories"
	"github.com/cpctl/cpctl/test/support/load"
)

// Every node is restarted with SIGTERM in turn, twice, under load. Clients
// retry internally, so no command fails, even with a single server. No write is
// lost or applied twice.
func TestRollingRestartFailsNoCommand(t *testing.T) {
	t.Parallel()
	c := found(t, 3)
	c.Must(c.Servers(0), "tenant", "create", "acme")
	c.Must(c.Servers(0), "key", "rotate", "-t", "acme", "--alg", "ES256")
	ada := c.login("admin", "ada")

	l := &rolling{cluster: c, writers: load.NewWriters(t, load.Open(t, c.Cluster)), quit: make(chan struct{}),
		longest: map[string]time.Duration{}, calls: map[string]int{}}
	for i, n := range c.Nodes {
		l.processes(fmt.Sprintf("process-one-%d", i), "a process with one socket", n.Server(), i == 0)
		l.processes(fmt.Sprintf("process-all-%d", i), "a process with all sockets", c.Servers(i), false)
		l.client(fmt.Sprintf("client-one-%d", i), "one socket", n.Server(), nil)
		l.client(fmt.Sprintf("client-all-%d", i), "all sockets", c.Servers(i), nil)
		l.client(fmt.Sprintf("client-tls-%d", i), "one address, over TLS", c.address(n), ada)
	}
	l.client("client-tls", "all addresses, over TLS", c.address(c.Nodes[2])+","+c.address(c.Nodes[0])+","+c.address(c.Nodes[1]), ada)

	rounds := 2
	if testing.Short() {
		rounds = 1
	}
	for range rounds {
		for _, n := range c.Nodes {
			was := c.Leader()
			began := time.Now()
			n.Stop()
			stopped := time.Now()
			n.Start()
			c.Await(n)
			c.awaitCaughtUp(n)
			t.Logf("%s, while %s led: stopped in %s, votes and has caught up %s later; %s leads", n.Name, was.Name,
				stopped.Sub(began).Round(time.Millisecond), time.Since(stopped).Round(time.Millisecond), c.Leader().Name)
		}
	}
	close(l.quit)
	l.busy.Wait()
	l.writers.Stop()

	for _, kind := range slices.Sorted(maps.Keys(l.calls)) {
		t.Logf("%-28s %5d calls, the longest took %s", kind, l.calls[kind], l.longest[kind].Round(time.Millisecond))
		if took := l.longest[kind]; took > longWait {
			t.Errorf("%s: a call took %s, at most %s is borne", kind, took.Round(time.Millisecond), longWait)
		}
	}
	l.writers.Check(t, c.Cluster)
}

// longWait is the default timeout of a command, and so the limit for any call.
// On an idle machine, a client with all servers waits about 100 ms, and a
// client with one server waits until that node is back.
const longWait = 30 * time.Second

// awaitCaughtUp waits until a node is a voter and has nearly caught up.
func (c *cluster) awaitCaughtUp(n *live.Node) {
	c.t.Helper()
	poll.Until(c.t, live.Patience, n.Name+" votes and has caught up", func() bool {
		for _, m := range c.StatusAt(n).Nodes {
			if m.Name == n.Name {
				return m.State == "alive" && m.Role != "non-voter" && m.Lag <= 64
			}
		}
		return false
	})
}

// rolling generates load during a rolling restart, and records latencies.
type rolling struct {
	*cluster
	writers *load.Writers
	quit    chan struct{} // closed to stop the readers
	busy    sync.WaitGroup

	mu      sync.Mutex
	longest map[string]time.Duration // by kind of client
	calls   map[string]int
}

// took records the latency of a call.
func (l *rolling) took(kind string, took time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.calls[kind]++
	l.longest[kind] = max(l.longest[kind], took)
}

// change returns the nth write to a document. Write 0 creates it.
func change(name string, n int) *mutation.Request {
	members := histories.Labels(fmt.Sprintf("change-%d", n))
	if n > 0 {
		return &mutation.Request{Op: mutation.OpClientUpdate, Tenant: "acme", Name: name, Patch: load.Patch(members)}
	}
	members["token_endpoint_auth_method"], members["redirect_uris"] = "none", []string{"https://app.example/cb"}
	return &mutation.Request{Op: mutation.OpClientCreate, Tenant: "acme", Name: name, Patch: load.Patch(members)}
}

// client starts a writer and a reader that share one RPC client.
func (l *rolling) client(name, kind, servers string, own *pki.Credentials) {
	cp := rpc.NewClient(rpc.Options{Servers: strings.Split(servers, ","), Credentials: own})
	l.writers.Go(load.Writer{Name: name, Client: cp, Wait: live.Patience,
		Next: func(n int) *mutation.Request { return change(name, n) },
		Told: func(_ *mutation.Answer, took time.Duration) { l.took(kind+", writes", took) }})
	l.busy.Go(func() {
		for {
			select {
			case <-l.quit:
				return
			default:
			}
			began := time.Now()
			ctx, cancel := context.WithTimeout(context.Background(), live.Patience)
			_, err := cp.Get(ctx, messages.GetRequest{Kind: "tenant", Name: "acme"})
			cancel()
			l.took(kind+", reads", time.Since(began))
			if err != nil {
				l.t.Errorf("%s: a read after %s: %v", kind, time.Since(began), err)
				return
			}
		}
	})
}

// processes starts a writer that uses cpctl processes, and runs a read-only
// command after each write.
func (l *rolling) processes(name, kind, servers string, dryRuns bool) {
	archive := filepath.Join(l.Dir, name+".tgz")
	commands := [][]string{
		{"client", "list", "-t", "acme"},
		{"key", "jwks", "-t", "acme"},
		{"cluster", "status"},
		{"cluster", "health", "--wait"},
		{"snapshot", "save", archive},
		{"cert", "list"},
		{"cluster", "members"},
		{"audit", "--since", "1m"},
	}
	if dryRuns { // only one writer, because concurrent restores are rejected
		commands = append(commands, []string{"restore", archive, "--dry-run"})
	}

	cli := load.Command{Home: l.Dir, Servers: servers}
	l.writers.Go(load.Writer{Name: name, Client: cli, Wait: live.Patience,
		Told: func(_ *mutation.Answer, took time.Duration) { l.took(kind, took) },
		Next: func(n int) *mutation.Request {
			if n == 0 {
				return change(name, n)
			}
			ctx, cancel := context.WithTimeout(context.Background(), live.Patience)
			defer cancel()
			began := time.Now()
			_, err := cli.Run(ctx, nil, commands[(n-1)%len(commands)]...)
			l.took(kind, time.Since(began))
			if err != nil {
				l.t.Errorf("%s: after %s: %v", kind, time.Since(began), err)
				return nil
			}
			return change(name, n)
		}})
}
