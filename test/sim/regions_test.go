//go:build integration

package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/support/mixture"
)

// All durations in this file are simulated, so they do not depend on the speed of the machine.

var continents = mixture.Regions{80 * time.Millisecond, 150 * time.Millisecond, 220 * time.Millisecond}

const (
	// warmUp is long enough for every follower to ping the other voters.
	warmUp = 15 * time.Second

	distanceWarning = "too long for the heartbeat timeout"
)

func equidistant(roundTrip time.Duration) mixture.Regions {
	return mixture.Regions{roundTrip, roundTrip, roundTrip}
}

// runRegions runs a round with three nodes. They have the default settings, except for a nonzero timeout.
func runRegions(t *testing.T, timeout time.Duration, run func(*testing.T, *mixture.Mixture)) {
	runVoters(t, 3, timeout, func(t *testing.T, m *mixture.Mixture, _ *disks) { run(t, m) })
}

// runVoters is like runRegions, with any number of nodes and with control of their disks.
func runVoters(t *testing.T, voters int, timeout time.Duration, run func(*testing.T, *mixture.Mixture, *disks)) {
	runRound(t, &totals{rarePaths: map[string]int{}}, func(m *mixture.Mixture, sim *simulator) { run(sim.t, m, &sim.disks) }, func(s *settings) {
		*s = settings{nodes: voters, timeout: timeout, latency: 100 * time.Microsecond, callers: s.callers, maxPause: s.maxPause}
	})
}

// timeCall returns how long a call to a node takes, including its retries.
func timeCall[A, R any](t *testing.T, n *live.Node, method func(*rpc.Client, context.Context, A) (R, error), args A) time.Duration {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), live.Patience)
	defer cancel()
	client := rpc.NewClient(rpc.Options{Servers: []string{n.Server()}})
	defer client.Close()
	began := time.Now()
	if _, err := method(client, ctx, args); err != nil {
		t.Fatal(err)
	}
	return time.Since(began)
}

func timeWrite(t *testing.T, n *live.Node) time.Duration {
	t.Helper()
	return timeCall(t, n, (*rpc.Client).Write, &mutation.Request{Op: mutation.OpTenantCreate, Name: fmt.Sprint("t", rand.Uint64())})
}

// The leader is moved to each region in turn, and that region is cut off.
func TestRegionsKeepTheirNewLeader(t *testing.T) {
	var splitVotes uint64
	for _, regions := range []mixture.Regions{continents, equidistant(230 * time.Millisecond)} {
		runRegions(t, 0, func(t *testing.T, m *mixture.Mixture) {
			m.Spread(regions)
			for i, lost := range m.Nodes {
				time.Sleep(5 * time.Second) // the region that was lost catches up
				timeCall(t, lost, (*rpc.Client).Transfer, cluster.TransferRequest{Name: lost.Name})
				time.Sleep(warmUp)

				const elected = "this node is the leader"
				before, survivor := m.Logged(elected), m.Nodes[(i+1)%3]
				term := m.StatusAt(survivor).Term
				reconnect := m.Isolate(lost)
				pause := timeWrite(t, survivor)
				time.Sleep(10 * time.Second)
				timeWrite(t, survivor)
				t.Logf("%v without %s: writes paused for %s", regions, lost.Name, pause)
				splitVotes += m.StatusAt(survivor).Term - term - 1
				if leaders := m.Logged(elected) - before; leaders != 1 {
					t.Errorf("%v without %s: %d new leaders, want 1", regions, lost.Name, leaders)
				}
				reconnect()
			}
			if m.Logged(distanceWarning) > 0 {
				t.Errorf("%v: a node warns about the distance", regions)
			}
		})
	}
	if splitVotes > 1 { // one can happen if a candidate has to open a connection
		t.Errorf("%d terms had no winner", splitVotes)
	}
}

func TestRegionsStayLinearizableWhileEachIsLost(t *testing.T) {
	runRegions(t, 0, func(_ *testing.T, m *mixture.Mixture) { m.RunWithLostRegions(continents) })
}

// A write does not wait for the empty requests of an idle leader.
func TestRegionsCommitInOneRoundTrip(t *testing.T) {
	const roundTrip = 150 * time.Millisecond
	runRegions(t, 0, func(t *testing.T, m *mixture.Mixture) {
		leader := m.Leader()
		m.Spread(equidistant(roundTrip))
		var times []time.Duration
		for range 40 {
			time.Sleep(rand.N(500 * time.Millisecond))
			times = append(times, timeWrite(t, leader))
		}
		slices.Sort(times)
		if times[len(times)-5] > roundTrip*11/10 { // a few writes have to open a connection
			t.Errorf("with a round trip of %s, the writes took %v", roundTrip, times)
		}
	})
}

func TestRegionsTooFarApartAreReportedOnce(t *testing.T) {
	// Both ends of the long link warn, unless they have the suggested timeout.
	for timeout, want := range map[time.Duration]int{0: 2, 2 * time.Second: 0} {
		runRegions(t, timeout, func(t *testing.T, m *mixture.Mixture) {
			m.Spread(mixture.Regions{0, 0, 300 * time.Millisecond})
			time.Sleep(2 * warmUp)
			if warnings, hints := m.Logged(distanceWarning), m.Logged("--heartbeat-timeout 2s"); warnings != want || hints != want {
				t.Errorf("with a timeout of %s: %d warnings and %d hints, want %d", timeout, warnings, hints, want)
			}
		})
	}
}
