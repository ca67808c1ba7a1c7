package mixture

import (
	"cmp"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/support/histories"
	"github.com/cpctl/cpctl/test/support/load"
)

// Options configure a Mixture.
type Options struct {
	// Seed determines the faults and the requests of the clients.
	Seed uint64
	// Flags are passed to nodes that join during the run.
	Flags []string
	// Command returns the command line that repeats a run with the given number of faults.
	Command func(faults int) string

	// Callers is the number of concurrent clients. The default is 10.
	Callers int
	// MaxPause is the longest pause between two requests of a client. The default is 60ms.
	MaxPause time.Duration
	// TrailingLogs is the number of entries that nodes keep after a snapshot. The default is 1024.
	TrailingLogs int
	// Latency is the one-way delay of a simulated network. If it is set, the mixture also
	// injects faults that must hit a window of a few round trips.
	Latency time.Duration
}

// Mixture is a cluster with clients, faults and checkers.
type Mixture struct {
	*live.Cluster // includes the nodes that have left

	t          *testing.T
	opts       Options
	voters     int // at the start
	ledger     *load.Ledger
	number     int // of the current part
	current    *part
	schedule   []*event
	counted    int // faults so far
	tally      tally
	gone       map[*live.Node]bool // removed from the cluster
	away       map[*live.Node]bool // killed, and not restarted yet
	leaving    map[*live.Node]bool // being removed, so allowed to exit
	contacts   map[*live.Node]bool // named in the --join flag of a node that may not have joined yet
	linkFaults []*linkFault        // current network faults
	fleet      *fleet              // nil without mirrors
	disks      FailingDisks        // nil unless disks fail

	largeDocuments     bool // see [padding]
	withoutSigningKeys bool // see [Mixture.RunWithRotations]
}

// New returns a mixture for a running cluster.
func New(t *testing.T, c *live.Cluster, opts Options) *Mixture {
	opts.Callers = cmp.Or(opts.Callers, 10)
	opts.MaxPause = cmp.Or(opts.MaxPause, 60*time.Millisecond)
	opts.TrailingLogs = cmp.Or(opts.TrailingLogs, 1024)

	m := &Mixture{
		Cluster:  c,
		t:        t,
		opts:     opts,
		voters:   len(c.Nodes),
		ledger:   load.Open(t, c),
		tally:    newTally(),
		gone:     map[*live.Node]bool{},
		away:     map[*live.Node]bool{},
		leaving:  map[*live.Node]bool{},
		contacts: map[*live.Node]bool{},
	}
	m.tally.term = c.Status().Term
	t.Cleanup(m.reportFailure)
	return m
}

// Run runs parts with random faults until both the number of faults and the duration are
// reached.
func (m *Mixture) Run(faults int, duration time.Duration) {
	m.t.Helper()
	for m.counted < faults || m.now() < duration {
		m.runPart(m.draw())
	}
}

// RunWithoutFaults runs at least two parts without faults, and continues until the given
// number of reads and of updates have succeeded.
func (m *Mixture) RunWithoutFaults(operations int) {
	m.t.Helper()
	did := m.tally.operations
	for m.number < 2 || min(did[histories.Read][histories.Done], did[histories.Update][histories.Done]) < operations {
		if m.now() > 2*live.Patience {
			m.t.Fatalf("too few operations succeeded: %v", did)
		}
		m.runPart(nil)
	}
}

// RunWithPausedLeaders runs one part in which the current leader is paused three times, long
// enough for the others to replace it.
func (m *Mixture) RunWithPausedLeaders() {
	m.t.Helper()
	pause := &fault{name: "pause", do: pauseLeader}
	var plans []plan
	for i := range 3 {
		plans = append(plans, plan{pause, time.Duration(i) * 3 * time.Second, 1500 * time.Millisecond, m.rng(1 << 32)})
	}
	m.runPart(plans)
}

// RunWithMembershipChanges runs one part in which nodes join and leave in quick succession, so
// that the changes overlap.
func (m *Mixture) RunWithMembershipChanges() {
	m.t.Helper()
	plans := m.drawFrom([]*fault{{name: "join", weight: 1, do: join}, {name: "leave", weight: 1, do: leave}}, 4)
	for i := range plans {
		plans[i].at /= 100
	}
	m.runPart(plans)
}

// Counts returns the number of faults and of client operations so far.
func (m *Mixture) Counts() (faults, operations int) {
	for _, outcomes := range m.tally.operations {
		for _, n := range outcomes {
			operations += n
		}
	}
	return m.counted, operations
}

// now returns the time on the clients' clock.
func (m *Mixture) now() time.Duration { return m.ledger.Now() }

// rng returns the random source for one purpose in the current part.
func (m *Mixture) rng(purpose uint64) *rand.Rand {
	return rand.New(rand.NewPCG(m.opts.Seed, uint64(m.number)<<32|purpose))
}
