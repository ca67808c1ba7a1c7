package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"github.com/cpctl/cpctl/test/bench/nodes"
)

var regionNames = [3]string{"the leader's region", "80 ms away", "150 ms away"}

// regional is a system with one node in each region.
type regional interface {
	system

	// leadFromMiddle makes the node in region 0 the leader.
	leadFromMiddle(ctx context.Context) error
}

// regionTimes holds the samples of one system. The arrays are indexed by region.
type regionTimes struct {
	writes, reads [3][]time.Duration
	pauses        []time.Duration
}

// regions compares the systems over delayed links. They run at the same time, because they mostly wait.
func (p plan) regions(r *report, base string) error {
	binary, err := p.etcdBinary(base)
	if err != nil {
		return err
	}
	var l links
	defer l.close()
	ours, err := foundRegionalCpctl(filepath.Join(base, "rc"), &l)
	if err != nil {
		return fmt.Errorf("cpctl: %w", err)
	}
	defer ours.end()
	theirs, err := foundEtcd(filepath.Join(base, "re"), binary, ours.stored, &l)
	if err != nil {
		return fmt.Errorf("etcd: %w", err)
	}
	defer theirs.end()
	if err := head(base, ours, theirs.version); err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(context.Background(), nodes.Patience+time.Duration(p.pairs+p.losses)*20*time.Second)
	defer cancel()
	var us, them regionTimes
	done := make(chan error, 1)
	go func() { done <- p.measureRegions(ctx, theirs, &l, &them) }()
	if err := errors.Join(p.measureRegions(ctx, ours, &l, &us), <-done); err != nil {
		return err
	}
	revocations, err := p.revokeAtGates(ctx, ours, &l)
	if err != nil {
		return err
	}

	r.timesHeader("three regions")
	for i, name := range regionNames {
		r.timesRow("write, "+name, us.writes[i], them.writes[i])
	}
	for i, name := range regionNames {
		r.timesRow("read, "+name, us.reads[i], them.reads[i])
	}
	r.timesRow("pause after the leader's region is lost", us.pauses, them.pauses)
	for i, name := range regionNames {
		fmt.Fprintf(r.w, "revocation at a gate, %s\t%s\t\n", name, timeCells(revocations[i]))
	}
	fmt.Fprintf(r.w, "write at the leader, in round trips\t%.2f\t\n", float64(nodes.Median(us.writes[0]))/float64(roundTrips[0][1]))
	return r.w.Flush()
}

func foundRegionalCpctl(base string, l *links) (*cpctl, error) {
	if err := os.Mkdir(base, 0o700); err != nil {
		return nil, err
	}
	cluster, err := nodes.Build(base, "")
	if err != nil {
		return nil, err
	}
	join := func(region int) error {
		ports, err := free(1)
		if err != nil {
			return err
		}
		listen := "127.0.0.1:" + ports[0]
		relay, err := l.relay(listen, region)
		if err != nil {
			return err
		}
		n, err := cluster.Join("--listen", listen, "--advertise", relay)
		n.Address = listen // callers need no relay
		return err
	}
	for region := range roundTrips {
		if err := join(region); err != nil {
			cluster.End()
			return nil, err
		}
	}
	return found(cluster, "cpctl")
}

// measureRegions turns on the delays, and measures with one caller beside each node.
func (p plan) measureRegions(ctx context.Context, s regional, l *links, times *regionTimes) error {
	if err := s.leadFromMiddle(ctx); err != nil {
		return err
	}
	callers, err := s.callers(ctx, len(roundTrips), "spread")
	if err != nil {
		return err
	}
	for region, c := range callers {
		defer c.close()
		if err := c.read(ctx, 0); err != nil { // opens the connection
			return err
		}
		l.place(s.servers()[region], region)
	}

	sample := func(to *[]time.Duration, call func() error) error {
		time.Sleep(rand.N(300 * time.Millisecond)) // calls must not fall into step with heartbeats
		began := time.Now()
		err := call()
		*to = append(*to, time.Since(began))
		return err
	}
	last := 0
	for range p.pairs {
		for region, c := range callers {
			last++
			err := errors.Join(
				sample(&times.writes[region], func() error { return c.write(ctx, last) }),
				sample(&times.reads[region], func() error { return c.read(ctx, last) }))
			if err != nil {
				return fmt.Errorf("%s: %w", s.name(), err)
			}
		}
	}

	for range p.losses {
		time.Sleep(settled)
		pause, err := pauseWithout(ctx, s.servers()[0], callers[1], &last)
		if err == nil {
			time.Sleep(settled)
			err = s.leadFromMiddle(ctx)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", s.name(), err)
		}
		times.pauses = append(times.pauses, pause)
	}
	return nil
}

// pauseWithout suspends the leader, and returns the time until a write succeeds. It starts a new write
// every 50 ms, so that the result does not depend on how soon a client retries. last is the number of
// the latest document.
func pauseWithout(ctx context.Context, leader *nodes.Process, c caller, last *int) (time.Duration, error) {
	if err := leader.Pause(); err != nil {
		return 0, err
	}
	defer leader.Resume()
	began := time.Now()
	writing, stop := context.WithCancel(ctx)
	defer stop()
	for {
		select {
		case <-writing.Done():
			return time.Since(began), ctx.Err()
		case <-time.After(50 * time.Millisecond):
		}
		*last++
		go func(i int) {
			if c.write(writing, i) == nil {
				stop()
			}
		}(*last)
	}
}

// gatesPerRegion is more than one, because each gate connects to a random member.
const gatesPerRegion = 5

// revokeAtGates returns, by region, the times from the start of "session revoke" at the leader until a
// gate refuses the person's token.
func (p plan) revokeAtGates(ctx context.Context, c *cpctl, l *links) (times [3][]time.Duration, err error) {
	if err := c.CreateGatedTenant(); err != nil {
		return times, err
	}
	_, leader, err := c.addresses(ctx)
	if err != nil {
		return times, err
	}
	var urls []string
	for i := range len(times) * gatesPerRegion {
		gate, url, err := c.StartGate(fmt.Sprint("g", i), leader)
		if err != nil {
			return times, err
		}
		defer gate.End()
		l.place(gate, i/gatesPerRegion)
		urls = append(urls, url+"/check")
	}

	for round := range p.pairs {
		person := fmt.Sprint("person-", round)
		token, err := c.AccessToken(person)
		if err != nil {
			return times, err
		}
		if _, err := awaitStatus(ctx, urls, token, http.StatusOK); err != nil {
			return times, err
		}
		polling, stop := context.WithCancelCause(ctx)
		defer stop(nil)
		go func() {
			if _, err := c.cli(c.Nodes[0], "session", "revoke", "-t", "acme", "--claim", "sub="+person, "--yes"); err != nil {
				stop(err)
			}
		}()
		took, err := awaitStatus(polling, urls, token, http.StatusUnauthorized)
		if err != nil {
			return times, err
		}
		for i, d := range took {
			times[i/gatesPerRegion] = append(times[i/gatesPerRegion], d)
		}
	}
	return times, nil
}

// awaitStatus polls gates with a token, and returns how long each took to respond with the status.
func awaitStatus(ctx context.Context, urls []string, token string, status int) ([]time.Duration, error) {
	began, took := time.Now(), make([]time.Duration, len(urls))
	_, err := nodes.Callers(len(urls), nodes.Numbers(0, len(urls)), func(_, i int) error {
		request, err := http.NewRequestWithContext(ctx, http.MethodHead, urls[i], nil)
		if err != nil {
			return err
		}
		request.Header.Set("Authorization", "Bearer "+token)
		for ; ; time.Sleep(10 * time.Millisecond) {
			response, err := http.DefaultClient.Do(request)
			if err != nil {
				return fmt.Errorf("wait for status %d: %w", status, err)
			}
			response.Body.Close()
			if response.StatusCode == status {
				took[i] = time.Since(began)
				return nil
			}
		}
	})
	return took, err
}
