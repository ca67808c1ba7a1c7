//go:build integration

package sim

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cpctl/cpctl/internal/node/recovery"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/support/files"
	"github.com/cpctl/cpctl/test/support/long"
	"github.com/cpctl/cpctl/test/support/mixture"
)

const (
	// restartDelay is systemd's RestartSec. A machine takes at least as long to boot from another disk.
	restartDelay = 2 * time.Second

	exitIntegrity = 11
)

// Any subset of the members returns to an earlier copy of its disk. Acknowledged changes may then be lost,
// so the history is not linearizable. Still, no member confirms a change that it lacks.
func TestSimulatedReverts(t *testing.T) {
	rounds := 4
	if long.Large() {
		rounds = 40
	}
	start, total, events := time.Now(), &totals{rarePaths: map[string]int{}}, map[string]int{}
	for !t.Failed() && (total.rounds < rounds || time.Since(start) < *duration) {
		runRound(t, total, func(m *mixture.Mixture, sim *simulator) {
			r := newReverter(m, sim, events)
			r.runRandom()
		}, withoutCompaction)
	}
	t.Logf("%d rounds: %v", total.rounds, events)
	if events["confirmations"] == 0 {
		t.Error("no member has confirmed anything")
	}
}

// withoutCompaction keeps the whole log. A member that first returns after compaction goes unnoticed.
func withoutCompaction(s *settings) { s.trailingLogs = 10_000 }

// reverter reverts disks, restarts the nodes that exit, and checks what the members confirm.
type reverter struct {
	t      *testing.T
	m      *mixture.Mixture
	sim    *simulator
	events map[string]int

	copies  map[*live.Node][]string
	exited  map[*live.Node]time.Time // the nodes that wait for their restart
	alarmed map[*live.Node]bool      // the nodes that have ever exited by themselves
	changes int
}

func newReverter(m *mixture.Mixture, sim *simulator, events map[string]int) *reverter {
	sim.t.Cleanup(func() {
		for _, n := range m.Nodes {
			n.Off() // some have exited by themselves
		}
	})
	return &reverter{t: sim.t, m: m, sim: sim, events: events,
		copies: map[*live.Node][]string{}, exited: map[*live.Node]time.Time{}, alarmed: map[*live.Node]bool{}}
}

// runRandom copies the disks at two times, and reverts some of them after further changes and elections.
// Each other member keeps running, or is away for a while, so that either side may win.
func (r *reverter) runRandom() {
	rng, nodes := r.sim.rng, r.m.Nodes
	for range 2 {
		r.copyDisks(nodes...)
		for range 1 + rng.IntN(6) {
			timeWrite(r.t, pick(rng, nodes...))
			if rng.IntN(6) == 0 {
				r.transferTo(pick(rng, nodes...))
			}
		}
	}

	var reverted []*live.Node
	returns := map[int][]func(){} // by step
	for i, at := range rng.Perm(len(nodes)) {
		n, step := nodes[at], rng.IntN(12)
		switch fate := rng.IntN(8); {
		case i == 0 || fate < 4:
			reverted = append(reverted, n)
		case fate < 6:
			n.Kill()
			returns[step] = append(returns[step], n.Start)
		case fate == 6:
			returns[step] = append(returns[step], r.m.Isolate(n))
		}
	}
	r.revert(reverted...)

	for step := range 20 {
		for _, comeBack := range returns[step] {
			comeBack()
		}
		r.change()
		r.sleep(pick(rng, 0, 0, 50*time.Millisecond, time.Second))
	}
	r.events["stopped members"] += len(r.alarmed)
}

func (r *reverter) transferTo(n *live.Node) {
	timeCall(r.t, n, (*rpc.Client).Transfer, cluster.TransferRequest{Name: n.Name})
}

// copyDisks copies the data directories of running nodes at one instant.
func (r *reverter) copyDisks(nodes ...*live.Node) {
	synctest.Wait()
	for _, n := range nodes {
		dir, err := os.Readlink(n.Dir)
		saved := filepath.Join(r.t.TempDir(), n.Name)
		if err == nil {
			err = files.CopyDir(dir, saved)
		}
		if err != nil {
			r.t.Fatal(err)
		}
		r.copies[n] = append(r.copies[n], saved)
	}
}

// revert boots each node from one of its copies.
func (r *reverter) revert(nodes ...*live.Node) {
	r.sim.states.allowForks()
	for _, n := range nodes {
		r.t.Logf("%s is reverted", n.Name)
		n.Kill()
		dir, err := r.sim.newDir(n)
		if err == nil {
			err = files.CopyDir(pick(r.sim.rng, r.copies[n]...), dir)
		}
		if err != nil {
			r.t.Fatal(err)
		}
	}
	time.Sleep(restartDelay)
	for _, n := range nodes {
		n.Start()
	}
	r.events["reverted disks"] += len(nodes)
}

// sleep waits, and meanwhile restarts the nodes that exit, as a service manager does.
func (r *reverter) sleep(d time.Duration) {
	for end := time.Now().Add(d); ; time.Sleep(50 * time.Millisecond) {
		for _, n := range r.m.Nodes {
			r.supervise(n)
		}
		if !time.Now().Before(end) {
			return
		}
	}
}

func (r *reverter) supervise(n *live.Node) {
	exitedAt, waits := r.exited[n]
	switch {
	case !n.Deserted():
		return
	case n.ExitCode() != exitIntegrity:
		r.t.Fatalf("node %s has exited with %d\n%s", n.Name, n.ExitCode(), n.LogTail())
	case !waits:
		r.exited[n], r.alarmed[n] = time.Now(), true
	case time.Since(exitedAt) >= restartDelay:
		delete(r.exited, n)
		n.Start()
		synctest.Wait()
		if n.Running() {
			r.t.Fatalf("node %s runs again after it has stopped with exit code 11", n.Name)
		}
	}
}

// change creates a tenant through any node. If that succeeds, it checks the confirmations as --wait collects them.
func (r *reverter) change() {
	client := rpc.NewClient(rpc.Options{Servers: []string{pick(r.sim.rng, r.m.Nodes...).Server()}})
	defer client.Close()
	ctx, cancel := context.WithTimeout(r.t.Context(), 3*time.Second)
	defer cancel()

	r.changes++
	slug := fmt.Sprint("after-", r.changes)
	written, err := client.Write(ctx, &mutation.Request{Op: mutation.OpTenantCreate, Name: slug})
	if err != nil {
		return
	}
	for ctx.Err() == nil {
		answer, err := client.Confirmations(ctx, cluster.WaitRequest{Index: written.Index, WaitMS: 500})
		if err != nil {
			return
		}
		for _, n := range r.m.Nodes {
			if !slices.ContainsFunc(answer.Nodes.Unconfirmed, func(u cluster.Unconfirmed) bool { return u.Name == n.Name }) {
				r.checkConfirmation(n, slug)
			}
		}
		if answer.Nodes.Pending == 0 {
			return
		}
		time.Sleep(100 * time.Millisecond)
	}
}

func (r *reverter) checkConfirmation(n *live.Node, slug string) {
	_, err := os.Stat(filepath.Join(n.Data(), store.TenantPath(slug)))
	switch {
	case err == nil:
		r.events["confirmations"]++
	case r.sim.states.isUndetectable(n.Name):
		r.events["false confirmations in a reused term"]++
	default:
		r.t.Fatalf("node %s confirms tenant %s, which it lacks\n%s", n.Name, slug, n.LogTail())
	}
}

func (r *reverter) wantAlarmed(want ...*live.Node) {
	r.t.Helper()
	for _, n := range r.m.Nodes {
		if r.alarmed[n] != slices.Contains(want, n) {
			r.t.Fatalf("node %s has stopped: %t, want the opposite\n%s", n.Name, r.alarmed[n], n.LogTail())
		}
	}
}

// wantRecoverable checks that a recovery from a stopped node would keep a tenant.
func (r *reverter) wantRecoverable(n *live.Node, slug string) {
	r.t.Helper()
	dir, err := os.Readlink(n.Dir)
	if err != nil {
		r.t.Fatal(err)
	}
	survivor, err := recovery.Survey(dir, nil)
	if err != nil {
		r.t.Fatal(err)
	}
	defer survivor.Close()
	if !survivor.Intact() || survivor.Image.TenantUID(slug) == "" {
		r.t.Errorf("the directory of node %s is damaged, or lacks tenant %s: %q", n.Name, slug, survivor.Faults)
	}
}

// runRevert runs a scenario on three voters, of which the first leads. Their disks have been copied, and
// since then they have created the tenant "lost".
func runRevert(t *testing.T, scenario func(r *reverter, n1, n2, n3 *live.Node)) {
	runRound(t, &totals{rarePaths: map[string]int{}}, func(m *mixture.Mixture, sim *simulator) {
		r := newReverter(m, sim, map[string]int{})
		r.transferTo(m.Nodes[0])
		time.Sleep(time.Second)
		r.copyDisks(m.Nodes...)
		for range 5 {
			timeWrite(r.t, m.Nodes[0])
		}
		timeCall(r.t, m.Nodes[0], (*rpc.Client).Write, &mutation.Request{Op: mutation.OpTenantCreate, Name: "lost"})
		time.Sleep(time.Second)
		scenario(r, m.Nodes[0], m.Nodes[1], m.Nodes[2])
	}, func(s *settings) {
		*s = settings{nodes: 3, latency: time.Millisecond, timeout: time.Second, snapshotInterval: time.Second, snapshotThreshold: 40, trailingLogs: 1}
	})
}

// Neither later writes, nor an election, nor the leader's snapshot overwrite the last copy of a change.
func TestRevertOfAMajorityKeepsTheLastCopy(t *testing.T) {
	for name, sameTerm := range map[string]bool{"in a later term": false, "in the same term": true} {
		t.Run(name, func(t *testing.T) {
			runRevert(t, func(r *reverter, n1, n2, n3 *live.Node) {
				if sameTerm { // the reverted nodes hold the same election again
					r.transferTo(n2)
					time.Sleep(time.Second)
				}
				n3.Kill()
				r.revert(n1, n2)
				r.m.Await(n1, n2)
				n3.Start()
				r.sleep(20 * time.Second)
				r.wantAlarmed(n3)

				for n1.NewestSnapshot() == 0 || n2.NewestSnapshot() == 0 {
					r.change()
					r.sleep(100 * time.Millisecond)
				}
				r.transferTo(n1)
				r.transferTo(n2)
				r.sleep(20 * time.Second)
				r.wantAlarmed(n3)
				r.wantRecoverable(n3, "lost")
			})
		})
	}
}

// The member with the lost changes wins an election. The two sides must not take turns afterward.
func TestRevertedMembersStayStoppedIfTheyLoseAnElection(t *testing.T) {
	runRevert(t, func(r *reverter, n1, n2, n3 *live.Node) {
		for range 3 {
			r.transferTo(n2)
			r.transferTo(n1)
		}
		time.Sleep(time.Second)
		n3.Kill()
		r.revert(n1, n2)
		timeCall(r.t, n1, (*rpc.Client).Write, &mutation.Request{Op: mutation.OpTenantCreate, Name: "new"})
		time.Sleep(time.Second)

		n1.Kill()
		n3.Start()
		r.sleep(20 * time.Second)
		r.wantAlarmed(n2)
		n1.Start()
		for range 10 {
			r.change()
			r.sleep(2 * time.Second)
		}
		r.wantAlarmed(n1, n2)
		if r.events["confirmations"] > 0 {
			r.t.Error("a change was confirmed, although two of three voters have stopped")
		}
		n3.Kill()
		r.wantRecoverable(n3, "lost")
		r.wantRecoverable(n2, "new")
	})
}

func TestRevertOfOneMemberStopsNobody(t *testing.T) {
	for name, index := range map[string]int{"the leader": 0, "a follower": 1} {
		t.Run(name, func(t *testing.T) {
			runRevert(t, func(r *reverter, _, _, _ *live.Node) {
				n := r.m.Nodes[index]
				r.revert(n)
				timeWrite(r.t, n)
				r.sleep(30 * time.Second)
				r.wantAlarmed()
				if _, err := os.Stat(filepath.Join(n.Data(), store.TenantPath("lost"))); err != nil {
					r.t.Errorf("the reverted node has not caught up: %v", err)
				}
			})
		})
	}
}
