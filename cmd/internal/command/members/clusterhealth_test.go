package members

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/cmd/internal/clitest"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

func TestClusterHealthChecksHowManyVotersMayFail(t *testing.T) {
	const see = "\n  see: cpctl cluster status\n"
	for _, tt := range []struct {
		name, args string
		members    []cluster.NodeStatus
		canLose    int
		leader     string
		code       int
		out, err   string
	}{
		{"all alive", "1", inStates("alive", "alive", "alive"), 1, "n1", 0, "node n1 is ready: leader n1, index 9, can lose 1 voter\n", ""},
		{"more than there are to spare", "2", inStates("alive", "alive", "alive"), 1, "n1", 10, "", "cpctl: the cluster can lose 1 voter, but --can-lose requires 2" + see},
		{"one is dead and none to spare", "1", inStates("alive", "alive", "lost"), 0, "n1", 10, "", "cpctl: node n3 is lost; the cluster can lose 0 voters, but --can-lose requires 1" + see},
		{"one of five is dead", "1", inStates("alive", "alive", "alive", "alive", "lost"), 1, "n1", 10, "", "cpctl: node n5 is lost" + see},
		{"one is degraded", "1", inStates("alive", "degraded", "alive"), 1, "n1", 10, "", "cpctl: node n2 is degraded (disk_full)" + see},
		{"no leader by then", "0", inStates("alive"), 0, "", 10, "", "cpctl: there is no leader" + see},
		{"one node, as it is", "0", inStates("alive"), 0, "n1", 0, "node n1 is ready: leader n1, index 9, can lose 0 voters\n", ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w := clitest.NewWorld()
			w.HealthAnswer = &cluster.HealthAnswer{Node: "n1", Leader: "n1", Index: 9, Ready: true}
			w.StatusAnswer = &cluster.Status{Leader: tt.leader, CanLose: tt.canLose, Nodes: tt.members}
			w.Run("cluster", "health", "--can-lose", tt.args).Want(t, tt.code, tt.out, tt.err)
			w.Run("cluster", "health").Want(t, 0, "node n1 is ready: leader n1, index 9\n", "")
		})
	}
}

func TestClusterHealthWaitReportsTheCauseOnTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := clitest.NewWorld()
		w.HealthAnswer = &cluster.HealthAnswer{Node: "n1", Leader: "n1", Index: 9, Ready: true}
		w.StatusAnswer = &cluster.Status{Leader: "n1", Nodes: inStates("alive", "alive", "lost")}
		w.Run("cluster", "health", "--can-lose", "0", "--wait", "--timeout", "20ms").
			Want(t, 10, "", "cpctl: node n3 is lost\n  see: cpctl cluster status\n  to allow more than 20ms, increase --timeout\n")
	})
}

func TestClusterHealthWaitsForAPromotionOnlyWithBothFlags(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := clitest.NewWorld()
		w.HealthAnswer = &cluster.HealthAnswer{Node: "n4", Leader: "n1", Ready: true, PromotionPending: true}
		w.StatusAnswer = &cluster.Status{Leader: "n1", CanLose: 1, Nodes: inStates("alive", "alive", "alive", "alive")}
		for flags, want := range map[string]int{"--wait": 0, "--can-lose 1": 0, "--wait --can-lose 1": 10} {
			r := w.Run(strings.Fields("cluster health " + flags)...)
			if r.Code != want || strings.Contains(r.Err, "n4 is not a voter yet") != (want != 0) {
				t.Errorf("%s: exit %d, want %d: %s", flags, r.Code, want, r.Err)
			}
		}
	})
}

// --live checks the node's /livez endpoint and does not contact the cluster.
func TestClusterHealthLiveFlagChecksOnlyLiveness(t *testing.T) {
	status := http.StatusOK
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/livez" {
			t.Errorf("it asks %s", r.URL.Path)
		}
		w.WriteHeader(status)
	}))
	w := clitest.NewWorld()
	w.Run("cluster", "health", "--live").Want(t, 2, "", "cpctl: --live requires the node's monitoring address\n  set CPCTL_HTTP=HOST:PORT for both the node and this command\n")

	address := node.Listener.Addr().String()
	w.Env["CPCTL_HTTP"] = address
	w.Run("cluster", "health", "--live").Want(t, 0, "the node is running\n", "")
	status = http.StatusNotFound
	w.Run("cluster", "health", "--live").Want(t, 10, "", "cpctl: the server at "+address+" is not a live node: 404 Not Found\n")
	node.Close()
	if r := w.Run("cluster", "health", "--live"); r.Code != 10 {
		t.Errorf("without a server: exit %d: %s", r.Code, r.Err)
	}
}

// inStates returns one node for each of the given states.
func inStates(states ...string) []cluster.NodeStatus {
	var all []cluster.NodeStatus
	for i, state := range states {
		n := cluster.NodeStatus{Name: "n" + string(rune('1'+i)), State: state}
		if state == "degraded" {
			n.Reason = "disk_full"
		}
		all = append(all, n)
	}
	return all
}

func TestClusterHealthBlamesAVariableOnlyIfNoNodeResponds(t *testing.T) {
	w := clitest.NewWorld()
	w.Env["CPCTL_SERVER"] = "10.0.0.1:7700"
	w.StatusAnswer = &cluster.Status{Leader: "n1", Nodes: inStates("alive")}
	for _, ready := range []bool{true, false} {
		w.HealthAnswer = &cluster.HealthAnswer{Node: "n1", Ready: ready}
		r := w.Run("cluster", "health", "--can-lose", "1")
		assert.Equal(t, 10, r.Code, "ready = %t", ready)
		assert.NotContains(t, r.Err, "CPCTL_SERVER", "ready = %t", ready)
	}

	w.Fail = store.Errorf(store.CodeUnavailable, "connection refused")
	assert.Contains(t, w.Run("cluster", "health", "--can-lose", "1").Err, "CPCTL_SERVER")
}

func TestClusterHealthNamesLostMembersUnlessQuiet(t *testing.T) {
	const ready = "node n1 is ready: leader n1, index 9\n"
	w := clitest.NewWorld()
	w.HealthAnswer = &cluster.HealthAnswer{Node: "n1", Leader: "n1", Index: 9, Ready: true, Lost: "n4,n5"}
	w.Run("cluster", "health", "--stop-on-warning").Want(t, 0, ready, "nodes n4, n5 are lost; see: cpctl cluster status\n")
	w.Run("cluster", "health", "-q").Want(t, 0, ready, "")

	w.StatusAnswer = &cluster.Status{Leader: "n1", Nodes: inStates("alive")} // it is newer than the health
	assert.Empty(t, w.Run("cluster", "health", "--can-lose", "0").Err)
}
