package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/test/bench/nodes"
)

// failover measures how long writes are unavailable when the leader of three nodes is
// killed, transfers leadership, or is restarted with SIGTERM. For a kill, it times a
// command started on another node at that moment. For the others, it reports the
// longest gap between two responses to a continuous writer.
func (b *bench) failover(flags *flag.FlagSet) func() error {
	rounds := flags.Int("rounds", 30, "how often each is measured")
	steady := flags.Duration("steady", 0, "instead, load the cluster for so long and count elections")
	callers := flags.Int("callers", 64, "writers at once, and as many readers, of -steady")
	only := flags.String("only", "", "measure one of kill, transfer, restart alone")
	return func() error {
		if err := b.Found(3); err != nil {
			return err
		}
		if err := b.begin(); err != nil {
			return err
		}
		if *steady > 0 {
			return b.steady(*steady, *callers)
		}
		return b.lose(*rounds, *only)
	}
}

func (b *bench) lose(rounds int, only string) error {
	kinds := []struct {
		name, what string
		once       func() (time.Duration, error)
		took       []time.Duration
	}{
		{name: "kill", what: "kill -9 of the leader, to the end of a command", once: b.killLeader},
		{name: "transfer", what: "cluster transfer", once: func() (time.Duration, error) { return b.withoutLeader(transfer) }},
		{name: "restart", what: "SIGTERM of the leader", once: func() (time.Duration, error) { return b.withoutLeader(b.restartLeader) }},
	}
	for i := range rounds { // interleave the kinds, so that changes in machine load affect all equally
		for k := range kinds {
			kind := &kinds[k]
			if only != "" && only != kind.name {
				continue
			}
			d, err := kind.once()
			if err != nil {
				return fmt.Errorf("round %d, %s: %w", i+1, kind.what, err)
			}
			kind.took = append(kind.took, d)
		}
	}

	t := nodes.NewTable(0)
	t.Line("NOTHING IS CHANGED FOR", "ROUNDS", "MEDIAN", "WORST", "LEAST")
	for _, k := range kinds {
		if len(k.took) > 0 {
			t.Line(k.what, len(k.took), nodes.MS(nodes.Median(k.took)), nodes.MS(slices.Max(k.took)), nodes.MS(slices.Min(k.took)))
		}
	}
	return t.Print(os.Stdout)
}

func (b *bench) killLeader() (time.Duration, error) {
	leader, others, err := b.leader()
	if err != nil {
		return 0, err
	}
	calm() // vary the time of the kill within the heartbeat interval
	at := others[rand.IntN(len(others))]
	began := time.Now()
	if err := leader.Stop(syscall.SIGKILL); err != nil {
		return 0, err
	}
	_, err = nodes.Timed(exec.Command(b.Binary, "-s", at.Server(), "tenant", "update", nodes.Tenant(0),
		"--display-name", began.String(), "--timeout", nodes.Patience.String()))
	took := time.Since(began)
	if err != nil {
		return 0, err
	}
	return took, b.Start(leader)
}

func calm() { time.Sleep(time.Duration(rand.IntN(1000)) * time.Millisecond) }

func transfer(leader *nodes.Node) error {
	one := nodes.Client(leader)
	defer one.Close()
	t, err := one.Transfer(context.Background(), cluster.TransferRequest{})
	if err == nil && !t.Changed {
		err = errors.New("leadership did not change")
	}
	return err
}

func (b *bench) restartLeader(leader *nodes.Node) error {
	if err := leader.Stop(syscall.SIGTERM); err != nil {
		return err
	}
	calm()
	return b.Start(leader)
}

// withoutLeader calls do on the leader while a client writes through another node. It
// returns the client's longest wait for a response.
func (b *bench) withoutLeader(do func(leader *nodes.Node) error) (time.Duration, error) {
	leader, others, err := b.leader()
	if err != nil {
		return 0, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), nodes.Patience)
	defer cancel()
	client := nodes.Client(others[rand.IntN(len(others))])
	defer client.Close()
	write := func(_, i int) error {
		_, err := client.Write(ctx, b.update(i))
		return err
	}
	if err := write(0, 0); err != nil { // establish the connection
		return 0, err
	}

	l, err := during(new(atomic.Int64), func(next func() (int, bool)) (nodes.Load, error) { return nodes.Callers(1, next, write) }, func() error {
		calm()
		err := do(leader)
		calm()
		return err
	})
	return longestGap(l, func(_, _ time.Time) bool { return true }), err
}

// steady loads the cluster with writers and readers at every node, and fails if another leader was elected.
func (b *bench) steady(d time.Duration, callers int) error {
	ctx, cancel := context.WithTimeout(context.Background(), d+nodes.Patience)
	defer cancel()
	before, err := b.Status(ctx)
	if err != nil {
		return err
	}
	fmt.Printf("%d writers and %d readers for %s; node %s leads, term %d\n", callers, callers, d, before.Leader, before.Term)

	var number atomic.Int64
	end := time.Now().Add(d)
	load := func(call func(c *rpc.Client, i int) error) (nodes.Load, error) {
		var clients []*rpc.Client
		for i := range callers {
			c := nodes.Client(b.Nodes[i%len(b.Nodes)])
			defer c.Close()
			clients = append(clients, c)
		}
		next := func() (int, bool) { return int(number.Add(1)), time.Now().Before(end) }
		return nodes.Callers(callers, next, func(caller, i int) error { return call(clients[caller], i) })
	}
	var writes, reads nodes.Load
	var writing, reading error
	var busy sync.WaitGroup
	busy.Go(func() {
		writes, writing = load(func(c *rpc.Client, i int) error {
			_, err := c.Write(ctx, b.update(i))
			return err
		})
	})
	busy.Go(func() {
		reads, reading = load(func(c *rpc.Client, _ int) error {
			_, err := c.Get(ctx, cluster.GetRequest{Kind: "tenant", Name: nodes.Tenant(0)})
			return err
		})
	})
	busy.Wait()

	after, err := b.Status(ctx)
	if err != nil {
		return err
	}
	fmt.Printf("%d writes, %d reads, the longest call took %s; node %s leads, term %d\n",
		len(writes.Calls), len(reads.Calls), nodes.MS(max(writes.Quantile(1), reads.Quantile(1))), after.Leader, after.Term)
	if elections := after.Term - before.Term; elections > 0 {
		err = fmt.Errorf("%d terms began under load", elections)
	}
	return errors.Join(err, writing, reading)
}
