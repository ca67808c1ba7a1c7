package transport_test

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/cpctl/cpctl/test/support/long"
	"github.com/cpctl/cpctl/test/support/peers"
	"github.com/cpctl/cpctl/test/support/simnet"
)

var (
	firstSeed = flag.Uint64("seed", 1, "the first seed of TestSwarm")
	seedCount = flag.Uint64("seeds", 0, "the number of seeds of TestSwarm; 0 means 8, or 200 in a long run")
)

// A seed has several rounds of faults. The cluster must recover after each, because a later restart
// or snapshot could rescue a node that is stuck.
const (
	roundsPerSeed  = 5
	faultsPerRound = 20
	recoveryTime   = 2 * time.Minute
)

// TestSwarm runs Raft with the real transport, log and snapshot store through random faults, and checks
// its safety at every vote, request, write and apply. Each seed selects its own settings and omits about
// half of the faults, because one fault often hides another.
//
// A seed fixes neither the timers nor the scheduling, so a failure may not come back. Keep its trace, and
// repeat the seed with -count.
//
// Start reading at [checker] for what must hold, and at [faults] and [hazards] for what goes wrong. The
// test copies the wiring of package node, so only test/sim covers the original. bbolt's transactions and
// the snapshot directory never lose power here, and a goroutine pauses only where it calls a store or
// the network.
func TestSwarm(t *testing.T) {
	long.CollectLessOften()
	count := *seedCount
	if count == 0 {
		count = 8
		if long.Run() {
			count = 200
		}
	}
	for i := range count {
		seed := *firstSeed + i
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			simnet.Run(t, func(t *testing.T) { runSwarm(t, seed) })
		})
	}
}

// swarm is the cluster of one seed.
type swarm struct {
	settings
	*checker
	net    *simnet.Network
	nodes  []*node
	storms atomic.Int32 // number of storms in progress
	calm   atomic.Bool  // no hazard strikes while the cluster recovers
}

func runSwarm(t *testing.T, seed uint64) {
	rng := rand.New(rand.NewPCG(seed, 0))
	s := &swarm{settings: drawSettings(rng), checker: newChecker(), net: simnet.Of(t)}
	s.net.SetLatency(s.Latency)
	ca := peers.NewCA(t)
	for i := range s.Voters + s.Nonvoters {
		s.nodes = append(s.nodes, newNode(t, s, ca, i+1))
	}
	var running sync.WaitGroup
	for _, n := range s.nodes {
		running.Go(n.run)
	}

	for round := 0; round < roundsPerSeed && !s.ended.Load(); round++ {
		s.calm.Store(false)
		for range faultsPerRound {
			s.injectFault(rng)
		}
		s.calm.Store(true)
		s.note("the faults end")
		s.awaitRecovery()
	}
	s.ended.Store(true)
	running.Wait()

	if report := s.report(); report != "" {
		t.Errorf("%s\nsettings: %+v\nrepeat: go test ./internal/node/transport -run Swarm -seed %d -seeds 1 -count 100 -failfast",
			report, s.settings, seed)
	}
}

// awaitRecovery checks that all members apply the whole history, and one more entry.
func (s *swarm) awaitRecovery() {
	want := s.historyLength() + 1
	deadline := time.Now().Add(recoveryTime)
	for !s.ended.Load() {
		err := s.hasApplied(want)
		if err == nil {
			return
		}
		s.check(time.Now().Before(deadline), "the cluster does not recover: %v", err)
		time.Sleep(electionTimeout)
	}
}

// hasApplied returns an error unless there is a leader, and all its members have applied count entries.
func (s *swarm) hasApplied(count int64) error {
	leader := s.leader()
	if leader == nil {
		return errors.New("there is no leader")
	}
	for _, n := range s.nodes {
		isMember := slices.ContainsFunc(leader.members(), n.is)
		if applied := n.current.Load().applied.Load(); isMember && applied < count {
			return fmt.Errorf("%s has applied %d of %d entries", n.name, applied, count)
		}
	}
	return nil
}

// leader returns the running leader with the latest term, or nil.
func (s *swarm) leader() (leader *process) {
	for _, n := range s.nodes {
		p := n.current.Load()
		if p == nil || p.raft.State() != raft.Leader {
			continue
		}
		if leader == nil || p.raft.CurrentTerm() > leader.raft.CurrentTerm() {
			leader = p
		}
	}
	return leader
}
