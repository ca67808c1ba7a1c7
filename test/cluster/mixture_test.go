//go:build integration

package cluster

import (
	"flag"
	"fmt"
	"testing"
	"time"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/support/mixture"
)

var (
	mixFor    = flag.Duration("for", 0, "minimum duration of the fault mixture")
	mixFaults = flag.Int("faults", 0, "minimum number of faults in the mixture; 0 selects a short run")
	mixSeed   = flag.Uint64("seed", 0, "seed for the mixture's faults and requests; 0 selects a random one")
	mixNodes  = flag.Int("nodes", 5, "number of voters in the mixture's cluster")
)

// mixtureFlags make nodes take snapshots often and keep the shortest allowed log, so that a
// node that was down receives a snapshot.
var mixtureFlags = append([]string{"--snapshot-threshold", "16", "--snapshot-interval", "1s", "--trailing-logs", "1024"},
	quickElections...)

// Under overlapping faults of every kind, the history is linearizable, every acknowledged
// write takes effect once, and all nodes agree.
func TestFaultMixtureIsLinearizable(t *testing.T) {
	t.Parallel()
	faults := *mixFaults
	if faults == 0 && *mixFor == 0 {
		faults = times(12, 3)
	}
	m := newMixture(t, live.FoundApart(t, *mixNodes, mixtureFlags...))
	m.Run(faults, *mixFor)
	m.Report()
}

// Without faults, the history of many concurrent clients on every node is linearizable.
func TestConcurrentClientsAreLinearizable(t *testing.T) {
	t.Parallel()
	m := newMixture(t, live.Found(t, 3, mixtureFlags...))
	m.RunWithoutFaults(20)
	m.Report()
}

// A leader is paused while the others elect a new one. When it resumes, it serves no stale
// data to the requests that arrived in the meantime.
func TestDeposedLeaderServesNoStaleReads(t *testing.T) {
	t.Parallel()
	m := newMixture(t, live.Found(t, 3, mixtureFlags...))
	for range times(2, 1) {
		m.RunWithPausedLeaders()
	}
	m.Report()
}

// times returns short if the tests run with -short, and otherwise whole.
func times(whole, short int) int {
	if testing.Short() {
		return short
	}
	return whole
}

func newMixture(t *testing.T, c *live.Cluster) *mixture.Mixture {
	seed := *mixSeed
	if seed == 0 {
		seed = uint64(time.Now().UnixNano())
	}
	t.Logf("seed %d; the network between the nodes: %v", seed, c.Net)

	command := func(faults int) string {
		s := fmt.Sprintf("go test -tags integration ./test/cluster -v -run '^%s$' -timeout 0 -args -seed %d", t.Name(), seed)
		if c.Net != nil {
			s += fmt.Sprintf(" -faults %d -nodes %d", faults, *mixNodes)
		}
		return s
	}
	return mixture.New(t, c, mixture.Options{Seed: seed, Flags: mixtureFlags, Command: command})
}
