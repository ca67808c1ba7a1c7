// Package bench implements "cpctl bench", which measures the latency and throughput of a cluster.
package bench

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// NewBench returns the command "cpctl bench".
func NewBench(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "bench", Short: "Measure the cluster's read and write performance",
		Long: "Measure the throughput and latency of writes and linearizable reads. Each client has its own\n" +
			"connection and sends one request at a time.\n\n" +
			"The benchmark runs in a temporary tenant, bench-<random>, which is deleted at the end, even if\n" +
			"you interrupt it. There is no time limit unless you set --timeout or CPCTL_TIMEOUT.",
		Example: "  cpctl bench --clients 1,16,64 --count 2000",
		Args:    cli.ExactArgs(), ValidArgsFunction: cobra.NoFileCompletions,
	}
	clients := cmd.Flags().String("clients", "1,16,64", "numbers of concurrent clients to test, as `N[,N]`")
	calls := cmd.Flags().Int("count", 1000, "perform `N` writes and N reads for each number of clients")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		levels, err := numbers(*clients)
		if err != nil {
			return err
		}
		if *calls < 1 || *calls > maxCalls {
			return cli.Usagef("--count must be between 1 and %d", maxCalls)
		}

		o, err := env.ClientOptions()
		if err != nil {
			return err
		}
		if !env.Flags.TimeoutGiven {
			env.Flags.Timeout = 0
		}

		ctx, cancel := env.WithTimeout(cmd.Context())
		defer cancel()
		b := &bench{env: env, levels: levels, calls: *calls, dial: func() cli.Cluster { return env.Dial(o) }}
		return b.run(ctx)
	}
	return cmd
}

const (
	maxClients = 4096
	maxCalls   = 1_000_000
)

// numbers parses the list of --clients.
func numbers(s string) ([]int, error) {
	var all []int
	for _, word := range strings.Split(s, ",") {
		n, err := strconv.Atoi(strings.TrimSpace(word))
		if err != nil || n < 1 || n > maxClients {
			return nil, cli.Usagef("--clients %q must be a comma-separated list of numbers between 1 and %d", s, maxClients)
		}
		all = append(all, n)
	}

	return all, nil
}

// bench holds the state of a benchmark.
type bench struct {
	env     *cli.Env
	levels  []int // numbers of concurrent clients to measure with, from --clients
	calls   int   // number of calls in each run
	dial    func() cli.Cluster
	tenant  string
	created bool         // the benchmark's tenant may exist and must be deleted
	done    atomic.Int64 // calls completed in the current run
	first   error        // error of the first call that failed
}

// benchRun is the result of measuring one operation with a fixed number of concurrent clients.
type benchRun struct {
	Operation string  `json:"operation"` // write, read
	Clients   int     `json:"clients"`
	Count     int     `json:"count"`
	Errors    int     `json:"errors"`
	PerSecond float64 `json:"per_second"` // successful calls per second
	P50MS     float64 `json:"p50_ms"`
	P99MS     float64 `json:"p99_ms"`
	MaxMS     float64 `json:"max_ms"`
}

type benchDoc struct {
	FormatVersion string     `json:"format_version"`
	Kind          string     `json:"kind"` // always "bench"
	Runs          []benchRun `json:"runs"`
}

// run runs the benchmark, deletes the tenant even on failure, and prints the results.
func (b *bench) run(ctx context.Context) error {
	random := make([]byte, 6)
	rand.Read(random) // crypto/rand never fails
	b.tenant = "bench-" + hex.EncodeToString(random)
	runs, err := b.measure(ctx)
	if b.created {
		if cerr := b.cleanUp(ctx); err == nil && cerr != nil {
			err = fmt.Errorf("cannot delete benchmark tenant %q: %w", b.tenant, cerr)
		} else if cerr != nil {
			b.env.Note("benchmark tenant %q was not deleted; run: cpctl tenant delete %[1]s --yes", store.ShellWord(b.tenant))
		}
	}
	if len(runs) > 0 {
		if perr := b.print(runs); err == nil {
			err = perr
		}
	}
	if err != nil {
		return err
	}

	failed := 0
	for _, r := range runs {
		failed += r.Errors
	}
	if failed > 0 {
		return fmt.Errorf("%s failed; first error: %w", output.Plural(failed, "request"), b.first)
	}

	return nil
}

// measure runs the benchmark. If it fails or ctx is canceled, it returns the runs completed so far.
func (b *bench) measure(ctx context.Context) ([]benchRun, error) {
	c := b.dial()
	defer c.Close()
	var runs []benchRun
	for i, clients := range b.levels {
		if i > 0 { // start from an empty tenant whenever the number of clients changes
			if err := b.cleanUp(ctx); err != nil {
				return runs, err
			}
		}
		if err := b.createTenant(ctx, c); err != nil {
			return runs, err
		}
		for _, op := range []struct {
			name string
			call func(context.Context, cli.Cluster, int) error
		}{{"write", b.write}, {"read", b.read}} {
			r, err := b.runLevel(ctx, op.name, clients, op.call)
			if err != nil {
				return runs, err
			}
			runs = append(runs, r)
		}
	}

	return runs, nil
}

func (b *bench) createTenant(ctx context.Context, c cli.Cluster) error {
	patch := fmt.Sprintf(`{"display_name":"cpctl bench","quotas":{"max_clients":%d}}`, b.calls)
	_, err := c.Write(ctx, &mutation.Request{Op: mutation.OpTenantCreate, Tenant: b.tenant, Name: b.tenant, Patch: json.RawMessage(patch)})
	b.created = b.created || err == nil || errors.Is(err, store.ErrUnknown)
	return err
}

// cleanUp deletes the tenant if it exists, even if ctx is canceled.
func (b *bench) cleanUp(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), callTime)
	defer cancel()
	c := b.dial()
	defer c.Close()
	_, err := c.Write(ctx, &mutation.Request{Op: mutation.OpTenantDelete, Tenant: b.tenant, Name: b.tenant, IgnoreNotFound: true})
	return err
}

// callTime is the timeout for a single call.
const callTime = 30 * time.Second

func (b *bench) write(ctx context.Context, c cli.Cluster, i int) error {
	patch := fmt.Sprintf(`{"token_endpoint_auth_method":"none","redirect_uris":["https://c%d.bench.example/cb"]}`, i)
	_, err := c.Write(ctx, &mutation.Request{Op: mutation.OpClientCreate, Tenant: b.tenant, Name: fmt.Sprintf("c%d", i), Patch: json.RawMessage(patch)})
	return err
}

func (b *bench) read(ctx context.Context, c cli.Cluster, i int) error {
	_, err := c.Get(ctx, cluster.GetRequest{Kind: kinds.Client, Tenant: b.tenant, Name: fmt.Sprintf("c%d", i)})
	return err
}

// runLevel measures one operation with the given number of concurrent clients, each with its own
// connection.
func (b *bench) runLevel(ctx context.Context, name string, clients int, call func(context.Context, cli.Cluster, int) error) (benchRun, error) {
	b.done.Store(0)
	p := b.env.Progress(func() string {
		return fmt.Sprintf("%s, %s: %d of %d", name, output.Plural(clients, "client"), b.done.Load(), b.calls)
	})
	defer p.Stop()
	took := make([]time.Duration, b.calls) // duration of each call, or 0 if it failed; each element has one writer
	var next atomic.Int64
	var mu sync.Mutex // guards b.first
	var all sync.WaitGroup
	start := time.Now()
	for range min(clients, b.calls) {
		all.Go(func() {
			c := b.dial()
			defer c.Close()
			for ctx.Err() == nil {
				i := int(next.Add(1)) - 1
				if i >= b.calls {
					return
				}

				d, err := timed(ctx, c, i, call)
				if err != nil && ctx.Err() == nil {
					mu.Lock()
					b.first = cmp.Or(b.first, err)
					mu.Unlock()
				}
				took[i] = d
				b.done.Add(1)
			}
		})
	}

	all.Wait()
	if err := ctx.Err(); err != nil {
		return benchRun{}, err
	}

	return summary(name, clients, took, time.Since(start)), nil
}

// timed makes a call and returns its duration, or 0 if the call failed.
func timed(ctx context.Context, c cli.Cluster, i int, call func(context.Context, cli.Cluster, int) error) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	start := time.Now()
	if err := call(ctx, c, i); err != nil {
		return 0, err
	}
	return max(time.Since(start), 1), nil
}

func summary(name string, clients int, took []time.Duration, all time.Duration) benchRun {
	succeeded := slices.DeleteFunc(slices.Clone(took), func(d time.Duration) bool { return d == 0 })
	slices.Sort(succeeded)
	r := benchRun{Operation: name, Clients: clients, Count: len(took), Errors: len(took) - len(succeeded)}
	if len(succeeded) == 0 {
		return r
	}

	r.PerSecond = round(float64(len(succeeded))/all.Seconds(), 10)
	r.P50MS = ms(percentile(succeeded, 0.50))
	r.P99MS = ms(percentile(succeeded, 0.99))
	r.MaxMS = ms(succeeded[len(succeeded)-1])
	return r
}

// percentile returns the q-quantile of sorted, using the nearest-rank method.
func percentile(sorted []time.Duration, q float64) time.Duration {
	return sorted[max(0, int(math.Ceil(q*float64(len(sorted))))-1)]
}

func ms(d time.Duration) float64             { return round(float64(d)/float64(time.Millisecond), 1000) }
func round(f float64, steps float64) float64 { return math.Round(f*steps) / steps }

func (b *bench) print(runs []benchRun) error {
	d := benchDoc{store.FormatVersion, "bench", runs}
	return b.env.View(d, "tenant/"+b.tenant, func() error {
		t := output.Table{Titles: []string{"OPERATION", "CLIENTS>", "COUNT>", "ERRORS>", "PER SECOND>", "P50>", "P99>", "MAX>"}}
		for _, r := range runs {
			t.Rows = append(t.Rows, []string{r.Operation, strconv.Itoa(r.Clients), strconv.Itoa(r.Count), strconv.Itoa(r.Errors),
				fmt.Sprintf("%.0f", r.PerSecond), msText(r.P50MS), msText(r.P99MS), msText(r.MaxMS)})
		}
		return b.env.Table(t)
	})
}

func msText(f float64) string { return fmt.Sprintf("%.2fms", f) }
