//go:build integration

package sim

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/cpctl/cpctl/internal/base/testhook"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/support/faultdisk"
	"github.com/cpctl/cpctl/test/support/long"
	"github.com/cpctl/cpctl/test/support/mixture"
)

// The checks of TestSimulatedFaults also hold while writes of the log fail, disks are nearly full, and
// entries are so large that requests are truncated.
func TestSimulatedFailingDisks(t *testing.T) {
	rounds := 1
	if long.Run() {
		rounds = 10
	}
	t.Cleanup(func() { testhook.LogDisk, testhook.DiskSpace = nil, nil })

	start, total := time.Now(), &totals{rarePaths: map[string]int{}}
	failedWrites, fullDisks := 0, 0
	for !t.Failed() && (total.rounds < rounds || time.Since(start) < *duration || failedWrites == 0 || fullDisks == 0) {
		if total.rounds >= 30 && min(failedWrites, fullDisks) == 0 {
			t.Fatalf("%d failed writes and %d full disks in %d rounds, want some of each", failedWrites, fullDisks, total.rounds)
		}
		disks := &failingDisks{failed: map[string]bool{}}
		testhook.LogDisk, testhook.DiskSpace = disks.logDisk, disks.space
		runRound(t, total, func(m *mixture.Mixture, _ *simulator) {
			m.RunWithFailingDisks(faultsPerRound, disks)
			fullDisks += m.Logged("disk_full")
		}, oftenKeepLog)
		failedWrites += disks.failedWrites
	}
	t.Logf("%d rounds, %d faults, %d operations, %d failed writes, %d full disks", total.rounds, total.faults, total.operations, failedWrites, fullDisks)
}

// oftenKeepLog lets followers catch up by entries instead of snapshots in most rounds, because only such
// requests are large enough to be truncated.
func oftenKeepLog(s *settings) {
	if s.snapshotThreshold > 1 {
		s.trailingLogs = 256
	}
}

const diskSize = 100 << 30

// failingDisks implements [mixture.FailingDisks].
type failingDisks struct {
	mu        sync.Mutex
	failures  []*logFailure
	shortages []*shortage
	failed    map[string]bool // by data directory, since the last start in it

	failedWrites int
}

type logFailure struct {
	node string
	skip int
}

type shortage struct {
	node string
	free uint64
}

// add puts a fault on one of the lists of d until end is called.
func add[T any](d *failingDisks, list *[]*T, fault *T) (end func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	*list = append(*list, fault)
	return func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		*list = slices.DeleteFunc(*list, func(other *T) bool { return other == fault })
	}
}

func (d *failingDisks) FailLog(n *live.Node, skip int) (end func()) {
	return add(d, &d.failures, &logFailure{n.Name, skip})
}

func (d *failingDisks) SetFree(n *live.Node, free uint64) (end func()) {
	return add(d, &d.shortages, &shortage{n.Name, free})
}

func (d *failingDisks) LogHasFailed(n *live.Node) bool {
	dir, err := os.Readlink(n.Dir)
	d.mu.Lock()
	defer d.mu.Unlock()
	return err == nil && d.failed[dir]
}

// logDisk returns the disk for the log of a node that starts in dir. A failed write stores half of its
// bytes, and a failed sync leaves them all.
func (d *failingDisks) logDisk(dir string) any {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.failed[dir] = false
	return faultdisk.New(func(call, _ string) error {
		if call != "pwrite" && call != "datasync" {
			return nil
		}
		d.mu.Lock()
		defer d.mu.Unlock()
		for _, failure := range d.failures {
			if failure.node != filepath.Base(dir) {
				continue
			}
			failure.skip--
			if failure.skip == -1 {
				d.failed[dir] = true
				d.failedWrites++
				return syscall.EIO
			}
		}
		return nil
	})
}

// space measures the disk of a directory in a node's data directory, which is named after the node.
func (d *failingDisks) space(dir string) (free, total uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	free = diskSize / 2
	for _, s := range d.shortages {
		if slices.Contains(strings.Split(dir, "/"), s.node) {
			free = min(free, s.free)
		}
	}
	return free, diskSize
}
