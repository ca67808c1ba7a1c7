package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/test/bench/nodes"
)

const (
	longRestore = 128 << 20             // a restore of this many bytes always triggers log compaction
	callEvery   = 20 * time.Millisecond // leaves most of the CPU to the restore
)

var cut = regexp.MustCompile("compacted the log")

// restore measures a restore into a running cluster: its duration, memory and disk
// use, the latency of a concurrent writer and reader, and the number of elections. The
// documents are about 2 KiB each, like clients with many redirect URIs.
func (b *bench) restore(flags *flag.FlagSet) func() error {
	size := flags.Int64("mib", 64, "MiB of documents that the restore changes")
	timeout := flags.Duration("timeout", 500*time.Millisecond, "of heartbeats and elections; a machine with much other work needs more")
	return func() error {
		b.Args = []string{"--heartbeat-timeout", timeout.String(), "--election-timeout", timeout.String()}
		if err := b.Found(3); err != nil {
			return err
		}
		return b.restoreUnderLoad(*size << 20)
	}
}

func (b *bench) restoreUnderLoad(size int64) error {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	archive := filepath.Join(b.Base, "large.tgz")
	docs, err := b.archive(archive, size)
	if err != nil {
		return err
	}
	packed, err := os.Stat(archive)
	if err != nil {
		return err
	}
	fmt.Printf("an archive of %d documents, %d MiB, packed %d MiB\n", docs, size>>20, packed.Size()>>20)
	before, err := b.Status(ctx)
	if err != nil {
		return err
	}

	// 1. Restore through the first node, while writing to the second and reading from
	// the third.
	t := nodes.NewTable(0)
	row := func(what string, format string, args ...any) { t.Line(what, fmt.Sprintf(format, args...)) }
	var over atomic.Bool
	var busy sync.WaitGroup
	var write, read calls
	busy.Go(func() {
		write = paced(b.Nodes[1], &over, func(c *rpc.Client, i int) error {
			patch := json.RawMessage(fmt.Sprintf(`{"labels":{"turn":"%d"}}`, i))
			_, err := c.Write(ctx, &mutation.Request{Op: mutation.OpTenantUpdate, Name: "busy", Patch: patch})
			return err
		})
	})
	busy.Go(func() {
		read = paced(b.Nodes[2], &over, func(c *rpc.Client, _ int) error {
			_, err := c.Get(ctx, cluster.GetRequest{Kind: "tenant", Name: "busy"})
			return err
		})
	})
	began := time.Now()
	since := func() time.Duration { return time.Since(began).Round(time.Millisecond) }
	sum, err := b.send(ctx, archive)
	if err == nil {
		row("until the answer", "%s", since())
		err = b.Until(ctx, "files that show the archive", published)
		row("until every node's files show it", "%s", since())
	}
	over.Store(true)
	busy.Wait()
	if err != nil {
		return err
	}

	// 2. Report the cost.
	after, err := b.Status(ctx)
	if err != nil {
		return err
	}
	row("longest a writer waited", "%s of %d writes, %d failed", nodes.MS(write.Quantile(1)), len(write.Calls), write.failed)
	row("longest a reader waited", "%s of %d reads, %d failed", nodes.MS(read.Quantile(1)), len(read.Calls), read.failed)
	row("elections", "%d", after.Term-before.Term)
	row("documents", "%d", sum.ChangedTotal)
	if size >= longRestore {
		for _, n := range b.Nodes {
			if _, err := b.logged(n, 0, cut); err != nil {
				return err
			}
		}
		row("until every log was cut", "%s", since())
	}
	for _, n := range b.Nodes {
		m, err := n.Memory()
		if err != nil {
			return err
		}
		role := "follower"
		if n.Name == before.Leader {
			role = "leader"
		}
		row(n.Name+" ("+role+")", "most memory %d MiB (now %d), raft.db %d MiB, snapshots %d MiB, data %d MiB",
			m.Most>>20, m.Now>>20, n.Size("raft/raft.db")>>20, n.Size("raft/snapshots")>>20, n.Size("data")>>20)
	}
	return t.Print(os.Stdout)
}

// calls holds one caller's calls and the number that failed.
type calls struct {
	nodes.Load
	failed int
}

// paced calls a node every 20 ms until over is set.
func paced(n *nodes.Node, over *atomic.Bool, call func(c *rpc.Client, i int) error) (all calls) {
	client := nodes.Client(n)
	defer client.Close()
	i := 0
	next := func() (int, bool) {
		time.Sleep(callEvery)
		i++
		return i, !over.Load()
	}
	all.Load, _ = nodes.Callers(1, next, func(_, i int) error {
		if call(client, i) != nil {
			all.failed++
		}
		return nil
	})
	return all
}

// send restores the archive through the first node, which need not be the leader.
func (b *bench) send(ctx context.Context, archive string) (*cluster.RestoreAnswer, error) {
	f, err := os.Open(archive)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	client := nodes.Client(b.Nodes[0])
	defer client.Close()
	return client.Restore(ctx, f, cluster.RestoreRequest{})
}

// published reports whether every node is alive and has published all but the latest
// few writes.
func published(st *cluster.Status) bool {
	for _, n := range st.Nodes {
		if n.PublishedIndex+50 < st.CommitIndex || n.State != "alive" {
			return false
		}
	}
	return true
}

// logged waits until text matches the node's log past the offset after, and returns
// that part of the log.
func (b *bench) logged(n *nodes.Node, after int, text *regexp.Regexp) (string, error) {
	for late := time.After(nodes.Patience); ; {
		log, err := os.ReadFile(filepath.Join(b.Logs, n.Name+".log"))
		if err != nil {
			return "", err
		}
		if rest := log[after:]; text.Match(rest) {
			return string(rest), nil
		}
		select {
		case <-late:
			return "", fmt.Errorf("the log of %s does not say %s", n.Name, text)
		case <-time.After(20 * time.Millisecond):
		}
	}
}
