//go:build integration

package compat

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/test/support/long"
)

// Versions before 0.4.0 restore archives that have an HMAC, and cannot weaken --require-authentic.
func TestArchivesInMixedVersionCluster(t *testing.T) {
	long.Test(t)
	t.Parallel()
	for _, old := range versionsBelow(t, 4) {
		t.Run(old.name, func(t *testing.T) {
			t.Parallel()
			const earlier, current = 0, 1
			p := foundPair(t, []version{old, today})
			p.lead(earlier)
			signed, bare := filepath.Join(p.Dir, "signed.tgz"), filepath.Join(p.Dir, "bare.tgz")
			p.must(earlier, "tenant", "create", "acme")
			p.must(current, "snapshot", "save", signed)
			p.must(earlier, "snapshot", "save", bare)

			// 1. The older leader saves no archive before it deletes a tenant, but
			// can restore an archive of the current version.
			if r := p.must(current, "tenant", "delete", "acme", "--yes"); !strings.Contains(r.Stderr, "cannot tell whether an archive was saved") {
				t.Errorf("tenant delete says %q", r.Stderr)
			}
			p.must(earlier, "snapshot", "verify", signed)
			p.must(earlier, "restore", signed, "--yes")
			p.must(earlier, "tenant", "get", "acme")

			// 2. --require-authentic is enforced whichever node receives the request.
			keyFile := filepath.Join(p.Nodes[earlier].Dir, "cluster.key")
			for _, tt := range []struct {
				asked int
				args  []string
				exit  int
			}{
				{current, []string{signed}, 0},
				{current, []string{bare}, 11},
				{earlier, []string{bare}, 11},
				{earlier, []string{signed}, 11},
				{earlier, []string{signed, "--cluster-key-file", keyFile}, 0},
			} {
				args := append([]string{"restore", "--yes", "--require-authentic"}, tt.args...)
				_, err := today.command(p.Cluster, p.Nodes[tt.asked].Server(), args...)
				if tt.exit == 0 {
					assert.NoError(t, err, "%q at %s", tt.args, p.versions[tt.asked].name)
				} else {
					assert.Equal(t, tt.exit, exitOf(err), "%q at %s: %v", tt.args, p.versions[tt.asked].name, err)
				}
			}

			// 3. "snapshot list" notes that it lacks the archives of the older node.
			if r := p.must(current, "snapshot", "list"); !strings.Contains(r.Stderr, "it runs an earlier version") {
				t.Errorf("snapshot list says %q", r.Stderr)
			}
		})
	}
}
