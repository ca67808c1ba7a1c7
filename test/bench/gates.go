package main

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime/pprof"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/cpctl/cpctl/internal/tokens/mirror"
	"github.com/cpctl/cpctl/pkg/gate"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/reader"
	"github.com/cpctl/cpctl/test/bench/nodes"
)

// gateBatch is the number of gates that start at the same time.
const gateBatch = 50

// gateFleet is a set of gates in this process. Each has its own connection, files, mirror and [gate.Gate].
type gateFleet struct {
	*bench
	gates   []*gate.Gate
	running sync.WaitGroup
}

// gates measures how long "session revoke --wait-all" takes with many gates.
func (b *bench) gates(flags *flag.FlagSet) func() error {
	count := flags.Int("gates", 1000, "the number of gates")
	rounds := flags.Int("rounds", 9, "the number of revocations")
	gatesDir := flags.String("gates-dir", "/dev/shm", "where to make the data directories of the gates, which would otherwise share one disk")
	profile := flags.String("cpuprofile", "", "write a CPU profile of the gates during the rounds to this file")
	return func() error {
		if *count < 1 || *rounds < 1 {
			return errors.New("-gates and -rounds must be at least 1")
		}
		dir, remove, err := nodes.Temporary(*gatesDir)
		if err != nil {
			return err
		}
		defer remove()
		if err := b.Found(3); err != nil {
			return err
		}

		slog.SetDefault(slog.New(slog.NewTextHandler(io.Discard, nil))) // each gate logs the request that it aborts
		f := &gateFleet{bench: b}
		ctx, cancel := context.WithCancel(context.Background())
		defer f.running.Wait()
		defer cancel()
		if err := f.CreateGatedTenant(); err != nil {
			return err
		}
		if err := f.start(ctx, dir, *count); err != nil {
			return err
		}
		if *profile != "" {
			out, err := os.Create(*profile)
			if err != nil {
				return err
			}
			defer out.Close()
			if err := pprof.StartCPUProfile(out); err != nil {
				return err
			}
			defer pprof.StopCPUProfile()
		}
		return f.measure(ctx, *rounds)
	}
}

// start returns when all gates are ready. They run until ctx is done.
func (f *gateFleet) start(ctx context.Context, dir string, count int) error {
	status, err := f.Status(ctx)
	if err != nil {
		return err
	}
	text, err := os.ReadFile(filepath.Join(f.Base, "gate.token"))
	if err != nil {
		return err
	}

	results := make(chan error, 2*count)
	for i := range count {
		var g *gate.Gate
		name := fmt.Sprint("api-", i)
		m, err := mirror.Open(mirror.Config{
			Gate: true, Host: name, DataDir: filepath.Join(dir, name), Servers: []string{status.Nodes[i%len(status.Nodes)].Address},
			Token:   func() (pki.Token, error) { return pki.ParseToken(bytes.TrimSpace(text)) },
			Ready:   func(mirror.Status) { results <- nil },
			Enforce: func(ctx context.Context) error { return g.Sweep(ctx) },
		})
		if err != nil {
			return err
		}
		files, err := reader.Open(filepath.Join(dir, name))
		if err == nil {
			g, err = gate.New(reader.NewCache(files), gate.Options{Tenant: "acme", Resource: nodes.GateResource})
		}
		if err != nil {
			return errors.Join(err, m.Close())
		}
		f.gates = append(f.gates, g)
		f.running.Go(func() { results <- errors.Join(m.Run(ctx), m.Close()) })

		if (i+1)%gateBatch != 0 && i+1 != count {
			continue
		}
		for range i%gateBatch + 1 {
			select {
			case err = <-results:
			case <-time.After(nodes.Patience):
				err = errors.New("a gate did not become ready")
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// openStreams starts a request of a person at every gate, and returns the number of those that are still open.
func (f *gateFleet) openStreams(ctx context.Context, person string) (*atomic.Int64, error) {
	token, err := f.AccessToken(person)
	if err != nil {
		return nil, err
	}
	open := new(atomic.Int64)
	for _, g := range f.gates {
		if _, err := g.Check(token); err != nil {
			return nil, fmt.Errorf("a gate refuses %s: %w", person, err)
		}
		request := httptest.NewRequestWithContext(ctx, http.MethodGet, nodes.GateResource, nil)
		request.Header.Set("Authorization", "Bearer "+token)
		admitted := make(chan bool, 2)
		f.running.Go(func() {
			g.Wrap(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				open.Add(1)
				defer open.Add(-1)
				admitted <- true
				<-r.Context().Done()
			})).ServeHTTP(httptest.NewRecorder(), request)
			admitted <- false
		})
		if !<-admitted {
			return nil, fmt.Errorf("a gate refuses a request of %s", person)
		}
	}
	return open, nil
}

// measure revokes one person in each round. It fails unless that closes all their streams, and none of a bystander's.
func (f *gateFleet) measure(ctx context.Context, rounds int) error {
	bystander, err := f.openStreams(ctx, "bystander")
	if err != nil {
		return err
	}
	var members []*nodes.Process
	for _, n := range f.Nodes {
		members = append(members, n.Process)
	}

	var walls []time.Duration
	fmt.Printf(stepFormat, "STEP", "WALL", "NODES CPU", "GATES CPU")
	for round := range rounds {
		person := fmt.Sprint("person-", round+1)
		revoked, err := f.openStreams(ctx, person)
		if err != nil {
			return err
		}
		nodesBefore, err := nodes.CPU(members...)
		if err != nil {
			return err
		}
		gatesBefore := ownCPU()
		wall, err := nodes.Timed(f.command("session", "revoke", "-t", "acme", "--claim", "sub="+person, "--yes", "--wait-all"))
		if err != nil {
			return err
		}
		if left, kept := revoked.Load(), bystander.Load(); left != 0 || kept != int64(len(f.gates)) {
			return fmt.Errorf("after the revocation, %s has %d streams, and the bystander has %d of %d", person, left, kept, len(f.gates))
		}
		gatesCPU := ownCPU() - gatesBefore
		nodesAfter, err := nodes.CPU(members...)
		if err != nil {
			return err
		}
		walls = append(walls, wall)
		fmt.Printf(stepFormat, "revoke "+person, nodes.MS(wall), nodes.MS(nodesAfter-nodesBefore), nodes.MS(gatesCPU))
	}
	fmt.Printf("median with %d gates: %s\n", len(f.gates), nodes.MS(nodes.Median(walls)))
	return nil
}

func ownCPU() time.Duration {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage) // it fails only for invalid arguments
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
