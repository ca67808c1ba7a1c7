//go:build integration

package sim

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/support/files"
	"github.com/cpctl/cpctl/test/support/long"
	"github.com/cpctl/cpctl/test/support/mixture"
)

// Copies of any subset of the members start while their originals answer. Whatever restarts afterward,
// no original stops or loses its place.
func TestSimulatedCopies(t *testing.T) {
	rounds := 4
	if long.Large() {
		rounds = 40
	}
	start, total := time.Now(), &totals{rarePaths: map[string]int{}}
	for !t.Failed() && (total.rounds < rounds || time.Since(start) < *duration) {
		runRound(t, total, runCopies)
	}
	t.Logf("%d rounds", total.rounds)
}

func runCopies(m *mixture.Mixture, sim *simulator) {
	t, rng := sim.t, sim.rng
	sim.states.allowForks() // the checker would confuse a running copy with its original
	want := memberAddresses(m)
	clones := cloneSome(m, sim, want)
	timeWrite(t, m.Nodes[0])
	for _, c := range clones {
		c.start()
		defer func() { c.stop() }()
	}
	time.Sleep(restartDelay)

	for range 6 {
		var rebooting []*live.Node
		for _, n := range m.Nodes {
			if rng.IntN(3) == 0 {
				n.Kill() // fails the test if the node has stopped by itself
				rebooting = append(rebooting, n)
			}
		}
		for _, c := range clones {
			if rng.IntN(3) > 0 {
				c.stop()
				c.start()
			}
		}
		time.Sleep(pick(rng, 0, restartDelay, 3*restartDelay))
		for _, n := range rebooting {
			n.Start()
		}

		m.Await(m.Nodes...)
		timeWrite(t, pick(rng, m.Nodes...))
		if got := memberAddresses(m); !maps.Equal(got, want) {
			t.Fatalf("the members are at %v, want %v", got, want)
		}
	}
	m.Identical()
}

// memberAddresses returns the address of each member by its name.
func memberAddresses(m *mixture.Mixture) map[string]string {
	addresses := map[string]string{}
	for _, n := range m.Status().Nodes {
		addresses[n.Name] = n.Address
	}
	return addresses
}

// A clone is a machine with a copy of a member's data directory.
type clone struct {
	sim  *simulator
	node *live.Node
	stop func() // ends the latest run, unless it has exited
}

// cloneSome copies at least one running member. The clones look for each other, as those of a staging
// cluster would, and some still advertise the address of their original.
func cloneSome(m *mixture.Mixture, sim *simulator, addresses map[string]string) (clones []*clone) {
	chosen := sim.rng.Perm(len(m.Nodes))[:1+sim.rng.IntN(len(m.Nodes))]
	var listen []string
	for i := range chosen {
		listen = append(listen, fmt.Sprintf("127.0.1.%d:7700", i+1))
	}

	synctest.Wait()
	for i, at := range chosen {
		original := m.Nodes[at]
		name := original.Name + "-copy"
		n := &live.Node{
			Name:  name,
			Dir:   filepath.Join(m.Dir, name),
			Log:   filepath.Join(m.Dir, name+".log"),
			Flags: []string{"--listen", listen[i], "--join", strings.Join(listen, ",")},
		}
		if sim.rng.IntN(3) == 0 {
			n.Flags = append(n.Flags, "--advertise", addresses[original.Name])
		}

		from, err := os.Readlink(original.Dir)
		if err != nil {
			sim.t.Fatal(err)
		}
		to, err := sim.newDir(n)
		if err == nil {
			err = files.CopyDir(from, to)
		}
		if err != nil {
			sim.t.Fatal(err)
		}
		clones = append(clones, &clone{sim: sim, node: n})
	}
	return clones
}

func (c *clone) start() {
	signal, wait := c.sim.Start(c.node)
	c.stop = func() {
		signal(syscall.SIGTERM)
		wait()
	}
}
