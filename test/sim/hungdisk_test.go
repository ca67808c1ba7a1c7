//go:build integration

package sim

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/support/long"
	"github.com/cpctl/cpctl/test/support/mixture"
)

// hungDisks changes the members of a cluster in which some disks hang. A node with such a disk responds to polls and
// heartbeats, but stores nothing.
type hungDisks struct {
	t       *testing.T
	m       *mixture.Mixture
	sim     *simulator
	members []*live.Node          // all are voters
	hung    map[*live.Node]func() // the function ends the hang
}

// runHungDisks runs a round with the given number of voters.
func runHungDisks(t *testing.T, voters int, run func(*hungDisks)) {
	runRound(t, &totals{rarePaths: map[string]int{}}, func(m *mixture.Mixture, sim *simulator) {
		h := &hungDisks{t: sim.t, m: m, sim: sim, members: slices.Clone(m.Nodes), hung: map[*live.Node]func(){}}
		defer func() {
			for n := range h.hung {
				h.heal(n)
			}
			for _, n := range m.Nodes {
				n.Off() // those that were removed exit by themselves
			}
		}()
		m.Voting()
		run(h)
	}, func(s *settings) { s.nodes = voters })
}

func (h *hungDisks) hang(n *live.Node) {
	time.Sleep(2 * time.Second) // the node stores all earlier entries, so that it lacks nothing until the next write
	h.t.Logf("the disk of %s hangs", n.Name)
	h.hung[n] = h.sim.disks.hang(n)
}

func (h *hungDisks) heal(n *live.Node) {
	h.t.Logf("the disk of %s works again", n.Name)
	h.hung[n]()
	delete(h.hung, n)
}

// working returns the members whose disks work, except for the given ones.
func (h *hungDisks) working(except ...*live.Node) []*live.Node {
	return slices.DeleteFunc(slices.Clone(h.members), func(n *live.Node) bool { return h.hung[n] != nil || slices.Contains(except, n) })
}

// leader returns the current leader, as a member with a working disk knows it.
func (h *hungDisks) leader() *live.Node {
	view := h.m.As(h.t)
	view.Nodes = h.working()
	return view.Leader()
}

// remove requests a removal, which must succeed if the other voters have a working majority, and be refused otherwise.
func (h *hungDisks) remove(gone *live.Node) {
	remaining := h.working(gone)
	isSafe := 2*len(remaining) > len(h.members)-1
	through := gone
	if len(remaining) > 0 {
		through = remaining[0]
	}

	client := rpc.NewClient(rpc.Options{Servers: []string{through.Server()}})
	defer client.Close()
	ctx, cancel := context.WithTimeout(h.t.Context(), live.Patience)
	defer cancel()
	_, err := client.Remove(ctx, cluster.RemoveRequest{Name: gone.Name})
	h.t.Logf("remove %s: %v", gone.Name, err)

	if isSafe {
		require.NoError(h.t, err, "the removal of %s", gone.Name)
		h.members = slices.DeleteFunc(h.members, func(n *live.Node) bool { return n == gone })
	} else if !errors.Is(err, store.ErrRefused) {
		h.t.Fatalf("the removal of %s = %v, want ErrRefused", gone.Name, err)
	}
	timeWrite(h.t, h.working()[0])
}

// removeHung removes every member with a hung disk, which must never need a recovery.
func (h *hungDisks) removeHung() {
	for _, n := range slices.Clone(h.members) {
		if h.hung[n] != nil {
			h.remove(n)
		}
	}
	require.Len(h.t, h.m.StatusAt(h.leader()).Nodes, len(h.working()))
}

// The hung voter has the whole log when the removal is requested.
func TestRemovalBesideADiskThatHungWhileIdle(t *testing.T) {
	runHungDisks(t, 3, func(h *hungDisks) {
		leader := h.leader()
		followers := h.working(leader)
		h.hang(followers[0])

		h.remove(followers[1])
		h.remove(leader)
		h.removeHung()
		require.Len(h.t, h.members, 2)
	})
}

// While disks hang and recover, exactly those removals succeed after which writes continue.
func TestRemovalsBesideRandomHungDisks(t *testing.T) {
	rounds := 3
	if long.Large() {
		rounds = 20
	}
	for round, start := 0, time.Now(); !t.Failed() && (round < rounds || time.Since(start) < *duration); round++ {
		runHungDisks(t, 5, func(h *hungDisks) {
			rng := rand.New(rand.NewPCG(h.sim.rng.Uint64(), 0))
			for step := 0; step < 12 && len(h.members) > 1; step++ {
				n := pick(rng, h.members...)
				keepsMajority := 2*len(h.working(n)) > len(h.members)
				switch choice := rng.IntN(6); {
				case choice < 3 && keepsMajority && h.hung[n] == nil && n != h.leader():
					h.hang(n)
				case choice == 3 && h.hung[n] != nil:
					h.heal(n)
					time.Sleep(time.Minute) // it catches up
				case choice == 4:
					timeWrite(h.t, pick(rng, h.working()...))
				case choice >= 3 || len(h.hung) > 0:
					h.remove(n)
				}
			}
			h.removeHung()
		})
	}
}
