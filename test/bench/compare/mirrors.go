package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/cpctl/cpctl/test/bench/nodes"
)

const (
	// mirrorsTimeout is the time after which the measurements of mirrors fail.
	mirrorsTimeout = 15 * time.Minute

	// maxStreamPairs limits the pairs of turns, because each turn opens all connections again.
	maxStreamPairs = 5

	// changeGap is the pause after the last receiver has a change, so that changes do not overlap.
	changeGap = 50 * time.Millisecond

	// reconnectRounds is how often each kind of reconnect is repeated.
	reconnectRounds = 2

	// rateCallers is the number of writers whose rate is measured.
	rateCallers = 64

	// rateRest is the pause before each turn of those writers. It includes the time for connecting
	// the mirrors, so that turns with and without them start equally long after the previous writes.
	rateRest = 3 * time.Second
)

// mirrors measures simulated mirrors and real ones, on clusters of their own.
func (p plan) mirrors(r *report, base string) error {
	binary, err := p.etcdBinary(base)
	if err != nil {
		return err
	}
	ours, err := foundCpctl(filepath.Join(base, "mc"), p.files, "cpctl")
	if err != nil {
		return fmt.Errorf("cpctl: %w", err)
	}
	defer ours.end()
	theirs, err := foundEtcd(filepath.Join(base, "me"), binary, ours.stored, nil)
	if err != nil {
		return fmt.Errorf("etcd: %w", err)
	}
	defer theirs.end()
	if err := head(base, ours, theirs.version); err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(context.Background(), mirrorsTimeout)
	defer cancel()
	defer r.w.Flush() // keeps the earlier results if a measurement fails
	fmt.Fprintln(r.w, "mirrors\tresult\treference\t\tratio\tgoal\t")
	if err := alone(ours, theirs); err != nil {
		return err
	}
	if p.processes > 0 { // first, because a node is not idle for a while after many writes
		if err := p.mirrorProcesses(ctx, r, ours); err != nil {
			return fmt.Errorf("mirror processes: %w", err)
		}
	}
	if p.streams > 0 {
		return p.mirrorStreams(ctx, r, ours, theirs)
	}
	return nil
}

// mirrorRow adds a row that compares a result with a reference.
func (r *report) mirrorRow(what, result, reference, referenceName string, ratio float64) {
	fmt.Fprintf(r.w, "%s\t%s\t%s\t%s\t", what, result, reference, referenceName)
	r.ratio(subject{"mirrors", 0, what}, ratio)
	fmt.Fprintln(r.w)
}

// mirrorStreams runs the measurements with simulated mirrors.
func (p plan) mirrorStreams(ctx context.Context, r *report, ours *cpctl, theirs *etcd) error {
	f, err := newFleet(ctx, ours, nodes.Tenant(0), p.streams)
	if err != nil {
		return err
	}
	if err := p.fanOut(ctx, r, f, ours, theirs); err != nil {
		return fmt.Errorf("changes: %w", err)
	}
	if err := alone(ours, theirs); err != nil {
		return err
	}
	if err := reconnects(ctx, r, f, ours); err != nil {
		return fmt.Errorf("reconnects: %w", err)
	}
	if err := p.writeRate(ctx, r, ours); err != nil {
		return fmt.Errorf("write rate: %w", err)
	}
	return nil
}

// delivery is the result of one turn of changes.
type delivery struct {
	cpu  time.Duration // of all servers, per change
	last time.Duration // median time until the last receiver
}

// fanOut sends the same changes to mirror streams and to etcd watchers, in turns.
func (p plan) fanOut(ctx context.Context, r *report, f *fleet, ours *cpctl, theirs *etcd) error {
	watch := func(ctx context.Context) (*receivers, error) { return theirs.watch(ctx, f.tenant, p.streams) }
	var us, them []delivery
	for pair := range min(p.pairs, maxStreamPairs) {
		first := 1 + pair*p.changes // document 0 exists
		a, err := p.deliverChanges(ctx, ours, theirs, f.subscribe, first)
		if err != nil {
			return fmt.Errorf("cpctl: %w", err)
		}
		b, err := p.deliverChanges(ctx, theirs, ours, watch, first)
		if err != nil {
			return fmt.Errorf("etcd: %w", err)
		}
		us, them = append(us, a), append(them, b)
		fmt.Fprintf(os.Stderr, "%d receivers: CPU %s and %s, last receiver %s and %s\n", p.streams, nodes.MS(a.cpu), nodes.MS(b.cpu), nodes.MS(a.last), nodes.MS(b.last))
	}

	cpu := func(d delivery) float64 { return float64(d.cpu) }
	last := func(d delivery) float64 { return float64(d.last) }
	r.mirrorRow(changeCPU, ms(median(us, cpu)), ms(median(them, cpu)), "etcd", ratio(us, them, cpu))
	r.mirrorRow(lastReceiver, ms(median(us, last)), ms(median(them, last)), "etcd", ratio(us, them, last))
	return nil
}

// deliverChanges runs one turn of s while other is stopped. It creates clients of the first tenant,
// starting with that tenant's client number first.
func (p plan) deliverChanges(ctx context.Context, s, other system, subscribe func(context.Context) (*receivers, error), first int) (d delivery, err error) {
	if err := alone(s, other); err != nil {
		return d, err
	}
	time.Sleep(settled) // nodes that were stopped may hold an election
	all, err := subscribe(ctx)
	if err != nil {
		return d, err
	}
	defer func() { err = errors.Join(err, all.close()) }()

	writers, err := s.callers(ctx, 1, "write")
	if err != nil {
		return d, err
	}
	writer := writers[0]
	defer writer.close()
	if err := writer.read(ctx, 0); err != nil { // opens the connection
		return d, err
	}
	time.Sleep(settled)

	before, err := nodes.CPU(s.servers()...)
	if err != nil {
		return d, err
	}
	var times []time.Duration
	for n := range p.changes {
		took, err := all.deliver(ctx, writer, (first+n)*nodes.Tenants)
		if err != nil {
			return d, err
		}
		times = append(times, took)
		time.Sleep(changeGap)
	}
	after, err := nodes.CPU(s.servers()...)
	return delivery{cpu: (after - before) / time.Duration(p.changes), last: nodes.Median(times)}, err
}

// reconnects connects all mirrors at the same moment, without the jitter of real mirrors, and counts
// the elections.
func reconnects(ctx context.Context, r *report, f *fleet, c *cpctl) error {
	time.Sleep(settled)
	_, leader, err := c.addresses(ctx)
	if err != nil {
		return err
	}
	before, err := c.Status(ctx)
	if err != nil {
		return err
	}

	for _, kind := range []struct {
		name      string
		addresses []string
		restarted bool
	}{
		{"reconnect to all members", f.members, false},
		{"restart, all at the leader", []string{leader}, true},
	} {
		var slowest time.Duration
		var retries int
		for range reconnectRounds {
			if kind.restarted {
				f.forgetCertificates()
			}
			start := time.Now()
			all, failed, err := f.connect(ctx, kind.addresses, len(f.mirrors))
			if err != nil {
				return err
			}
			slowest, retries = max(slowest, time.Since(start)), retries+failed
			time.Sleep(settled)
			if err := all.close(); err != nil {
				return err
			}
		}
		fmt.Fprintf(r.w, "%s\t%s\t\t%d retries\t\t\t\n", kind.name, nodes.MS(slowest), retries)
	}

	if err := c.Whole(ctx); err != nil {
		return err
	}
	after, err := c.Status(ctx)
	if err != nil {
		return err
	}
	terms := after.Term - before.Term
	fmt.Fprintf(r.w, "%s\t%d\t\t\t\t%s\t\n", elections, terms, r.judge(subject{"mirrors", 0, elections}, float64(terms)))
	return nil
}

// writeRate measures writes with and without mirrors of a tenant that does not change, in turns.
func (p plan) writeRate(ctx context.Context, r *report, c *cpctl) error {
	const tenant = "unchanged"
	if _, err := c.cli(c.Nodes[0], "tenant", "create", tenant); err != nil {
		return err
	}
	f, err := newFleet(ctx, c, tenant, p.streams)
	if err != nil {
		return err
	}

	s := &side{c, (1 + maxStreamPairs*p.changes) * nodes.Tenants} // after the documents of fanOut
	measure := func(connected bool) (t turn, err error) {
		rested := time.After(rateRest)
		if connected {
			var all *receivers
			if all, err = f.subscribe(ctx); err != nil {
				return t, err
			}
			defer func() { err = errors.Join(err, all.close()) }()
		}
		<-rested
		return s.run("write", rateCallers, p.longTurn())
	}

	var with, without []turn
	for range min(p.pairs, maxStreamPairs) {
		b, err := measure(false)
		if err != nil {
			return err
		}
		a, err := measure(true)
		if err != nil {
			return err
		}
		with, without = append(with, a), append(without, b)
		fmt.Fprintf(os.Stderr, "writes per second: %.0f with idle mirrors, %.0f without\n", a.rate, b.rate)
	}
	r.mirrorRow(idleWriteRate, fmt.Sprintf("%.0f", median(with, rate)), fmt.Sprintf("%.0f", median(without, rate)), "no mirrors", ratio(with, without, rate))
	return nil
}
