//go:build integration

package compat

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/test/support/long"
)

// A node may skip the older changes of a large revision, which must never change what the command prints.
func TestHistoryLimitPrintsTheSameWithEitherVersion(t *testing.T) {
	long.Test(t)
	t.Parallel()
	const oldNode, newNode = 0, 1
	old := previous(t)
	p := foundPair(t, []version{old, today})

	var manifests []byte
	for i := range 60 {
		manifests = fmt.Appendf(manifests, "---\n{kind: tenant, slug: t%d, key_policy: {auto_rotate: false}}\n", i)
		manifests = fmt.Appendf(manifests, "---\n{kind: scope, tenant: t%d, name: orders}\n", i)
	}
	require.NoError(t, os.WriteFile(filepath.Join(p.Dir, "all.yaml"), manifests, 0o600))
	p.exits(0, today, newNode, "apply -f $D/all.yaml")
	p.exits(0, today, newNode, "scope create later -t t1")
	p.Identical()

	// A table omits the built-in scopes, and --by is checked only after decoding. Both make the command ask again.
	for _, flags := range []string{"1", "2", "10", "10 -o json", "121", "1000", "3 -t t1", "2 scope/t1/orders", "5 --by nobody"} {
		line := "history --limit " + flags
		want := p.exits(0, old, oldNode, line)
		for node := range p.Nodes {
			got := p.exits(0, today, node, line)
			assert.Equal(t, string(want.Stdout), string(got.Stdout), "%s at node %d", line, node)
			assert.Equal(t, want.Stderr, got.Stderr, "%s at node %d", line, node)
		}
	}
}
