//go:build unix

package cli

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The test changes the mode of each temporary file, as a file system that ignores permissions does.
func TestPrivateFileThatOthersCanReadCausesOneWarning(t *testing.T) {
	for name, c := range map[string]struct {
		mode     fs.FileMode
		shared   bool // with --group
		warnings int
	}{
		"as requested":           {mode: 0o600},
		"only executable":        {mode: 0o700},
		"open to all":            {mode: 0o777, warnings: 1},
		"open to the group":      {mode: 0o640, warnings: 1},
		"shared as requested":    {mode: 0o640, shared: true},
		"shared but open to all": {mode: 0o644, shared: true, warnings: 1},
	} {
		t.Run(name, func(t *testing.T) {
			var stderr strings.Builder
			e := &Env{Err: &stderr}
			e.Flags.quiet, e.Flags.stopOnWarning = true, true
			dir := t.TempDir()
			for _, file := range []string{"first", "second"} {
				out := PrivateOut{Path: filepath.Join(dir, file)}
				if c.shared {
					out.Group = max(os.Getgid(), 1) // 0 means no group, but root may choose any
				}
				require.NoError(t, out.BeginFile(e, nil))
				require.NoError(t, out.File.Chmod(c.mode))
				require.NoError(t, out.Write([]byte("key")))
			}
			assert.Equal(t, c.warnings, strings.Count(stderr.String(), "warning: "), stderr.String())
			assert.Equal(t, c.warnings, strings.Count(stderr.String(), fmt.Sprintf("first has mode %04o", c.mode)), stderr.String())
		})
	}
}
