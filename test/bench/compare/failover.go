package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"github.com/cpctl/cpctl/test/bench/nodes"
)

// syncDelays are added to each sync. The first must be zero.
var syncDelays = []time.Duration{0, 150 * time.Millisecond, 250 * time.Millisecond}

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
	theirs, err := foundEtcd(filepath.Join(base, "fe"), binary, ours.stored, nil)
	if err != nil {
		return fmt.Errorf("etcd: %w", err)
	}
	defer theirs.end()
	if err := head(base, ours, theirs.version); err != nil {
		return err
	}

	var them [][]time.Duration
	done := make(chan error, 1)
	go func() {
		var err error
		them, err = p.measureFailovers(theirs, delays)
		done <- err
	}()
	us, err := p.measureFailovers(ours, delays)
	if err := errors.Join(err, <-done); err != nil {
		return err
	}

	r.timesHeader("pause after the leader is lost")
	for i, delay := range delays {
		r.timesRow(fmt.Sprintf("%s added to each sync", delay), us[i], them[i])
	}
	return r.w.Flush()
}

// measureFailovers returns the pauses for each delay.
func (p plan) measureFailovers(s restartable, delays []time.Duration) ([][]time.Duration, error) {
	pauses := make([][]time.Duration, len(delays))
	last := 0
	for i, delay := range delays {
		if delay > 0 {
			if err := s.restart(delaySyncs(delay)); err != nil {
				return nil, fmt.Errorf("restart %s: %w", s.name(), err)
			}
		}
		for range p.losses {
			time.Sleep(settled + 20*delay) // the previous leader catches up
			pause, err := loseLeader(s, &last)
			if err != nil {
				return nil, fmt.Errorf("%s with %s per sync: %w", s.name(), delay, err)
			}
			pauses[i] = append(pauses[i], pause)
		}
	}
	return pauses, nil
}

// delaySyncs returns a wrapper command that delays each sync. With -D, the server keeps the process ID.
func delaySyncs(delay time.Duration) []string {
	return []string{"strace", "-D", "-f", "-qq", "--seccomp-bpf", "-o", os.DevNull, "-e", "trace=fsync,fdatasync",
		"-e", fmt.Sprintf("inject=fsync,fdatasync:delay_enter=%d", delay.Microseconds())}
}

// loseLeader writes through each node to confirm that it has caught up, and then measures one pause.
func loseLeader(s restartable, last *int) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(context.Background(), nodes.Patience)
	defer cancel()
	callers, err := s.callers(ctx, len(s.servers()), "spread")
	if err != nil {
		return 0, err
	}
	for _, c := range callers {
		defer c.close()
		*last++
		if err := c.write(ctx, *last); err != nil {
			return 0, err
		}
	}
	leader, err := s.leader(ctx)
	if err != nil {
		return 0, err
	}
	time.Sleep(settled) // the slower follower stores the last write
	return pauseWithout(ctx, s.servers()[leader], callers[(leader+1)%len(callers)], last)
}

func (r *report) timesHeader(title string) {
	fmt.Fprintf(r.w, "%s\tcpctl median\tlongest\tetcd median\tlongest\tratio\t\n", title)
}

func (r *report) timesRow(name string, us, them []time.Duration) {
	fmt.Fprintf(r.w, "%s\t%s\t%s\t%.2f\t\n", name, timeCells(us), timeCells(them), float64(nodes.Median(us))/float64(nodes.Median(them)))
}

// timeCells returns the table cells for the median and the longest time.
func timeCells(times []time.Duration) string {
	return nodes.MS(nodes.Median(times)) + "\t" + nodes.MS(slices.Max(times))
}
