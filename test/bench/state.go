package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/cpctl/cpctl/test/bench/nodes"
)

// parts are the measurements of the state command, in the order of the table.
var parts = append(slices.Clip(usual), "updates")

// usual are the measurements that run by default. The omitted one takes an hour.
var usual = []string{"bulk", "read", "grow", "snapshot", "memory", "crowd"}

const (
	seeds        = 1000 // clients in a small state
	fewest       = 2 * seeds
	pairs        = 5 // rounds per comparison
	patience     = time.Hour
	collectAtEnd = 130 * time.Second // Go forces a garbage collection every two minutes
)

// state measures the cost of many OAuth clients: creating and updating them, and holding them in memory. Absolute
// times depend on the machine, so each goal is a ratio to a baseline from the same
// run, interleaved where possible.
func (b *bench) state(flags *flag.FlagSet) func() error {
	flags.IntVar(&b.clients, "clients", 100_000, "how many OAuth clients there will be, at least 2000")
	flags.DurationVar(&b.quiet, "quiet", collectAtEnd, "how long nodes have nothing to do before their memory is read")
	only := flags.String("only", strings.Join(usual, ","), "what is measured, of "+strings.Join(parts, ","))
	flags.DurationVar(&b.updating, "for", time.Hour, "how long clients are updated, once the table of requests is full")
	return func() error {
		if err := b.read(*only); err != nil {
			return err
		}
		return b.measureState()
	}
}

// bench is the state of one benchmark run.
type bench struct {
	*nodes.Cluster
	clients  int // target number of clients
	made     int // number of clients created so far
	quiet    time.Duration
	updating time.Duration
	only     []string
	results  results
}

func (b *bench) read(only string) error {
	if b.clients < fewest {
		return fmt.Errorf("-clients: %d are too few, at least %d", b.clients, fewest)
	}
	b.only = strings.Split(only, ",")
	for _, part := range b.only {
		if !slices.Contains(parts, part) {
			return fmt.Errorf("-only: %q is none of %s", part, strings.Join(parts, ", "))
		}
	}
	return nil
}

func (b *bench) measureState() error {
	b.Args = append(b.Args, "--log-level", "debug") // raftSnapshots parses the debug messages
	if b.wants("snapshot") {
		b.Args = append(b.Args, "--snapshot-interval", "30s") // by default, a node rarely takes snapshots under load
	}
	if err := b.Found(3); err != nil {
		return err
	}
	before, err := b.term()
	if err != nil {
		return err
	}
	if err := b.measure(); err != nil {
		return err
	}
	after, err := b.term()
	if err != nil {
		return err
	}
	if err := b.results.print(os.Stdout); err != nil {
		return err
	}
	fmt.Printf("%d clients, %d elections that nothing called for\n", b.made, after-before)
	return nil
}

// term returns the current Raft term. No node is stopped, so it changes only
// if the machine is overloaded.
func (b *bench) term() (uint64, error) {
	ctx, cancel := context.WithTimeout(context.Background(), nodes.Patience)
	defer cancel()
	st, err := b.Status(ctx)
	if err != nil {
		return 0, err
	}
	return st.Term, nil
}

// measure runs the steps, starting from an empty state. The snapshot steps come after
// the memory step, because their writes leave deduplication records that would count
// as state.
func (b *bench) measure() error {
	var m footprint
	for _, step := range []struct {
		part string // a step with an empty part always runs
		what string
		do   func() error
	}{
		{"memory", "an empty node", func() error { return m.empty(b) }},
		{"", "the first clients", b.begin},
		{"", "all clients", b.bulk},
		{"memory", "a full node", func() error { return m.full(b) }},
		{"read", "reads beside snapshots", b.reads},
		{"grow", "writes in a small and in a large state", b.grow},
		{"snapshot", "writes beside snapshots", b.snapshots},
		{"crowd", "writes beside many others", b.crowd},
		{"updates", "memory beside updates", b.updates},
	} {
		if step.part != "" && !b.wants(step.part) {
			continue
		}
		fmt.Fprintf(os.Stderr, "%s %s\n", time.Now().Format(time.TimeOnly), step.what)
		if err := step.do(); err != nil {
			return fmt.Errorf("%s: %w", step.what, err)
		}
	}
	return nil
}

func (b *bench) wants(part string) bool { return slices.Contains(b.only, part) }
