//go:build integration

package sim

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/long"
	"github.com/cpctl/cpctl/test/support/mixture"
)

// joinStage is how far a new node has come.
type joinStage string

const (
	applying  joinStage = "applying"  // it has chosen an identity, but has no certificate
	enrolled  joinStage = "enrolled"  // it has a certificate, but is not a member
	admitted  joinStage = "admitted"  // it is a member with an empty log
	replaying joinStage = "replaying" // its log ends before its admission
	caughtUp  joinStage = "caught up" // it serves its state, but does not vote
)

// A node is killed at each stage of its join. Commands do not take it for damaged, and it finishes the
// join after a restart, without any further write.
func TestInterruptedJoinResumes(t *testing.T) {
	for _, way := range []struct {
		name                       string
		moves, compacted, nonVoter bool
		short                      bool // also runs without CPCTL_TEST_LONG
	}{
		{name: "in an idle cluster"},
		{name: "at another address", moves: true, short: true},
		{name: "after compaction", compacted: true},
		{name: "as a non-voter", nonVoter: true},
		{name: "all at once", moves: true, compacted: true, nonVoter: true},
	} {
		for _, stage := range []joinStage{applying, enrolled, admitted, replaying, caughtUp} {
			t.Run(string(stage)+" "+way.name, func(t *testing.T) {
				if !way.short {
					long.Test(t)
				}
				runRound(t, &totals{rarePaths: map[string]int{}}, func(m *mixture.Mixture, sim *simulator) {
					o := &operator{t: sim.t, m: m, sim: sim}
					o.connect(m.Leader())
					o.fill()
					n := m.Add("--join", o.node.Server())
					if way.nonVoter {
						n.Flags = append(n.Flags, "--non-voter")
					}

					o.interruptJoin(n, stage)
					o.examineMembers(n, "")
					if way.compacted {
						o.compactLog()
					}
					if way.moves {
						n.Flags = append(n.Flags, "--listen", "127.0.0.1:7711")
					}
					n.Start()
					o.wantJoined(n, !way.nonVoter)
					if way.compacted && m.Logged("Installed remote snapshot") == 0 {
						o.t.Error("the node has not received a snapshot")
					}
				}, func(s *settings) { *s = settings{nodes: 1, latency: time.Millisecond, timeout: 2 * time.Second} })
			})
		}
	}
}

// interruptJoin starts a node, and kills it at a stage.
func (o *operator) interruptJoin(n *live.Node, stage joinStage) {
	hasFile := func(name string) bool {
		_, err := os.Stat(filepath.Join(n.Dir, name))
		return err == nil
	}
	reached := func() bool {
		applied, _ := o.sim.states.indexesOf(n.Name)
		switch stage {
		case applying:
			return hasFile("joining.json")
		case enrolled:
			return hasFile("node.json")
		case admitted:
			return o.m.Logged("admitted to the cluster") > 0
		case replaying:
			return applied > 0
		}
		return hasFile(filepath.Join("data", store.TenantPath("acme")))
	}

	if stage == applying { // enrolling through a socket takes no time
		o.node.Off()
		defer o.m.Await(o.node)
		defer o.node.Start()
	}
	o.sim.SetLatency(150 * time.Millisecond)
	n.Start()
	poll.Until(o.t, live.Patience, "the new node is "+string(stage), reached)
	if stage == admitted || stage == replaying {
		resume := o.sim.disks.slow(time.Minute, n) // holds the node at this stage
		defer resume()
		o.examineMembers(n, "is joining")
		o.examineAtNewcomer(n)
	}
	n.Off()
	o.sim.SetLatency(time.Millisecond)
}

// examineMembers runs the commands that examine all members. If n is one of them, it must be reported as
// not checked, with a reason that contains the given text.
func (o *operator) examineMembers(n *live.Node, reason string) {
	want := func(command, name string, checked bool, got string, faults int) {
		assert.Zero(o.t, faults, "%s of %s: faults", command, name)
		if name == n.Name {
			assert.False(o.t, checked, "%s checked %s, want it skipped", command, name)
			assert.Contains(o.t, got, reason, "%s of %s", command, name)
		} else {
			assert.True(o.t, checked, "%s skipped %s: %s", command, name, got)
		}
	}
	keys, err := o.client.CheckKeys(o.within(live.Patience), cluster.KeyCheckRequest{Tenant: "acme"})
	o.check("key check", err)
	for _, r := range keys.Nodes {
		want("key check", r.Name, r.Checked, r.Reason, len(r.Refused))
	}
	report, err := o.client.Check(o.within(live.Patience), cluster.CheckRequest{})
	o.check("cluster check", err)
	for _, r := range report.Nodes {
		want("cluster check", r.Name, r.Checked, r.Reason, len(r.Faults))
	}

	members := o.m.StatusAt(o.node).Nodes
	for _, m := range members {
		promoted := m.Name == n.Name && m.Role != "non-voter"
		if promoted || m.Reason == "drift" {
			o.t.Errorf("status: %+v", m)
		}
	}
	wait, err := o.client.Confirmations(o.within(live.Patience), cluster.WaitRequest{WaitMS: 100})
	o.check("wait", err)
	if wait.Nodes.Confirmed != 1 || wait.Nodes.Total() != len(members) {
		o.t.Errorf("wait: %+v, want 1 of %d nodes", wait.Nodes, len(members))
	}
}

func errorOf[T any](_ T, err error) error { return err }

// examineAtNewcomer checks that n does not present the members of the past as the whole cluster.
func (o *operator) examineAtNewcomer(n *live.Node) {
	c := rpc.NewClient(rpc.Options{Servers: []string{n.Server()}})
	defer c.Close()
	o.sim.SetLatency(0) // no request is in flight at the timeout
	const timeout = 333 * time.Millisecond
	for command, err := range map[string]error{
		"check":     errorOf(c.Check(o.within(timeout), cluster.CheckRequest{})),
		"wait":      errorOf(c.Confirmations(o.within(timeout), cluster.WaitRequest{Index: 1})),
		"archives":  errorOf(c.Archives(o.within(timeout), cluster.ArchivesRequest{})),
		"audit":     errorOf(c.Audit(o.within(timeout), cluster.AuditRequest{End: true})),
		"mirrors":   errorOf(c.Mirrors(o.within(timeout))),
		"dismiss":   errorOf(c.DismissMirrors(o.within(timeout), cluster.DismissRequest{All: true})),
		"addresses": errorOf(c.Addresses(o.within(timeout))),
	} {
		if !errors.Is(err, store.ErrUnavailable) {
			o.t.Errorf("%s at the joining node = %v, want it to be unavailable", command, err)
		}
	}
	if !o.m.StatusAt(n).Joining || o.m.StatusAt(o.node).Joining {
		o.t.Error("the status must say that the new node is joining, and no other")
	}
}

// compactLog makes the only voter replace its log with a snapshot.
func (o *operator) compactLog() {
	s := &o.sim.settings
	s.snapshotInterval, s.snapshotThreshold, s.trailingLogs = time.Second, 1, 1
	o.node.Stop()
	o.node.Start()
	o.m.Await(o.node)
	last := o.m.StatusAt(o.node).CommitIndex
	poll.Until(o.t, live.Patience, "there is a snapshot", func() bool { return o.node.NewestSnapshot() >= last })

	// A leader that waits for a member has already read the entries for it, and would still send them.
	o.node.Stop()
	o.node.Start()
	o.m.Await(o.node)
}

// wantJoined waits until n is ready and has its role, and checks its files.
func (o *operator) wantJoined(n *live.Node, voter bool) {
	o.m.Await(n)
	keys, err := o.client.CheckKeys(o.within(live.Patience), cluster.KeyCheckRequest{Tenant: "acme"})
	o.check("key check", err)
	failed := func(r cluster.NodeKeyCheck) bool { return !r.Checked || len(r.Refused) > 0 }
	if len(keys.Nodes) != 2 || slices.ContainsFunc(keys.Nodes, failed) {
		o.t.Errorf("key check after the join: %+v", keys.Nodes)
	}
	poll.Until(o.t, live.Patience, "the node has its role", func() bool {
		return (o.m.StatusAt(o.node).Nodes[1].Role != "non-voter") == voter
	})
}
