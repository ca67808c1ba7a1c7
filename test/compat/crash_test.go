//go:build integration

package compat

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/earlier"
	"github.com/cpctl/cpctl/test/support/long"
)

func TestCrashMarkerDoesNotPreventADowngrade(t *testing.T) {
	long.Test(t)
	t.Parallel()
	previous := build(t, earlier.Previous)
	c := live.New(t)
	n := c.Add("--max-level", fmt.Sprint(levels[earlier.Previous]))
	c.Found()
	c.Must(n.Server(), "tenant", "create", "acme")
	poll.Until(t, live.Patience, "the marker exists", func() bool {
		_, err := os.Lstat(filepath.Join(n.Dir, "node.running"))
		return err == nil
	})
	n.Kill()

	for _, v := range []version{previous, today} {
		v.runs(n)
		n.Start()
		c.Await(n)
		c.Must(n.Server(), "tenant", "get", "acme")
		n.Stop()
	}
	require.NoFileExists(t, filepath.Join(n.Dir, "node.running"))
}
