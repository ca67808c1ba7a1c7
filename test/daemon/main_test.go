//go:build integration

package daemon

import (
	"testing"

	"github.com/cpctl/cpctl/cmd/cpctl-provider/testdata/asprovider"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/support/long"
)

func TestMain(m *testing.M) {
	asprovider.Main()
	if !live.AsCpctl() {
		long.Waiting(4)
	}
	live.Main(m)
}

// start bootstraps a single-node cluster with the given flags.
func start(t *testing.T, flags ...string) (*live.Cluster, *live.Node) {
	t.Helper()
	c := live.New(t)
	n := c.Add(flags...)
	n.Start()
	c.Await(n)
	return c, n
}
