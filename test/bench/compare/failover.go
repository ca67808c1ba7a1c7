package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/cpctl/cpctl/test/bench/nodes"
)

// syncDelays are added to each sync. The first must be zero.
var syncDelays = []time.Duration{0, 150 * time.Millisecond, 250 * time.Millisecond, 600 * time.Millisecond}

const (
	// timePerLoss limits the duration of a row. A system with longer pauses gets fewer measurements.
	timePerLoss = 25 * time.Second

	// maxPause is recorded for any pause that lasts as long or longer.
	maxPause = time.Minute
)

// restartable is a system whose nodes can run under another program.
type restartable interface {
	system

	// restart kills all nodes, and starts them as arguments of the wrapper command.
	restart(wrapper []string) error

	// leader waits for a leader, and returns its index in servers.
	leader(ctx context.Context) (int, error)
}

// failover compares the pauses after the loss of a leader, with fast and slow disks. The systems run
// at the same time, because they mostly wait.
func (p plan) failover(r *report, base string) error {
	delays := syncDelays
	if _, err := exec.LookPath("strace"); err != nil {
		fmt.Println("slow disks are skipped, because strace is not installed")
		delays = delays[:1]
	}
	binary, err := p.etcdBinary(base)
	if err != nil {
		return err
	}
	ours, err := foundCpctl(filepath.Join(base, "fc"), p.files, "cpctl")
	if err != nil {
		return fmt.Errorf("cpctl: %w", err)
	}
	defer ours.end()
	if err := ours.Found(p.voters - len(ours.Nodes)); err != nil {
		return fmt.Errorf("cpctl: %w", err)
	}
	systems := []restartable{ours}
	if p.other != "" {
		for _, upgrade := range []string{"", ours.Binary} {
			c, err := p.foundUpgraded(base, upgrade)
			if err != nil {
				return fmt.Errorf("%s: %w", p.other, err)
			}
			defer c.end()
			systems = append(systems, c)
		}
	}
	theirs, err := foundEtcdOf(p.voters, filepath.Join(base, "fe"), binary, ours.stored, nil)
	if err != nil {
		return fmt.Errorf("etcd: %w", err)
	}
	defer theirs.end()
	systems = append(systems, theirs)
	if err := head(base, ours, theirs.version); err != nil {
		return err
	}

	pauses := make([][][]time.Duration, len(systems))
	errs := make([]error, len(systems))
	var running sync.WaitGroup
	for i, s := range systems {
		running.Go(func() { pauses[i], errs[i] = p.measureFailovers(s, delays) })
	}
	running.Wait()

	fmt.Fprint(r.w, "pause after the leader is lost\t")
	for _, s := range systems {
		fmt.Fprintf(r.w, "%s median\tlongest\t", s.name())
	}
	for row, delay := range delays {
		fmt.Fprintf(r.w, "\n%s added to each sync\t", delay)
		for _, times := range pauses {
			fmt.Fprintf(r.w, "%s\t", timeCells(times[row]))
		}
	}
	fmt.Fprintln(r.w)
	return errors.Join(append(errs, r.w.Flush())...)
}

// foundUpgraded starts a cluster of the other build. If upgrade is not empty, every second node runs
// that binary after the next restart.
func (p plan) foundUpgraded(base, upgrade string) (*cpctl, error) {
	name := "other"
	if upgrade != "" {
		name = "mixed"
	}
	c, err := foundOther(filepath.Join(base, name), p.other)
	if err != nil {
		return nil, err
	}
	c.called = name
	if err := c.Found(p.voters - len(c.Nodes)); err != nil {
		c.end()
		return nil, err
	}
	for i := 0; i < len(c.Nodes); i += 2 {
		c.Nodes[i].Binary = upgrade
	}
	return c, nil
}

// measureFailovers returns the pauses for each delay. An error ends only the row of that delay, because
// a system may be unable to keep a leader on the slowest disks.
func (p plan) measureFailovers(s restartable, delays []time.Duration) ([][]time.Duration, error) {
	pauses := make([][]time.Duration, len(delays))
	var errs []error
	last := 0
	for i, delay := range delays {
		var err error
		pauses[i], err = p.measurePauses(s, delay, &last)
		fmt.Fprintf(os.Stderr, "%s with %s per sync: %v\n", s.name(), delay, pauses[i])
		if err != nil {
			errs = append(errs, fmt.Errorf("%s with %s per sync: %w", s.name(), delay, err))
		}
	}
	return pauses, errors.Join(errs...)
}

// measurePauses restarts a system with a delay in each sync, and suspends its leader repeatedly.
func (p plan) measurePauses(s restartable, delay time.Duration, last *int) (pauses []time.Duration, err error) {
	if err := s.restart(delaySyncs(delay)); err != nil {
		return nil, fmt.Errorf("restart: %w", err)
	}
	limit := time.Duration(p.losses) * timePerLoss
	for began := time.Now(); len(pauses) < p.losses && time.Since(began) < limit; {
		time.Sleep(settled + 10*delay) // the previous leader catches up
		pause, err := loseLeader(s, last)
		if err != nil {
			return pauses, err
		}
		pauses = append(pauses, pause.Round(time.Millisecond))
	}
	return pauses, nil
}

// delaySyncs returns a wrapper command that delays each sync, or nil. With -D, the server keeps its process ID.
func delaySyncs(delay time.Duration) []string {
	if delay == 0 {
		return nil
	}
	return []string{"strace", "-D", "-f", "-qq", "--seccomp-bpf", "-o", os.DevNull, "-e", "trace=fsync,fdatasync",
		"-e", fmt.Sprintf("inject=fsync,fdatasync:delay_enter=%d", delay.Microseconds())}
}

// loseLeader writes through each node to confirm that it has caught up, and then measures one pause.
func loseLeader(s restartable, last *int) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(context.Background(), nodes.Patience)
	defer cancel()
	callers, err := s.callers(ctx, len(s.servers()), "spread")
	if err != nil {
		return 0, fmt.Errorf("wait for all nodes: %w", err)
	}
	for _, c := range callers {
		defer c.close()
		*last++
		if err := c.write(ctx, *last); err != nil {
			return 0, fmt.Errorf("write before the loss: %w", err)
		}
	}
	leader, err := s.leader(ctx)
	if err != nil {
		return 0, err
	}
	time.Sleep(settled) // the slower follower stores the last write

	pausing, stop := context.WithTimeout(context.Background(), maxPause)
	defer stop()
	pause, err := pauseWithout(pausing, s.servers()[leader], callers[(leader+1)%len(callers)], last)
	if errors.Is(err, context.DeadlineExceeded) {
		return maxPause, nil
	}
	return pause, err
}

func (r *report) timesHeader(title string) {
	fmt.Fprintf(r.w, "%s\tcpctl median\tlongest\tetcd median\tlongest\tratio\t\n", title)
}

func (r *report) timesRow(name string, us, them []time.Duration) {
	fmt.Fprintf(r.w, "%s\t%s\t%s\t%.2f\t\n", name, timeCells(us), timeCells(them), float64(nodes.Median(us))/float64(nodes.Median(them)))
}

// timeCells returns the table cells for the median and the longest time.
func timeCells(times []time.Duration) string {
	if len(times) == 0 {
		return "\t"
	}
	return nodes.MS(nodes.Median(times)) + "\t" + nodes.MS(slices.Max(times))
}
