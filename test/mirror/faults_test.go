//go:build integration

package mirror

import (
	"context"
	"errors"
	"flag"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/support/load"
	"github.com/cpctl/cpctl/test/support/long"
)

var (
	faultRounds = flag.Int("rounds", 1, "how often TestMirrorsConvergeUnderFaults injects each fault, before and after the recovery")
	faultSeed   = flag.Uint64("seed", 0, "seed for the faults and writes of TestMirrorsConvergeUnderFaults; 0 picks one")
)

// TestMirrorsConvergeUnderFaults checks that mirrors under continuous writes never publish a
// partial or older state, converge to the leader's files, and store no other
// tenants. For a longer run:
//
//	go test -tags integration ./test/mirror -run Faults -rounds 20 -timeout 60m
func TestMirrorsConvergeUnderFaults(t *testing.T) {
	long.Test(t)
	t.Parallel()
	seed := *faultSeed
	if seed == 0 {
		seed = rand.Uint64()
	}
	t.Logf("seed %d", seed)

	tr := newTrial(t, seed)
	tr.injectFaults()
	tr.recoverCluster()
	tr.injectFaults()
	tr.stopLoad()
}

// injectFaults starts the load and injects every fault once per round, in random order.
func (tr *trial) injectFaults() {
	faults := []struct {
		name   string
		inject func()
	}{
		{"killing the leader", tr.killLeader},
		{"isolating a mirror's member", tr.isolateMember},
		{"isolating a mirror", tr.isolateMirror},
		{"killing the mirrors", tr.killMirrors},
		{"a restore", tr.restore},
	}

	tr.startLoad()
	for range *faultRounds {
		for _, i := range tr.rng.Perm(len(faults)) {
			tr.writers.Findings.After("%s", faults[i].name)
			tr.awaitWrites()
			faults[i].inject()
			tr.verify()
		}
	}
}

func (tr *trial) killLeader() {
	leader := tr.Leader()
	leader.Kill()
	tr.awaitWrites()
	leader.Start()
}

// isolateMember cuts a node off from the other nodes. Its mirrors can still
// reach it, but must switch to another node.
func (tr *trial) isolateMember() {
	member, others := memberOf(tr.world, tr.anyMirror().Mirror)
	for _, other := range others {
		tr.Net.Cut(member, other)
		tr.Net.Cut(other, member)
	}
	tr.awaitWrites()
	tr.awaitProgress()
	tr.Net.Heal()
}

func (tr *trial) isolateMirror() {
	m := tr.anyMirror()
	for _, n := range tr.Nodes {
		tr.Net.Cut(m.Node, n)
		tr.Net.Cut(n, m.Node)
	}
	tr.awaitWrites()
	tr.Net.Heal()
}

func (tr *trial) killMirrors() {
	for _, m := range tr.mirrors {
		m.Kill()
		tr.writers.More(tr.t, 1+tr.rng.IntN(10))
		m.Start()
	}
}

// restore restores the archive that the last check saved, while the writers continue. One
// mirror is down meanwhile.
func (tr *trial) restore() {
	absent := tr.anyMirror()
	absent.Kill()
	client := tr.client(0)
	defer client.Close()
	ctx, cancel := context.WithTimeout(tr.t.Context(), live.Patience)
	defer cancel()

	write := tr.writers.BeginRestore("restorer", tr.archive)
	for {
		_, err := tr.writers.Send(ctx, load.Restorer{Client: client, Archive: tr.archive}, write)
		interrupted := errors.Is(err, store.ErrUnavailable) || errors.Is(err, store.ErrConflict)
		if !interrupted || ctx.Err() != nil {
			check(tr.t, err)
			break
		}
	}
	tr.awaitWrites()
	absent.Start()
}

// recoverCluster recovers from a node that lacks changes that the mirrors have published, and then
// rejoins the other nodes. One mirror is off during the recovery.
func (tr *trial) recoverCluster() {
	tr.writers.Findings.After("the loss of a majority")
	i := tr.rng.IntN(len(tr.Nodes))
	survivor, lost := tr.Nodes[i], slices.Delete(slices.Clone(tr.Nodes), i, i+1)
	survivor.Kill()
	tr.awaitWrites()
	tr.awaitProgress()
	tr.writers.Stop()
	absent := tr.anyMirror()
	absent.Kill()
	for _, n := range lost {
		n.Kill()
	}
	r, err := live.Run(tr.Dir, nil, "recover", "run", "--dir", survivor.Dir, "--yes")
	if check(tr.t, err); r.Exit != 0 {
		tr.t.Fatalf("recover: exit %d\n%s", r.Exit, r.Stderr)
	}

	// Only a recovery may move a mirror to an older state, so use new readers
	// after it.
	tr.stopLoad()
	before := tr.newestRevision()
	survivor.Start()
	tr.Await(survivor)
	absent.Start()
	for _, m := range tr.mirrors {
		m.Logs("the cluster was recovered")
		m.Matches(survivor, m.tenants...)
	}
	if after := tr.newestRevision(); after >= before {
		tr.t.Errorf("the recovery moved the mirrors from revision %d to %d, so it lost nothing", before, after)
	}

	for _, n := range lost {
		check(tr.t, os.RemoveAll(n.Dir))
		n.Flags = append([]string{"--join", survivor.Server()}, strings.Fields(trialFlags)...)
		n.Start()
		tr.Await(n)
	}
	tr.Voting()
}
