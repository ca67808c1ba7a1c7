//go:build integration

package sim

import (
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/support/long"
	"github.com/cpctl/cpctl/test/support/mixture"
)

// disks delays the syncs of the nodes' Raft logs. If faults overlap, the longest delay applies.
type disks struct {
	mu     sync.Mutex
	faults []*diskFault
}

type diskFault struct {
	delay time.Duration
	nodes []*live.Node
}

// slow delays each sync of the nodes until end is called.
func (d *disks) slow(delay time.Duration, nodes ...*live.Node) (end func()) {
	fault := &diskFault{delay, slices.Clone(nodes)}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.faults = append(d.faults, fault)
	return func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.faults = slices.DeleteFunc(d.faults, func(f *diskFault) bool { return f == fault })
	}
}

// sync sleeps for as long as the node in dir needs for the syncs.
func (d *disks) sync(dir string, syncs int) {
	var delay time.Duration
	d.mu.Lock()
	for _, fault := range d.faults {
		if slices.ContainsFunc(fault.nodes, func(n *live.Node) bool { return n.Name == filepath.Base(dir) }) {
			delay = max(delay, fault.delay)
		}
	}
	d.mu.Unlock()
	time.Sleep(time.Duration(syncs) * delay)
}

// The checks of TestSimulatedFaults also hold while disks are slow.
func TestSimulatedSlowDisks(t *testing.T) {
	faults := shortFaults
	if long.Run() {
		faults = faultsPerRound
	}
	start, total := time.Now(), &totals{rarePaths: map[string]int{}}
	for again := true; again; again = !t.Failed() && time.Since(start) < *duration {
		runRound(t, total, func(m *mixture.Mixture, sim *simulator) { m.RunWithSlowDisks(faults, sim.disks.slow) })
	}
	t.Logf("%d rounds, %d faults, %d operations", total.rounds, total.faults, total.operations)
}

const diskWarning = "this node's disk is slow"

func TestSlowDisksElectALeader(t *testing.T) {
	crash := func(_ *mixture.Mixture, n *live.Node) { n.Off() }
	stop := func(_ *mixture.Mixture, n *live.Node) { n.Stop() }
	isolate := func(m *mixture.Mixture, n *live.Node) { m.Isolate(n) }
	for _, tt := range []struct {
		name   string
		voters int
		sync   time.Duration
		lose   func(*mixture.Mixture, *live.Node)
	}{
		{"crash", 3, 150 * time.Millisecond, crash},
		{"partition", 3, 250 * time.Millisecond, isolate},
		{"clean stop", 3, 250 * time.Millisecond, stop},
		{"five voters", 5, 250 * time.Millisecond, crash},
	} {
		runVoters(t, tt.voters, 0, func(t *testing.T, m *mixture.Mixture, d *disks) {
			leader, survivor := m.Leader(), m.Followers()[0]
			defer d.slow(tt.sync, m.Nodes...)()
			timeWrite(t, survivor)

			began := time.Now()
			tt.lose(m, leader)
			timeWrite(t, survivor)
			pause := time.Since(began)
			t.Logf("%s: writes paused for %s", tt.name, pause)
			if pause > 30*time.Second {
				t.Errorf("%s: the pause is longer than 30s", tt.name)
			}
		})
	}
}

func TestSlowDisksLeaveNoBackoffAfterAPartition(t *testing.T) {
	runVoters(t, 3, 0, func(t *testing.T, m *mixture.Mixture, d *disks) {
		leader, survivor := m.Leader(), m.Followers()[0]
		speedUp := d.slow(250*time.Millisecond, m.Nodes...)
		leader.Off()
		time.Sleep(5 * time.Second) // the second election has begun
		reconnect := m.Isolate(survivor)
		speedUp()
		time.Sleep(30 * time.Second)

		reconnect()
		if pause := timeWrite(t, survivor); pause >= 4*time.Second {
			t.Errorf("writes resumed %s after the partition, want less than the longest backoff", pause)
		}
	})
}

func TestSlowDiskIsNotReportedAsDistance(t *testing.T) {
	runVoters(t, 3, 0, func(t *testing.T, m *mixture.Mixture, d *disks) {
		leader := m.Leader()
		m.Spread(equidistant(150 * time.Millisecond))
		defer d.slow(500*time.Millisecond, leader)()
		var writers sync.WaitGroup
		for i := range 8 {
			writers.Go(func() {
				time.Sleep(time.Duration(i) * 100 * time.Millisecond)
				for began := time.Now(); time.Since(began) < 2*warmUp; {
					timeWrite(t, leader)
				}
			})
		}
		writers.Wait()
		if disk, distance := m.Logged(diskWarning), m.Logged(distanceWarning); disk != 1 || distance != 0 {
			t.Errorf("%d warnings about a disk and %d about distance, want 1 and 0", disk, distance)
		}

		// A route that gets longer is still reported.
		m.Spread(mixture.Regions{0, 0, 300 * time.Millisecond})
		time.Sleep(warmUp)
		if m.Logged(distanceWarning) == 0 {
			t.Error("no node warns about a round trip of 300 ms")
		}
	})
}
