package main

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/cpctl/cpctl/test/bench/nodes"
)

const (
	crowded     = 30_000 // clients in one tenant
	crowdFiles  = 2      // an apply accepts at most 20,000 documents
	crowdRounds = 3
)

// crowd measures write throughput while many clients of another tenant are applied and
// deleted.
func (b *bench) crowd() error {
	leader, _, err := b.leader()
	if err != nil {
		return err
	}
	of := func(int) string { return "crowd" }
	var apply []string
	for i := range crowdFiles {
		path := filepath.Join(b.Base, fmt.Sprintf("crowd-%d.jsonl", i))
		if err := writeManifests(path, of, i*crowded/crowdFiles, crowded/crowdFiles); err != nil {
			return err
		}
		apply = append(apply, path)
	}

	var applies, deletes []span
	run := func(to *[]span, args ...string) error {
		from := time.Now()
		_, err := nodes.Timed(exec.Command(b.Binary, append([]string{"-s", leader.Server(), "--timeout", "10m"}, args...)...))
		*to = append(*to, span{from, time.Now()})
		return err
	}
	l, err := b.while(64, new(atomic.Int64), func() error {
		for range crowdRounds {
			time.Sleep(alone)
			if err := run(new([]span), "tenant", "create", "crowd", "--set", fmt.Sprintf("quotas.max_clients=%d", crowded)); err != nil {
				return err
			}
			for _, path := range apply { // the previous round has deleted the tenant by hand
				if err := run(&applies, "apply", "-f", path, "--accept", "tenant/crowd"); err != nil {
					return err
				}
			}
			time.Sleep(alone)
			if err := run(&deletes, "tenant", "delete", "crowd", "--yes"); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	b.results.crowd("applied", l, applies, slices.Concat(applies, deletes))
	b.results.crowd("deleted", l, deletes, slices.Concat(applies, deletes))
	return nil
}

// crowd reports the write throughput during the intervals in some, relative to the throughput
// outside the intervals in all.
func (r *results) crowd(what string, l nodes.Load, some, all []span) {
	within, usual := l, l
	within.Calls, usual.Calls, within.Lasted = nil, nil, 0
	for _, s := range some {
		within.Lasted += s.to.Sub(s.from)
	}
	for _, s := range all {
		usual.Lasted -= s.to.Sub(s.from)
	}
	for _, c := range l.Calls {
		if touches(some, c.Ended(), c.Ended()) {
			within.Calls = append(within.Calls, c)
		} else if !touches(all, c.Ended(), c.Ended()) {
			usual.Calls = append(usual.Calls, c)
		}
	}
	took := (within.Lasted / crowdRounds).Round(time.Millisecond)
	r.compared("crowd", fmt.Sprintf("writes of 64 callers while %d clients are %s (%s)", crowded, what, took),
		perSecond(within.Rate()), "else: "+perSecond(usual.Rate()), within.Rate()/usual.Rate(), atLeast(0.25))
	r.noted("crowd", "p99 of them", ms(within.Quantile(0.99)), "else: "+ms(usual.Quantile(0.99)))
}

// writeManifests writes count clients as JSON Lines, numbered from first.
func writeManifests(path string, tenant func(i int) string, first, count int) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	defer f.Close()

	w := bufio.NewWriter(f)
	for i := first; i < first+count; i++ {
		name, err := json.Marshal(map[string]string{"kind": "client", "tenant": tenant(i), "client_id": nodes.ClientID(i)})
		if err != nil {
			return err
		}
		w.Write(append(bytes.TrimSuffix(name, []byte("}")), ',')) // Flush reports write errors
		w.Write(append(bytes.TrimPrefix(nodes.Patch(i), []byte("{")), '\n'))
	}
	return w.Flush()
}
