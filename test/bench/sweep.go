package main

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/test/bench/nodes"
)

const (
	// sweepFactor is how many times as many objects and changes the larger cluster has.
	sweepFactor = 10

	// maxGrowth is the growth above which a step is reported. A linear step has at most sweepFactor, apart from
	// noise, and a quadratic one approaches its square.
	maxGrowth = 2 * sweepFactor
)

// A sweepStep is one operation on many objects.
type sweepStep struct {
	name     string
	run      func(*sweeper) error
	prepare  func(*sweeper) error // is not measured; may be nil
	readOnly bool                 // no later step depends on it, so -only may skip it
}

// A sweeper runs the steps on one cluster, in whose directory it keeps their files.
type sweeper struct {
	*bench
	client    *rpc.Client
	perTenant int               // number of clients in each tenant other than "big"
	others    time.Duration     // CPU time of the processes that have ended
	marks     map[string]string // revisions by name, such as $LAST
}

// sweep runs every operation that handles many objects on two clusters, and prints how its CPU time grows.
func (b *bench) sweep(flags *flag.FlagSet) func() error {
	flags.IntVar(&b.clients, "clients", 20_000, "number of OAuth clients in the larger cluster: a multiple of 2,000, up to 20,000")
	only := flags.String("only", "", "measure only the steps that match this `REGEXP`; those that change the state still run")
	onlySize := flags.Int("tenant-size", 0, "run only with small tenants of this many clients, instead of 100 and then 2")
	return func() error {
		if b.clients%2000 != 0 || b.clients < 2000 || b.clients > 20_000 {
			return errors.New("-clients must be a multiple of 2,000, up to 20,000")
		}
		selected, err := regexp.Compile(*only)
		if err != nil {
			return fmt.Errorf("-only: %w", err)
		}
		sizes := []int{100, 2}
		if *onlySize > 0 {
			sizes = []int{*onlySize}
		}
		for _, size := range sizes {
			if err := b.sweepWith(size, selected); err != nil {
				return err
			}
		}
		return nil
	}
}

// sweepWith runs the sweep on two new clusters, whose small tenants have the given number of clients.
func (b *bench) sweepWith(perTenant int, selected *regexp.Regexp) error {
	return b.withClusters("sweep", 2, func(clusters []*bench) error {
		var both [2]*sweeper
		for i, clients := range []int{b.clients / sweepFactor, b.clients} {
			clusters[i].clients = clients
			both[i] = &sweeper{bench: clusters[i], client: nodes.Client(clusters[i].Nodes...), perTenant: perTenant, marks: map[string]string{}}
			defer both[i].client.Close()
		}
		return runSweep(both, selected)
	})
}

// runSweep prints each row as soon as it has it, because a step that is not linear can take very long.
func runSweep(both [2]*sweeper, selected *regexp.Regexp) error {
	last := -1
	steps := sweepSteps()
	for i, step := range steps {
		if selected.MatchString(step.name) {
			last = i
		}
	}

	fmt.Printf("CPU seconds of all processes, by number of clients, half of them in tenants of %d; a growth of up to %d is linear\n",
		both[0].perTenant, sweepFactor)
	fmt.Printf("%8d %8d %7s\n", both[0].clients, both[1].clients, "GROWTH")
	var tooFast []string
	for _, step := range steps[:last+1] {
		isSelected := selected.MatchString(step.name)
		if step.readOnly && !isSelected {
			continue
		}
		var used [2]float64
		for i, s := range both {
			cpu, err := s.measure(step)
			if err != nil {
				return fmt.Errorf("%s, with %d clients: %w", step.name, s.clients, err)
			}
			used[i] = cpu.Seconds()
		}
		if isSelected {
			fmt.Printf("%8.2f %8.2f %7.1f   %s\n", used[0], used[1], used[1]/used[0], step.name)
			if used[1]/used[0] > maxGrowth {
				tooFast = append(tooFast, step.name)
			}
		}
	}
	fmt.Printf("steps with a growth above %d: %s\n", maxGrowth, cmp.Or(strings.Join(tooFast, "; "), "none"))
	return nil
}

// measure returns the CPU time of a step, until the nodes are idle again.
func (s *sweeper) measure(step sweepStep) (time.Duration, error) {
	if step.prepare != nil {
		if err := step.prepare(s); err != nil {
			return 0, err
		}
	}
	before, err := s.cpuWhenIdle()
	if err != nil {
		return 0, err
	}
	if err := step.run(s); err != nil {
		return 0, err
	}
	after, err := s.cpuWhenIdle()
	return after - before, err
}

// cpuWhenIdle waits until the nodes use less than a twentieth of a core. It returns the CPU time so far of the nodes,
// of the commands, and of this process, which is the caller in the steps for HTTP and Go.
func (s *sweeper) cpuWhenIdle() (time.Duration, error) {
	const window = 50 * time.Millisecond
	var running []*nodes.Process
	for _, n := range s.Nodes {
		running = append(running, n.Process)
	}
	for began := time.Now(); time.Since(began) < nodes.Patience; {
		before, beforeErr := nodes.CPU(running...)
		time.Sleep(window)
		used, err := nodes.CPU(running...)
		var own syscall.Rusage
		if err := errors.Join(beforeErr, err, syscall.Getrusage(syscall.RUSAGE_SELF, &own)); err != nil {
			return 0, err
		}
		if used-before < window/20 {
			return used + s.others + time.Duration(own.Utime.Nano()+own.Stime.Nano()), nil
		}
	}
	return 0, errors.New("the nodes do not become idle")
}

// cpctl runs a command, which must exit with the given code. In args, a mark such as $LAST stands for its revision, and
// $MANY for the IDs of a tenth of the clients.
func (s *sweeper) cpctl(code int, args string) error {
	expanded := os.Expand(args, func(name string) string {
		if name != "MANY" {
			return s.marks[name]
		}
		var ids []string
		for i := range s.clients / 10 {
			ids = append(ids, nodes.ClientID(i))
		}
		return strings.Join(ids, " ")
	})

	out, err := os.Create(s.path("output")) // reading a pipe would add to the CPU time
	if err != nil {
		return err
	}
	defer out.Close()
	cmd := exec.Command(s.Binary, strings.Fields(expanded)...)
	cmd.Env = append(os.Environ(), "CPCTL_DATA_DIR="+s.path("n1"), "CPCTL_TIMEOUT=10m")
	cmd.Dir, cmd.Stdout, cmd.Stderr = s.Base, out, out
	cmd.Stdin = strings.NewReader(sweepSecret(1))
	if err := cmd.Run(); cmd.ProcessState == nil {
		return err
	}
	s.others += cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	if cmd.ProcessState.ExitCode() != code {
		printed, _ := os.ReadFile(out.Name())
		return fmt.Errorf("%v, want exit status %d:\n%s", cmd.ProcessState, code, printed[max(0, len(printed)-1000):])
	}
	return nil
}

// markRevision returns a preparation that gives the current revision a name.
func markRevision(name string) func(*sweeper) error {
	return func(s *sweeper) error {
		info, err := s.position()
		s.marks[name] = strconv.FormatUint(info.Revision, 10)
		return err
	}
}
