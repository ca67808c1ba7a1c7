package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"github.com/cpctl/cpctl/test/bench/nodes"
)

const (
	writeInterval = 100 * time.Millisecond

	// A round ignores its first seconds, in which the nodes have not begun their uploads. It then lasts between
	// one and two times roundLength.
	roundWarmup = 6 * time.Second
	roundLength = 8 * time.Second
)

// backupRound is the result of writing to three nodes until they are killed.
type backupRound struct {
	lost time.Duration // the age, at the kill, of the oldest write that the bucket lacks
	cpu  float64       // a node's mean share of a core, without rclone
	peak int64         // the peak memory of the largest node
}

// backups measures how many seconds of writes the loss of all nodes costs with --backup-on-change, and how much
// CPU time and memory a node needs with and without it. It needs rclone.
func (b *bench) backups(flags *flag.FlagSet) func() error {
	clients := flags.Int("clients", 100, "the number of clients in the state")
	rounds := flags.Int("rounds", 8, "the number of kills with --backup-on-change")
	return func() error {
		if err := b.foundWithUploads(*clients); err != nil {
			return err
		}

		// The first and the last round run without the switch, so that a change in the machine's load shows.
		t := nodes.NewTable(0)
		t.Line("ON CHANGE", "LOST", "CPU OF A NODE", "PEAK MEMORY")
		var losses []time.Duration
		for i := range *rounds + 2 {
			onChange := i > 0 && i <= *rounds
			r, err := b.backupRound(i, onChange)
			if err != nil {
				return fmt.Errorf("round %d: %w", i, err)
			}
			lost := "-"
			if onChange {
				losses, lost = append(losses, r.lost), nodes.MS(r.lost)
			}
			t.Line(onChange, lost, fmt.Sprintf("%.1f%%", 100*r.cpu), mib(r.peak))
		}
		if len(losses) > 0 {
			t.Line("median", nodes.MS(nodes.Median(losses)))
			t.Line("worst", nodes.MS(slices.Max(losses)))
		}
		return t.Print(os.Stdout)
	}
}

func (b *bench) bucket() string { return filepath.Join(b.Base, "bucket") }

// foundWithUploads creates a cluster whose nodes upload their backups to the bucket, and leaves it stopped.
func (b *bench) foundWithUploads(clients int) error {
	if _, err := exec.LookPath("rclone"); err != nil {
		return err
	}
	dir := filepath.Join(b.Base, "backups")
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	b.Args = []string{"--backup-dir", dir, "--backup-exec", fmt.Sprintf(`rclone --config "" copy "$1" '%s'`, b.bucket())}
	if err := b.Found(3); err != nil {
		return err
	}
	defer b.End()

	client := nodes.Client(b.Nodes...)
	defer client.Close()
	if err := nodes.MakeTenants(context.Background(), client); err != nil {
		return err
	}
	_, err := b.create(1, callers, clients)
	return err
}

// backupRound starts the nodes, writes to them, and kills them at a random moment.
func (b *bench) backupRound(number int, onChange bool) (r backupRound, err error) {
	b.Wrapper = []string{"env", fmt.Sprint("CPCTL_BACKUP_ON_CHANGE=", onChange)}
	defer b.End()
	var processes []*nodes.Process
	for _, n := range b.Nodes {
		if err := b.Start(n); err != nil {
			return r, err
		}
		processes = append(processes, n.Process)
	}
	if _, _, err := b.leader(); err != nil {
		return r, err
	}

	acknowledged := map[uint64]time.Time{} // by revision
	if err := b.writeSteadily(roundWarmup, acknowledged); err != nil {
		return r, err
	}
	for _, p := range processes {
		if err := p.ResetPeak(); err != nil {
			return r, err
		}
	}
	cpuBefore, err := nodes.CPU(processes...)
	if err != nil {
		return r, err
	}
	began := time.Now()
	if err := b.writeSteadily(roundLength+rand.N(roundLength), acknowledged); err != nil {
		return r, err
	}
	cpuAfter, err := nodes.CPU(processes...)
	if err != nil {
		return r, err
	}
	r.cpu = (cpuAfter - cpuBefore).Seconds() / time.Since(began).Seconds() / float64(len(processes))
	for _, p := range processes {
		m, err := p.Memory()
		if err != nil {
			return r, err
		}
		r.peak = max(r.peak, m.Most)
	}
	if !onChange {
		return r, nil
	}

	// An upload would outlive its node, so the bucket is moved away at the moment of the kill.
	killed, left := time.Now(), fmt.Sprint(b.bucket(), number)
	if err := os.Rename(b.bucket(), left); err != nil {
		return r, err
	}
	b.End()
	revision, err := b.newestRevision(left)
	if err != nil {
		return r, err
	}
	for written, at := range acknowledged {
		if written > revision {
			r.lost = max(r.lost, killed.Sub(at))
		}
	}
	return r, nil
}

// writeSteadily updates a client every writeInterval, and records when each revision was acknowledged.
func (b *bench) writeSteadily(d time.Duration, acknowledged map[uint64]time.Time) error {
	client := nodes.Client(b.Nodes...)
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), d+nodes.Patience)
	defer cancel()

	ticks := time.Tick(writeInterval)
	for end := time.Now().Add(d); time.Now().Before(end); <-ticks {
		answer, err := client.Write(ctx, b.update(int(rand.Int32())))
		if err != nil {
			return err
		}
		acknowledged[answer.Revision] = time.Now()
	}
	return nil
}

// newestRevision returns the revision of the archive that a rebuild would take from dir.
func (b *bench) newestRevision(dir string) (uint64, error) {
	file := filepath.Join(b.Base, "backup.tgz")
	defer os.Remove(file) // the next one may be of another cluster
	cmd := exec.Command(b.Binary, "snapshot", "copy", dir, file, "-o", "json", "--quiet")
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return 0, fmt.Errorf("%s: %w", cmd, err)
	}
	var chosen struct {
		Revision uint64 `json:"revision"`
	}
	err = json.Unmarshal(out, &chosen)
	return chosen.Revision, err
}
