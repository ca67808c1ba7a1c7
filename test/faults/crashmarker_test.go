//go:build integration

package faults

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/test/live"
)

// A node starts on a full disk with or without its marker, and reports a crash if it had one.
func TestCrashMarkerOnAFullDisk(t *testing.T) {
	t.Parallel()
	needMounts(t)
	for _, x := range exhaustions {
		t.Run(x.name, func(t *testing.T) {
			c := live.New(t)
			n := c.Add()
			mountSeparately(t, n, x.options)
			c.Found()
			restart := func() {
				x.fill(t, n.Dir)
				if x.name == "no inodes" { // the socket needs an inode
					entries, err := os.ReadDir(filepath.Join(n.Dir, ballastName))
					require.NoError(t, err)
					require.NoError(t, os.Remove(filepath.Join(n.Dir, ballastName, entries[0].Name())))
				}
				require.NoError(t, os.Truncate(n.Log, 0))
				n.Start()
				c.Await(n)
			}

			c.Must(n.Server(), "tenant", "create", tenant)
			n.Kill()
			restart()
			assert.Contains(t, n.LogTail(), "unclean stop")

			n.Stop()
			restart()
			assert.NotContains(t, n.LogTail(), "unclean stop")
		})
	}
}
