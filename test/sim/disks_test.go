//go:build integration

package sim

import (
	"context"
	"errors"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/support/long"
	"github.com/cpctl/cpctl/test/support/mixture"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// disks delays the syncs of the nodes' Raft logs. If faults overlap, the longest delay applies.
type disks struct {
	mu     sync.Mutex
	faults []*diskFault
	hangs  sync.Map // node name -> chan struct{}, which is closed when the node's disk works again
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

// hang blocks each sync of a node until end is called.
func (d *disks) hang(n *live.Node) (end func()) {
	works := make(chan struct{})
	d.hangs.Store(n.Name, works)
	return func() { close(works) }
}

// sync sleeps for as long as the node in dir needs for the syncs.
func (d *disks) sync(dir string, syncs int) {
	if works, ok := d.hangs.Load(filepath.Base(dir)); ok {
		<-works.(chan struct{})
	}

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

// pauseAfter loses the leader, and returns how long writes pause and how many elections are held.
func pauseAfter(t *testing.T, m *mixture.Mixture, lose func(*live.Node)) (time.Duration, uint64) {
	t.Helper()
	leader, survivor := m.Leader(), m.Followers()[0]
	timeWrite(t, survivor)
	timeWrite(t, survivor)
	time.Sleep(time.Second + rand.N(time.Second)) // all followers store the writes

	term, began := m.StatusAt(survivor).Term, time.Now()
	lose(leader)
	timeWrite(t, survivor)
	return time.Since(began), m.StatusAt(survivor).Term - term
}

func TestSlowDisksElectALeaderInOneTerm(t *testing.T) {
	for _, tt := range []struct {
		voters int
		sync   time.Duration
	}{
		{3, 250 * time.Millisecond},
		{3, 600 * time.Millisecond},
		{5, 250 * time.Millisecond},
	} {
		runVoters(t, tt.voters, 0, func(t *testing.T, m *mixture.Mixture, d *disks) {
			defer d.slow(tt.sync, m.Nodes...)()
			const losses = 9
			var pauses []time.Duration
			var terms uint64
			for range losses {
				var reconnect func()
				pause, n := pauseAfter(t, m, func(leader *live.Node) { reconnect = m.Isolate(leader) })
				pauses, terms = append(pauses, pause), terms+n
				reconnect()
				time.Sleep(2*time.Second + 8*tt.sync) // the old leader catches up
			}

			// Noticing the loss and retrying take up to 1.1 s, the election 12 syncs, and the write 5.
			slices.Sort(pauses)
			if limit := 1100*time.Millisecond + 17*tt.sync; pauses[losses/2] > limit || terms > losses+2 {
				t.Errorf("%d voters, %s per sync: pauses of %v in %d terms, want a median below %s", tt.voters, tt.sync, pauses, terms, limit)
			}
		})
	}
}

func TestSlowDisksElectALeader(t *testing.T) {
	for _, tt := range []struct {
		name string
		slow int // number of nodes with a slow disk, starting with the followers
		lose func(*live.Node)
	}{
		{"crash", 3, func(n *live.Node) { n.Off() }},
		{"clean stop", 3, func(n *live.Node) { n.Stop() }},
		{"one slow voter", 1, func(n *live.Node) { n.Off() }},
	} {
		runVoters(t, 3, 0, func(t *testing.T, m *mixture.Mixture, d *disks) {
			defer d.slow(250*time.Millisecond, append(m.Followers(), m.Leader())[:tt.slow]...)()
			if pause, _ := pauseAfter(t, m, tt.lose); pause > 20*time.Second {
				t.Errorf("%s: writes paused for %s", tt.name, pause)
			}
		})
	}
}

func TestSlowDisksLeaveNoLongTimeoutAfterAPartition(t *testing.T) {
	runVoters(t, 3, 0, func(t *testing.T, m *mixture.Mixture, d *disks) {
		leader, survivor := m.Leader(), m.Followers()[0]
		speedUp := d.slow(250*time.Millisecond, m.Nodes...)
		timeWrite(t, survivor)
		timeWrite(t, survivor)
		leader.Off()
		reconnect := m.Isolate(survivor)
		speedUp()
		time.Sleep(30 * time.Second)

		reconnect()
		if pause := timeWrite(t, survivor); pause >= 3*time.Second {
			t.Errorf("writes resumed %s after the partition, want less than the timeout for slow disks", pause)
		}
	})
}

// The only voter that can win has measured slow syncs, and asks for pre-votes while the other is down.
func TestSlowDiskThatHasRecoveredDoesNotDelayAnElection(t *testing.T) {
	runVoters(t, 3, 0, func(t *testing.T, m *mixture.Mixture, d *disks) {
		leader, survivor, absent := m.Leader(), m.Followers()[0], m.Followers()[1]
		absent.Kill()
		speedUp := d.slow(900*time.Millisecond, survivor)
		for range 3 {
			timeWrite(t, leader)
		}
		speedUp()
		leader.Kill()
		time.Sleep(1500 * time.Millisecond)

		absent.Start()
		if pause := timeWrite(t, survivor); pause > 2*time.Second {
			t.Errorf("writes resumed %s after the majority was back, want at most 2s", pause)
		}
	})
}

// The voter with the newer log misses the leader first, and is denied because the other still follows it.
// The other is then denied for its older log.
func TestSlowDisksWithUnequalLogsBeginAnElectionPromptly(t *testing.T) {
	for range 4 { // Raft's own random timer sometimes reverses the order
		runVoters(t, 3, 0, func(t *testing.T, m *mixture.Mixture, d *disks) {
			newer, leader, older := m.Nodes[0], m.Nodes[1], m.Nodes[2]
			timeCall(t, leader, (*rpc.Client).Transfer, cluster.TransferRequest{Name: leader.Name})
			defer d.slow(150*time.Millisecond, newer)()
			defer d.slow(250*time.Millisecond, older)()
			timeWrite(t, older)
			timeWrite(t, older)
			time.Sleep(time.Second)

			simnet.Of(t).Cut(leader.Name, older.Name)
			timeWrite(t, leader)
			leader.Kill()

			// Missing the leader and asking twice take 1.1 s. The extended timeout alone is 1.95 s.
			const passed = "pre-vote successful"
			before := m.Logged(passed)
			time.Sleep(1500 * time.Millisecond)
			if m.Logged(passed) == before {
				t.Error("no election has begun 1.5s after the leader's loss")
			}
			timeWrite(t, newer)
		})
	}
}

// The leader's disk is fast, so its Raft gives up on the transfer while the voter writes its term.
// The voter usually takes over, but the old leader may also win a later term.
func TestSlowTransferDoesNotClaimThatTheLeaderRemains(t *testing.T) {
	runVoters(t, 3, 0, func(t *testing.T, m *mixture.Mixture, d *disks) {
		leader, target := m.Leader(), m.Followers()[0]
		defer d.slow(400*time.Millisecond, m.Followers()...)()
		timeWrite(t, leader)
		timeWrite(t, leader)
		time.Sleep(time.Second)

		ctx, cancel := context.WithTimeout(t.Context(), live.Patience)
		defer cancel()
		client := rpc.NewClient(rpc.Options{Servers: []string{leader.Server()}})
		defer client.Close()
		term := m.StatusAt(leader).Term
		_, err := client.Transfer(ctx, cluster.TransferRequest{Name: target.Name})

		var refusal *store.Error
		switch {
		case m.StatusAt(leader).Term == term:
			t.Errorf("Transfer returned before the election: %v", err)
		case err == nil && m.Leader() != target:
			t.Errorf("%s leads, want %s", m.Leader().Name, target.Name)
		case errors.As(err, &refusal) && strings.Contains(refusal.Hint, "remains the leader"):
			t.Errorf("Transfer = %v, with the hint %q", err, refusal.Hint)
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
