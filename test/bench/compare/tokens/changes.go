package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cpctl/cpctl/test/bench/nodes"
)

const (
	// requestRate is the number of requests per second whose latency is measured.
	requestRate = 1000
	// latencySeconds is the length of a turn in which latency is measured.
	latencySeconds = 2
)

// measureChanges prints the latency of the other tenants' token requests, with and without changes to the first
// tenant. The limit reads no files, so its row shows what it costs to share the machine with the publisher.
func (b *bench) measureChanges() error {
	t, err := b.crowded()
	if err != nil {
		return err
	}
	table := nodes.NewTable(0)
	table.Line("server", "new clients per second", "p50", "p99", "longest", "p99 ÷ p99 without changes", "peak MiB")
	for _, row := range []struct {
		name  string
		start func(*subject) error
	}{{nameProvider, b.providerServer(b.redisFlags...)}, {nameLimit, b.goServer("limit")}} {
		s := &subject{name: row.name, tenant: t}
		if err := row.start(s); err != nil {
			return err
		}
		var sent atomic.Int64
		send := func() error {
			other := slugOf(1 + int(sent.Add(1))%(*tenants-1))
			_, err := s.post(strings.Replace(s.tokenURL, t.slug, other, 1))
			return err
		}
		if err := repeat(send, func() bool { return sent.Load() < 2*int64(*tenants) }); err != nil { // fills the caches
			return err
		}
		if err := waitUntilIdle(s.process); err != nil {
			return err
		}
		if err := sendSteadily(send, &nodes.Load{}); err != nil { // opens the connections, which would inflate the first turn
			return err
		}

		var quiet, busy nodes.Load
		for range *turns {
			runtime.GC()
			if err := sendSteadily(send, &quiet); err != nil {
				return err
			}
			changed, start := make(chan error, 1), time.Now()
			go func() { changed <- t.changeSteadily() }()
			if err := errors.Join(sendSteadily(send, &busy), <-changed); err != nil {
				return err
			}
			busy.Lasted += time.Since(start) // more than the turn if the publisher falls behind
		}

		memory, err := s.process.Memory()
		if err != nil {
			return err
		}
		micro := func(l nodes.Load, q float64) time.Duration { return l.Quantile(q).Round(time.Microsecond) }
		rate := float64(*turns*latencySeconds**applied) / busy.Lasted.Seconds()
		ratio := float64(busy.Quantile(0.99)) / float64(quiet.Quantile(0.99))
		table.Line(s.name, 0, micro(quiet, 0.5), micro(quiet, 0.99), micro(quiet, 1), "", "")
		table.Line(s.name, int(rate), micro(busy, 0.5), micro(busy, 0.99), micro(busy, 1), fmt.Sprintf("%.2f", ratio), memory.Most>>20)
	}
	return table.Print(os.Stdout)
}

// waitUntilIdle waits for the end of the checks that the provider runs on all tenants after its start.
func waitUntilIdle(p *nodes.Process) error {
	for previous := time.Duration(0); ; time.Sleep(500 * time.Millisecond) {
		used, err := p.CPU()
		if err != nil || used-previous < 10*time.Millisecond {
			return err
		}
		previous = used
	}
}

// sendSteadily runs one turn and adds its calls to l. A request does not wait for earlier ones, because a fixed
// number of callers would send too few requests during a stall for it to show in the p99.
func sendSteadily(send func() error, l *nodes.Load) error {
	// This process holds the publisher's large state, so its own garbage collection would count as the server's latency.
	defer debug.SetGCPercent(debug.SetGCPercent(-1))

	calls := make([]nodes.Call, latencySeconds*requestRate)
	errs := make([]error, len(calls))
	var wg sync.WaitGroup
	start := time.Now()
	for i := range calls {
		time.Sleep(time.Until(start.Add(time.Duration(i) * time.Second / requestRate)))
		calls[i].Began = time.Now()
		wg.Go(func() {
			errs[i] = send()
			calls[i].Took = time.Since(calls[i].Began)
		})
	}
	wg.Wait()
	l.Calls = append(l.Calls, calls...)
	return cmp.Or(errs...)
}

// changeSteadily adds clients at the start of each second of a turn.
func (t *tenant) changeSteadily() error {
	start := time.Now()
	for i := range latencySeconds {
		time.Sleep(time.Until(start.Add(time.Duration(i) * time.Second)))
		if err := t.addClients(*applied); err != nil {
			return err
		}
	}
	return nil
}
