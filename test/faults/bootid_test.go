//go:build integration

package faults

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/publish"
	"github.com/cpctl/cpctl/test/live"
)

// If the boot ID is hidden, as by systemd's ProcSubset=pid, the node still
// starts and publishes. It logs the setting that its readers need.
func TestNodeStartsWithoutBootID(t *testing.T) {
	needMounts(t)
	mountTmpfs(t, "/proc/sys/kernel/random", "size=64k")
	c := live.New(t)
	n := c.Add()
	c.Found()
	c.Must(n.Server(), "tenant", "create", tenant)
	before, err := publish.ReadApplied(n.Data())
	if err != nil {
		t.Fatal(err)
	}
	n.Stop()
	n.Start()
	c.Await(n)

	after, err := publish.ReadApplied(n.Data())
	require.NoError(t, err)
	assert.Equal(t, publish.StateDone, after.State)
	assert.NotEmpty(t, after.BootID, "the boot ID in .applied")
	assert.NotEqual(t, before.BootID, after.BootID, "the boot ID in .applied")
	if log := n.LogTail(); !strings.Contains(log, "ProcSubset=all") {
		t.Errorf("the log says\n%s", log)
	}
}
