package members

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/cmd/internal/clitest"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

func TestMembershipCommandOutput(t *testing.T) {
	const noneToLose = "the cluster can no longer tolerate a failure: it has 2 voters and needs 2 for a quorum\n"
	const lost = "warning: stop the servers that read the files of node \"n3\": they get no more revocations, and --wait-all no longer covers them\n"
	for _, tt := range []struct {
		args    string
		canLose int
		out     string
		err     string
	}{
		{"cluster remove n3 -y", 1, "node/n3 removed, 2 voters left\n", lost},
		{"cluster remove n3 -y", 0, "node/n3 removed, 2 voters left\n", noneToLose + lost},
		{"cluster remove n3 -y -q", 0, "node/n3 removed, 2 voters left\n", ""},
		{"cluster remove n3 -y -o name", 1, "node/n3\n", lost},
		{"cluster promote n4", 1, "node/n4 promoted, 4 voters\n", ""},
		{"cluster promote n2", 1, "node/n2 unchanged\n", ""},
		{"cluster leave -y", 1, "node/n1 has left, 3 voters left\n", ""},
		{"cluster leave -y", -1, "node/n1 has left\n", ""},
		{"cluster autoremove", 1, "autoremove off\n", ""},
		{"cluster autoremove --after 10m", 1, "autoremove on: removes members that are unreachable for 10m, keeping at least 3 reachable voters\n", ""},
		{"cluster autoremove --off", 1, "autoremove off\n", ""},
		{"cluster autoremove --after 10m --min-voters 1 -o json", 1, `{
  "format_version": "1.0",
  "kind": "autoremove",
  "on": true,
  "after": "10m",
  "min_voters": 1,
  "index": 12
}
`, ""},
	} {
		w := clitest.NewWorld()
		w.CanLose = tt.canLose
		w.Run(strings.Fields(tt.args)...).Want(t, 0, tt.out, tt.err)
	}
}

// The request includes the version of the member list that the operator saw, so only one of
// two concurrent removals succeeds.
func TestClusterRemoveSendsTheMembershipIndex(t *testing.T) {
	w := clitest.NewWorld()
	w.Run("cluster", "remove", "n3", "-y", "--request-id", "r1")
	if w.Removing.Members != 7 || w.Removing.RequestID != "r1" {
		t.Errorf("requested %+v", w.Removing)
	}
	w.Run("cluster", "remove", "n9", "-y") // not a member; an earlier attempt may have removed it
	if w.Removing.Members != 0 || w.Removing.RequestID == "" {
		t.Errorf("requested %+v", w.Removing)
	}
}

func TestRefusedMembershipChangeExitCode(t *testing.T) {
	w := clitest.NewWorld()
	w.Fail = store.Errorf(store.CodeRefused, "node %q cannot have a vote yet: it is 312 entries behind (at 9 of 321), and may be 64", "n4").WithHint("nothing was changed; see: cpctl cluster status")
	w.Run("cluster", "promote", "n4").Want(t, 8, "", "cpctl: node \"n4\" cannot have a vote yet: it is 312 entries behind (at 9 of 321), and may be 64\n  nothing was changed; see: cpctl cluster status\n")
	require.ErrorIs(t, w.Fail, store.ErrRefused)
}

func TestClusterStatusShowsAutoremove(t *testing.T) {
	w := clitest.NewWorld()
	st := *clitest.ThreeNodes
	st.Autoremove = &cluster.Autoremove{After: store.Duration(10 * time.Minute), MinVoters: 3}
	w.StatusAnswer = &st
	if r := w.Run("cluster", "status", "-o", "wide"); !strings.Contains(r.Out, "autoremove   on: removes members that are unreachable for 10m, keeping at least 3 reachable voters\n") {
		t.Errorf("wide:\n%s", r.Out)
	}
	if r := w.Run("cluster", "status", "-o", "json"); !strings.Contains(r.Out, "\"autoremove\": {\n    \"after\": \"10m\",\n    \"min_voters\": 3\n  }") {
		t.Errorf("JSON:\n%s", r.Out)
	}
	if r := w.Run("cluster", "status"); strings.Contains(r.Out, "autoremove") {
		t.Errorf("table:\n%s", r.Out)
	}
}

// The status shows a pending removal and what it is waiting for, even if the member is
// also lost or degraded.
func TestClusterStatusShowsPendingRemovals(t *testing.T) {
	leaving := &cluster.Leaving{Why: "removed by unix/0", Since: 1}
	node := func(name, role, state string) cluster.NodeStatus {
		return cluster.NodeStatus{Name: name, ID: "id" + name, Role: role, State: state}
	}
	for _, tt := range []struct {
		says  string
		nodes []cluster.NodeStatus // the first node is being removed
	}{
		{"in progress", []cluster.NodeStatus{node("n1", "follower", "lost"), node("n2", "leader", "alive"), node("n3", "follower", "degraded")}},
		{"in progress", []cluster.NodeStatus{node("n1", "non-voter", "alive"), node("n2", "leader", "alive"), node("n3", "follower", "lost")}},
		{"waiting for other voters (1 of 2 reachable, 2 needed)", []cluster.NodeStatus{node("n1", "follower", "alive"), node("n2", "leader", "alive"), node("n3", "follower", "lost")}},
		{"waiting for a leader", []cluster.NodeStatus{node("n1", "follower", "alive"), node("n2", "follower", "alive")}},
		{"waiting for a leadership transfer", []cluster.NodeStatus{node("n1", "leader", "degraded"), node("n2", "follower", "alive")}},
	} {
		w := clitest.NewWorld()
		st := *clitest.ThreeNodes
		tt.nodes[0].Leaving, st.Nodes = leaving, tt.nodes
		w.StatusAnswer = &st
		if r := w.Run("cluster", "status"); !strings.Contains(r.Out, "leaving    n1, removed by unix/0: "+tt.says+"\n") {
			t.Errorf("want %q:\n%s", tt.says, r.Out)
		}
		if r := w.Run("cluster", "status", "-o", "json"); !strings.Contains(r.Out, `"why": "removed by unix/0"`) || strings.Count(r.Out, `"leaving": null`) != len(st.Nodes)-1 {
			t.Errorf("JSON:\n%s", r.Out)
		}
	}
}

func TestClusterStatusShowsEvictedRevocations(t *testing.T) {
	w := clitest.NewWorld()
	st := *clitest.ThreeNodes
	st.RevocationsEvicted = 10001
	w.StatusAnswer = &st
	if r := w.Run("cluster", "status"); !strings.Contains(r.Out, "revocations   10001 dropped") {
		t.Errorf("table:\n%s", r.Out)
	}
}
