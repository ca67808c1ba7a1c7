//go:build integration

package compat

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The list is written while its node is stopped, so the other member gets no notification before the removal.
func TestRemovedLeaderHandsOverItsMirrorsToThePreviousVersion(t *testing.T) {
	t.Parallel()
	p := foundPair(t, []version{today, previous(t)})
	leader := p.Nodes[0]
	leader.Stop()
	const list = `{"format": 1, "mirrors": [{"instance": "1", "host": "crashed", "token_id": "1", "token_name": "edge", "all_tenants": true}]}`
	require.NoError(t, os.WriteFile(filepath.Join(leader.Dir, "mirrors.json"), []byte(list), 0o600))
	leader.Start()
	p.Await(leader)
	p.lead(0)

	p.must(0, "cluster", "remove", leader.Name, "--yes")
	assert.Contains(t, string(p.must(1, "cluster", "mirrors").Stdout), "crashed")
	leader.Ends(1)
}
