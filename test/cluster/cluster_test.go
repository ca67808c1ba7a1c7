//go:build integration

package cluster

import (
	"testing"

	"github.com/cpctl/cpctl/test/live"
)

// cluster extends [live.Cluster] with this package's helpers.
type cluster struct {
	*live.Cluster
	t *testing.T
}

// quickElections are the node flags for tests that need many elections, or that test cpctl's
// default heartbeat timeout.
var quickElections = []string{"--heartbeat-timeout", "500ms"}

// found starts a cluster of n voters with the given flags.
func found(t *testing.T, n int, flags ...string) *cluster {
	t.Helper()
	return &cluster{live.Found(t, n, flags...), t}
}

// as returns a view of the cluster for a subtest.
func (c *cluster) as(t *testing.T) *cluster { return &cluster{c.As(t), t} }
