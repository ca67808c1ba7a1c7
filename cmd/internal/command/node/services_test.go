package node

import (
	"log/slog"
	"net"
	"testing"

	"github.com/cpctl/cpctl/cmd/internal/daemon/monitor"
	"github.com/cpctl/cpctl/pkg/cluster"
)

// The reason why the node is degraded takes precedence over the error of a background task.
func TestBackgroundTaskErrorDoesNotHideWhyANodeIsDegraded(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	failing := &sideTasks{http: monitor.Serve(monitor.Options{Address: taken.Addr().String(), Log: slog.New(slog.DiscardHandler)})}
	defer failing.close()

	for _, tt := range []struct {
		tasks *sideTasks
		node  cluster.Progress
		want  string
	}{
		{new(sideTasks), cluster.Progress{}, ""},
		{new(sideTasks), cluster.Progress{Reason: "snapshot"}, "snapshot"},
		{failing, cluster.Progress{}, "http"},
		{failing, cluster.Progress{Reason: "snapshot"}, "snapshot"},
		{failing, cluster.Progress{Reason: "disk_full", Degraded: true}, "disk_full"},
	} {
		if got := tt.tasks.report(tt.node).Reason; got != tt.want {
			t.Errorf("a node with the reason %q, degraded %t, and the side task %q: %q, want %q",
				tt.node.Reason, tt.node.Degraded, tt.tasks.failingTask(), got, tt.want)
		}
	}
}
