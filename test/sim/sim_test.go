//go:build integration

// Post-quantum key exchange makes the many TLS handshakes more expensive.
//go:debug tlsmlkem=0

package sim

import (
	"cmp"
	"flag"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/cpctl/cpctl/internal/base/testhook"
	"github.com/cpctl/cpctl/internal/files/freshness"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/mistakes"
	"github.com/cpctl/cpctl/test/support/issuer"
	"github.com/cpctl/cpctl/test/support/long"
	"github.com/cpctl/cpctl/test/support/mixture"
	"github.com/cpctl/cpctl/test/support/simnet"
)

var (
	duration  = flag.Duration("duration", 0, "keep starting new rounds for this much real time")
	fixedSeed = flag.Uint64("seed", 0, "use this seed in every round; 0 selects random seeds")
)

const (
	// faultsPerRound limits the size of the state, and with it the cost of the checks.
	faultsPerRound = 16
	// shortFaults is the number of faults in a short run.
	shortFaults = 8
	// longCPU is the CPU time of a long run. It is extended up to maxCPU while a rare path has
	// not run, or while a mistake planted by test/mistakes has not been caught.
	longCPU = 22 * time.Second
	maxCPU  = 3 * time.Minute

	// shortMirrorFaults and longMirrorCPU are the corresponding limits of the test of mirrors.
	shortMirrorFaults = 5
	longMirrorCPU     = 8 * time.Second
)

func TestMain(m *testing.M) {
	long.TempInMemory()
	testhook.MinTrailingLogs = 1
	slog.SetDefault(slog.New(slog.DiscardHandler))
	debug.SetGCPercent(400) // the heap is small, and nodes allocate large buffers when they start
	os.Exit(m.Run())
}

// Under overlapping faults of every kind, the history is linearizable, every acknowledged
// write takes effect once, and all nodes go through the same states.
func TestSimulatedFaults(t *testing.T) {
	total := &totals{rarePaths: map[string]int{}}
	if *duration == 0 && !long.Run() {
		runRound(t, total, func(m *mixture.Mixture, _ *simulator) { m.Run(shortFaults, 0) })
		return
	}

	// test/mistakes first runs this test with no mistake. That run need not wait for the rare paths.
	mistake, injecting := os.LookupEnv(mistakes.Variable)
	needsRarePaths := func() bool { return !injecting && len(total.missingPaths()) > 0 }
	start, startCPU := time.Now(), cpuTime()
	done := func() bool {
		if *duration > 0 {
			return time.Since(start) >= *duration
		}
		if needsRarePaths() || mistake != "" {
			return cpuTime()-startCPU >= maxCPU
		}
		return cpuTime()-startCPU >= longCPU
	}
	for !t.Failed() && !done() {
		runRound(t, total, func(m *mixture.Mixture, _ *simulator) { m.Run(faultsPerRound, 0) })
	}

	cpu := cpuTime() - startCPU
	t.Logf("%d rounds, %d faults, %d operations, %s of simulated time", total.rounds, total.faults, total.operations, total.simulated.Round(time.Second))
	t.Logf("%s of CPU time: %.0f faults per CPU hour", cpu.Round(time.Second), float64(total.faults)/cpu.Hours())
	t.Logf("rare paths: %v", total.rarePaths)
	if needsRarePaths() && !t.Failed() {
		t.Errorf("these paths never ran: %q", total.missingPaths())
	}
}

// While joins and removals overlap, the history is linearizable, and every remaining node becomes a voter.
func TestSimulatedMembershipChanges(t *testing.T) {
	fiveNodes := func(s *settings) { s.nodes = 5 }
	run := func(m *mixture.Mixture, _ *simulator) { m.RunWithMembershipChanges() }
	start, total := time.Now(), &totals{rarePaths: map[string]int{}}
	for !t.Failed() && (total.rounds < 5 || time.Since(start) < *duration) {
		runRound(t, total, run, fiveNodes)
	}

	// This round removes a node, and then picks each of the other four for a removal through that node.
	const everyMemberIsPicked = 14422251527193019078
	runSeed(t, everyMemberIsPicked, total, run, fiveNodes)
	t.Logf("%d rounds, %d joins and removals", total.rounds, total.faults)
}

// Under faults of the cluster and of the mirrors, --wait, the age of the files and readiness
// agree with what a reader finds, and revocations take effect.
func TestSimulatedMirrors(t *testing.T) {
	useWallClock(t)
	jwts := issuer.New(t) // it only signs, because the trust contains its keys

	start, startCPU := time.Now(), cpuTime()
	faults, more := shortMirrorFaults, func() bool { return false }
	if *duration > 0 {
		faults, more = 2*faultsPerRound, func() bool { return time.Since(start) < *duration }
	} else if long.Run() {
		faults, more = faultsPerRound, func() bool { return cpuTime()-startCPU < longMirrorCPU }
	}

	total, checks := &totals{rarePaths: map[string]int{}}, map[string]int{}
	for again := true; again; again = !t.Failed() && more() {
		runRound(t, total, func(m *mixture.Mixture, sim *simulator) {
			for signal, n := range m.RunMirrors(faults, jwts, sim.states.history) {
				checks[signal] += n
			}
		})
	}
	t.Logf("%d rounds, %d faults, %s of simulated time, %s of CPU time; signals checked: %v",
		total.rounds, total.faults, total.simulated.Round(time.Second), (cpuTime() - startCPU).Round(time.Second/10), checks)
}

// With partitions, crashes of nodes and hours of waiting, --wait-all succeeds only if every mirror has
// the change, and it succeeds again once the mirrors have returned or stopped.
func TestSimulatedWaitAll(t *testing.T) {
	useWallClock(t)
	jwts := issuer.New(t)
	episodes, maxOutage := 1, 10*time.Second
	if long.Run() || *duration > 0 {
		episodes, maxOutage = 3, time.Hour
	}
	fewHeartbeats := func(s *settings) { s.nodes, s.timeout, s.snapshotInterval = 3, 5*time.Second, time.Minute }

	start, startCPU := time.Now(), cpuTime()
	total, events := &totals{rarePaths: map[string]int{}}, map[string]int{}
	for again := true; again; again = !t.Failed() && time.Since(start) < *duration {
		runRound(t, total, func(m *mixture.Mixture, sim *simulator) {
			for event, n := range m.RunWaitAll(episodes, maxOutage, jwts, sim.states.history) {
				events[event] += n
			}
		}, fewHeartbeats)
	}
	t.Logf("%d rounds, %s of simulated time, %s of CPU time; %v",
		total.rounds, total.simulated.Round(time.Second), (cpuTime() - startCPU).Round(time.Second/10), events)
}

// useWallClock makes the ages of files use the wall clock, because the kernel's boot clock is not simulated.
func useWallClock(t *testing.T) {
	bootID := filepath.Join(t.TempDir(), "boot_id")
	if err := os.WriteFile(bootID, []byte("simulated"), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv(freshness.BootIDEnv, bootID)
}

// settings are the parameters of one round.
type settings struct {
	nodes   int
	latency time.Duration

	// Each start of a node selects a heartbeat and election timeout between timeout and
	// timeout+timeoutSpread.
	timeout       time.Duration
	timeoutSpread time.Duration

	snapshotInterval  time.Duration
	snapshotThreshold int
	trailingLogs      int

	callers  int
	maxPause time.Duration
}

func drawSettings(rng *rand.Rand) settings {
	const ms = time.Millisecond
	threshold := pick(rng, 1, 2, 16, 64)
	interval := pick(rng, 1000*ms, 2000*ms)
	if threshold > 2 {
		interval *= 3
	}
	return settings{
		nodes:             pick(rng, 3, 3, 3, 3, 3, 3, 4, 5),
		latency:           pick(rng, ms/10, ms, 4*ms, 10*ms),
		timeout:           pick(rng, 250*ms, 500*ms, 500*ms, 1000*ms),
		timeoutSpread:     pick(rng, 0, 250*ms, 1000*ms),
		snapshotInterval:  interval,
		snapshotThreshold: threshold,
		trailingLogs:      pick(rng, 1, threshold),
		callers:           pick(rng, 3, 4, 6),
		maxPause:          pick(rng, 300*ms, 600*ms),
	}
}

func (s settings) String() string {
	return fmt.Sprintf("%d nodes, latency %s, timeouts %s to %s, snapshot check every %s, threshold %d, %d trailing entries, %d clients pausing up to %s",
		s.nodes, s.latency, s.timeout, s.timeout+s.timeoutSpread, s.snapshotInterval, s.snapshotThreshold, s.trailingLogs, s.callers, s.maxPause)
}

func pick[T any](rng *rand.Rand, choices ...T) T { return choices[rng.IntN(len(choices))] }

// runRound calls run with the mixture of a new cluster, and adds the results to total.
func runRound(t *testing.T, total *totals, run func(*mixture.Mixture, *simulator), overrides ...func(*settings)) {
	runSeed(t, cmp.Or(*fixedSeed, rand.Uint64()), total, run, overrides...)
}

// runSeed is like runRound, with the given seed.
func runSeed(t *testing.T, seed uint64, total *totals, run func(*mixture.Mixture, *simulator), overrides ...func(*settings)) {
	rng := rand.New(rand.NewPCG(seed, 0))
	s := drawSettings(rng)
	for _, override := range overrides {
		override(&s)
	}
	command := func(int) string {
		return fmt.Sprintf("go test -tags integration ./test/sim -run %s -duration 1m -seed %d", t.Name(), seed)
	}

	t.Run(fmt.Sprint(seed), func(t *testing.T) {
		simnet.Run(t, func(t *testing.T) {
			t.Log(s)
			start := time.Now()
			sim := newSimulator(t, s, rng)
			m := mixture.New(t, live.FoundSimulated(t, s.nodes, sim), mixture.Options{
				Seed:         seed,
				Command:      command,
				Callers:      s.callers,
				MaxPause:     s.maxPause,
				TrailingLogs: s.trailingLogs,
				Latency:      s.latency,
			})
			run(m, sim)
			total.add(m, sim, time.Since(start))
		})
	})
}

// totals are the sums over all rounds.
type totals struct {
	rounds     int
	faults     int
	operations int
	simulated  time.Duration
	rarePaths  map[string]int
}

func (t *totals) add(m *mixture.Mixture, sim *simulator, simulated time.Duration) {
	faults, operations := m.Counts()
	t.rounds++
	t.faults += faults
	t.operations += operations
	t.simulated += simulated

	t.rarePaths["snapshot installed"] += m.Logged("Installed remote snapshot")
	t.rarePaths["raft restarted"] += m.Logged("restarting raft")
	t.rarePaths["transfer stuck"] += m.Logged("leadership transfer timeout")
	t.rarePaths["stage dropped"] += sim.states.dropped()
}

// missingPaths returns the rare paths that have not run.
func (t *totals) missingPaths() []string {
	names := slices.Sorted(maps.Keys(t.rarePaths))
	return slices.DeleteFunc(names, func(name string) bool { return t.rarePaths[name] > 0 })
}

// cpuTime returns the user and system time that this process has used.
func cpuTime() time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		panic(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
